internal import Bytes
internal import InternalRecords
internal import Model
internal import Wire

/// The text of a record of `__remote_log_metadata`, in the format of Kafka's `dump-log`.
enum RemoteLogMetadataText {
    private typealias Fields = KeyValuePairs<String, String>

    private static let segmentStates = [
        "COPY_SEGMENT_STARTED", "COPY_SEGMENT_FINISHED", "DELETE_SEGMENT_STARTED",
        "DELETE_SEGMENT_FINISHED",
    ]
    private static let partitionStates = [
        "DELETE_PARTITION_MARKED", "DELETE_PARTITION_STARTED", "DELETE_PARTITION_FINISHED",
    ]

    static func text(of value: SharedBytes) -> String {
        do {
            // The frame header holds the frame version, the record type and the record version.
            var reader = ByteReader(value)
            _ = try reader.unsignedVarint()
            let type = Int(try reader.unsignedVarint())
            let version = Int16(clamping: try reader.unsignedVarint())
            switch type {
            case 0: return segment(try .init(from: &reader, version: version))
            case 1: return update(try .init(from: &reader, version: version))
            case 2: return deletion(try .init(from: &reader, version: version))
            default: return "unknown record type \(type)"
            }
        } catch {
            return "not a remote log metadata record: \(error)"
        }
    }

    private static func segment(_ record: RemoteLogSegmentMetadataRecord) -> String {
        let (id, owner) = (record.remoteLogSegmentID.id, record.remoteLogSegmentID.topicIDPartition)
        let epochs = record.segmentLeaderEpochs.map { "\($0.leaderEpoch)=\($0.offset)" }
        return object(
            "RemoteLogSegmentMetadata",
            [
                "remoteLogSegmentId": segmentID(
                    id, of: "\(owner.id):\(owner.name)-\(owner.partition)"),
                "startOffset": "\(record.startOffset)", "endOffset": "\(record.endOffset)",
                "brokerId": "\(record.brokerID)", "maxTimestampMs": "\(record.maxTimestampMs)",
                "eventTimestampMs": "\(record.eventTimestampMs)",
                "segmentLeaderEpochs": "{\(epochs.joined(separator: ", "))}",
                "segmentSizeInBytes": "\(record.segmentSizeInBytes)",
                "customMetadata": optional(record.customMetadata),
                "state": name(of: record.remoteLogSegmentState, in: segmentStates),
                "txnIdxEmpty": "\(record.txnIndexEmpty)",
            ])
    }

    private static func update(_ record: RemoteLogSegmentMetadataUpdateRecord) -> String {
        let (id, owner) = (record.remoteLogSegmentID.id, record.remoteLogSegmentID.topicIDPartition)
        return object(
            "RemoteLogSegmentMetadataUpdate",
            [
                "remoteLogSegmentId": segmentID(
                    id, of: "\(owner.id):\(owner.name)-\(owner.partition)"),
                "customMetadata": optional(record.customMetadata),
                "state": name(of: record.remoteLogSegmentState, in: segmentStates),
                "eventTimestampMs": "\(record.eventTimestampMs)", "brokerId": "\(record.brokerID)",
            ])
    }

    private static func deletion(_ record: RemotePartitionDeleteMetadataRecord) -> String {
        let owner = record.topicIDPartition
        return object(
            "RemotePartitionDeleteMetadata",
            [
                "topicPartition": "\(owner.id):\(owner.name)-\(owner.partition)",
                "state": name(of: record.remotePartitionDeleteState, in: partitionStates),
                "eventTimestampMs": "\(record.eventTimestampMs)", "brokerId": "\(record.brokerID)",
            ])
    }

    private static func segmentID(_ id: UUID, of partition: String) -> String {
        object("RemoteLogSegmentId", ["topicIdPartition": partition, "id": "\(id)"])
    }

    private static func optional(_ customMetadata: SharedBytes?) -> String {
        customMetadata.map { "Optional[CustomMetadata{\($0.count) bytes}]" } ?? "Optional.empty"
    }

    private static func name(of state: Int8, in names: [String]) -> String {
        names.indices.contains(Int(state)) ? names[Int(state)] : "null"
    }

    private static func object(_ type: String, _ fields: Fields) -> String {
        type + "{" + fields.map { "\($0.key)=\($0.value)" }.joined(separator: ", ") + "}"
    }
}
