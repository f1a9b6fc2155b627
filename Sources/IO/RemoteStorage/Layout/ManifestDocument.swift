internal import Bytes
internal import Compression
public import Model
internal import TextFormats

/// The indexes of a segment, in the order in which the `.indexes` object stores them. The raw value is the name of the
/// index in the manifest.
public enum RemoteIndexKind: String, CaseIterable, Sendable {
    case offset, timestamp, producerSnapshot, leaderEpoch, transaction
}

/// The properties of a segment that the manifest copies from the remote log metadata. Operators and tools can read
/// these properties when the metadata is unavailable.
public struct SegmentSummary: Hashable, Sendable {
    /// A leader epoch of a segment, with the first offset that the epoch has in the segment.
    public struct Epoch: Hashable, Sendable {
        public let epoch: LeaderEpoch
        public let startOffset: Offset

        public init(epoch: LeaderEpoch, startOffset: Offset) {
            self.epoch = epoch
            self.startOffset = startOffset
        }
    }

    /// The last offset of the segment, inclusive.
    public let endOffset: Offset
    public let maxTimestamp: Timestamp
    public let brokerID: Int32
    public let eventTime: Timestamp
    public let leaderEpochs: [Epoch]

    public init(
        endOffset: Offset, maxTimestamp: Timestamp, brokerID: Int32, eventTime: Timestamp,
        leaderEpochs: [Epoch]
    ) {
        self.endOffset = endOffset
        self.maxTimestamp = maxTimestamp
        self.brokerID = brokerID
        self.eventTime = eventTime
        self.leaderEpochs = leaderEpochs
    }

    /// Decodes the member `remoteLogSegmentMetadata` of a manifest. Returns nil if a required value is missing.
    fileprivate init?(json: JSONValue?) {
        guard let json, let end = json["endOffset"]?.number?.int64,
            let newest = json["maxTimestampMs"]?.number?.int64,
            let members = json["segmentLeaderEpochs"]?.members
        else { return nil }
        var epochs: [Epoch] = []
        for member in members {
            guard let epoch = Int32(member.name), let start = member.value.number?.int64 else {
                return nil
            }
            epochs.append(Epoch(epoch: LeaderEpoch(epoch), startOffset: Offset(start)))
        }
        self.init(
            endOffset: Offset(end), maxTimestamp: Timestamp(newest),
            brokerID: Int32(clamping: json["brokerId"]?.number?.int64 ?? -1),
            eventTime: Timestamp(json["eventTimestampMs"]?.number?.int64 ?? -1),
            leaderEpochs: epochs.sorted { $0.epoch < $1.epoch })
    }

    fileprivate func json(of name: RemoteSegmentName) -> JSONValue {
        let topicPartition: JSONValue = ["topic": name.topic, "partition": name.partition]
        let partition: JSONValue = [
            "topicId": name.topicID.description, "topicPartition": topicPartition,
        ]
        let id: JSONValue = ["topicIdPartition": partition, "id": name.segmentID.description]
        let epochs = leaderEpochs.map { ("\($0.epoch.rawValue)", $0.startOffset.rawValue) }
        return [
            "remoteLogSegmentId": id, "startOffset": name.startOffset.rawValue,
            "endOffset": endOffset.rawValue, "maxTimestampMs": maxTimestamp.rawValue,
            "brokerId": brokerID, "eventTimestampMs": eventTime.rawValue,
            "segmentLeaderEpochs": JSONValue(entries: epochs),
        ]
    }
}

/// The content of a `.rsm-manifest` object.
///
/// Aiven's plug-in rejects a manifest with an unknown member, so nothing may be added to this format.
struct ManifestDocument: Hashable, Sendable {
    /// The encrypted data key of a segment, and the associated data of its chunks.
    struct Encryption: Hashable, Sendable {
        let keyPairID: String
        let wrappedDataKey: SharedBytes
        let associatedData: SharedBytes
    }

    /// The maximum size of a manifest in bytes.
    static let sizeMax = 4 << 20
    /// The maximum stored size of one index in bytes.
    static let indexSizeMax = 256 << 20

    let chunks: ChunkIndex
    /// The byte range of each index in the `.indexes` object. Only the transaction index can be absent.
    let indexes: [RemoteIndexKind: Range<Int>]
    let encryption: Encryption?
    /// The segment's first offset and its summary, as read from a stored manifest. Each property is nil if that
    /// manifest lacks the field. Both properties are nil in a document that was created for writing.
    var startOffset: Offset?
    var summary: SegmentSummary?

    /// The size in bytes of the `.log` object.
    var logSize: Int64 { chunks.storedRange(of: 0..<chunks.count).upperBound }
    /// The size in bytes of the `.indexes` object.
    var indexesSize: Int64 { Int64(indexes.values.map(\.upperBound).max() ?? 0) }

    func encoded(name: RemoteSegmentName, summary: SegmentSummary) throws(CompressionError)
        -> SharedBytes
    {
        let positions = RemoteIndexKind.allCases.map { kind -> (String, JSONValue) in
            guard let range = indexes[kind] else { return (kind.rawValue, .null) }
            return (kind.rawValue, ["position": range.lowerBound, "size": range.count])
        }
        let keys = encryption.map { keys -> JSONValue in
            [
                "dataKey": "\(keys.keyPairID):\(keys.wrappedDataKey.base64)",
                "aad": keys.associatedData.base64,
            ]
        }
        let json = JSONValue(fields: [
            "version": .string("1"), "chunkIndex": try chunks.json(),
            "segmentIndexes": JSONValue(entries: positions),
            "compression": .bool(chunks.isCompressed), "encryption": keys,
            "remoteLogSegmentMetadata": summary.json(of: name),
        ])
        return SharedBytes(utf8: json.text())
    }
}

extension ManifestDocument {
    init(decoding bytes: SharedBytes) throws(MalformedData) {
        guard bytes.count <= Self.sizeMax else {
            throw MalformedData("it is larger than \(Self.sizeMax) bytes")
        }
        guard let json = JSONValue(bytes: bytes) else { throw MalformedData("it is not JSON") }
        guard json["version"]?.string == "1", let isCompressed = json["compression"]?.bool else {
            throw MalformedData("it is not a manifest of version 1")
        }
        encryption = try Self.decodeEncryption(json["encryption"] ?? .null)
        chunks = try ChunkIndex(
            json: json["chunkIndex"], isCompressed: isCompressed, isEncrypted: encryption != nil)
        var indexes: [RemoteIndexKind: Range<Int>] = [:]
        for kind in RemoteIndexKind.allCases {
            let entry = json["segmentIndexes"]?[kind.rawValue]
            if kind == .transaction, entry == .null { continue }
            let position = try manifestSize("position", in: entry)
            let size = try manifestSize("size", in: entry)
            guard size <= Self.indexSizeMax else {
                throw MalformedData("its \(kind) index is larger than \(Self.indexSizeMax) bytes")
            }
            indexes[kind] = position..<position + size
        }
        self.indexes = indexes
        let metadata = json["remoteLogSegmentMetadata"]
        let firstOffset: Int64? = metadata?["startOffset"]?.number?.int64
        (startOffset, summary) = (firstOffset.map { Offset($0) }, SegmentSummary(json: metadata))
    }

    private static func decodeEncryption(_ json: JSONValue) throws(MalformedData) -> Encryption? {
        guard json != .null else { return nil }
        let parts = (json["dataKey"]?.string ?? "").split(separator: ":")
        guard parts.count == 2, let wrapped = SharedBytes(base64: parts[1]),
            let associatedData = json["aad"]?.string.flatMap({ SharedBytes(base64: $0) })
        else { throw MalformedData("its member encryption is malformed") }
        return Encryption(
            keyPairID: String(parts[0]), wrappedDataKey: wrapped, associatedData: associatedData)
    }
}
