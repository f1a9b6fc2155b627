public import Bytes
internal import InternalRecords
public import Model

/// The topic that stores the metadata of all remote segments.
public enum RemoteLogMetadataTopic {
    public static let name: Identifier = .remoteLogMetadataTopic

    /// Returns the key whose Murmur2 hash selects the partition of the metadata topic for the segments of `partition`.
    /// The key consists of the four bytes of the hash code that Kafka's `RemoteLogMetadataTopicPartitioner` computes.
    public static func partitioningKey(of partition: PartitionKey) -> SharedBytes {
        func folded(_ value: UInt64) -> Int32 { Int32(truncatingIfNeeded: value ^ (value >> 32)) }
        let id = partition.topicID.uuid
        var writer = ByteWriter(capacity: 4)
        writer.int32(((31 &+ folded(id.low)) &* 31 &+ folded(id.high)) &* 31 &+ partition.partition)
        return writer.finish()
    }
}

/// A record of `RemoteLogMetadataTopic` that adds a segment or changes its state.
public struct RemoteLogEvent: Sendable {
    public enum Change: Sendable {
        case added(RemoteSegmentMetadata)
        case updated(id: UUID, state: RemoteSegmentState, customMetadata: SharedBytes?)
        /// At `time`, a broker wrote a deletion marker for the remote segment. The marker is an empty object in the
        /// bucket. The segment's data stays in the bucket for a grace period that starts at `time`
        /// (docs/design/tiered-storage.md). Apache Kafka reads this event as a repeated DELETE_SEGMENT_STARTED.
        case marked(id: UUID, time: Timestamp, customMetadata: SharedBytes?)

        /// A placeholder for an event that only records the log start offset. The placeholder refers to no existing
        /// segment, so Apache Kafka ignores the event.
        public static let none = updated(id: .zero, state: .deleteFinished, customMetadata: nil)

        /// The event with which a leader announces that it intends to delete all remote segments of its partition. The
        /// leader writes this event after tiered storage was disabled for the topic (docs/design/tiered-storage.md).
        ///
        /// The event is encoded as an update of the segment `withdrawalID`. No segment has that ID, so Apache Kafka
        /// ignores the event.
        public static let withdrawal = updated(
            id: withdrawalID, state: .deleteFinished, customMetadata: nil)
        static let withdrawalID = UUID(high: .max, low: .max)

        /// Returns the events that add a segment to the remote log metadata after the segment was found in the bucket.
        ///
        /// - Parameter isDeleted: True if the bucket has an object that marks the segment as deleted. The cluster that
        ///   owns the bucket then completes the deletion.
        public static func indexing(_ segment: RemoteSegmentMetadata, isDeleted: Bool) -> [Change] {
            let state: RemoteSegmentState = isDeleted ? .deleteStarted : .copyFinished
            return [.added(segment), .updated(id: segment.id, state: state, customMetadata: nil)]
        }
    }

    private static let frameVersion: UInt32 = 1

    public let topic: Identifier
    public let partition: PartitionKey
    public let change: Change
    /// The log start offset of the leader that wrote the event, or nil. Only an `updated` event can carry a log start
    /// offset.
    public let logStart: RecordedLogStart?

    public init(
        _ change: Change, topic: Identifier, partition: PartitionKey,
        logStart: RecordedLogStart? = nil
    ) {
        (self.change, self.topic, self.partition) = (change, topic, partition)
        self.logStart = logStart
    }

    /// Decodes the value of a record. Returns nil for the record types 2 (partition deletion) and 3 (segment snapshot),
    /// which brokers never write to the topic.
    public init?(decoding value: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(value)
        guard try reader.unsignedVarint() == Self.frameVersion else {
            throw .invalidValue("frame version of a remote log metadata record")
        }
        let (type, version) = (try reader.unsignedVarint(), try reader.unsignedVarint())
        guard version == 0 else { throw .unsupportedVersion(Int(version)) }
        switch type {
        case 0: try self.init(try RemoteLogSegmentMetadataRecord(from: &reader, version: 0))
        case 1: try self.init(try RemoteLogSegmentMetadataUpdateRecord(from: &reader, version: 0))
        case 2, 3: return nil
        default: throw .invalidValue("type of a remote log metadata record")
        }
        try reader.finish()
    }

    private init(_ record: RemoteLogSegmentMetadataRecord) throws(DecodeError) {
        let epochs = record.segmentLeaderEpochs.map {
            EpochStart(LeaderEpoch($0.leaderEpoch), at: Offset($0.offset))
        }
        guard record.startOffset <= record.endOffset, record.endOffset < .max,
            record.remoteLogSegmentState == RemoteSegmentState.copyStarted.rawValue,
            var segment = RemoteSegmentMetadata(
                id: record.remoteLogSegmentID.id,
                offsets: Offset(record.startOffset)..<Offset(record.endOffset + 1),
                maxTimestamp: Timestamp(record.maxTimestampMs), size: record.segmentSizeInBytes,
                leaderEpochs: epochs.sorted { $0.epoch < $1.epoch },
                hasTransactionIndex: !record.txnIndexEmpty,
                transactionIndexChecksum: record.transactionIndexChecksum)
        else { throw .invalidValue("remote segment") }
        if let custom = record.customMetadata { segment.customMetadata = custom.detached() }
        let source = record.remoteLogSegmentID.topicIDPartition
        self.init(
            .added(segment), topic: source.name,
            partition: PartitionKey(TopicID(source.id), source.partition))
    }

    private init(_ record: RemoteLogSegmentMetadataUpdateRecord) throws(DecodeError) {
        guard let state = RemoteSegmentState(rawValue: record.remoteLogSegmentState) else {
            throw .invalidValue("RemoteLogSegmentState")
        }
        guard (0..<Int64.max).contains(record.logStart?.offset ?? 0) else {
            throw .invalidValue("log start offset")
        }
        let logStart = record.logStart.map {
            RecordedLogStart(Offset($0.offset), in: LeaderEpoch($0.leaderEpoch))
        }
        let source = record.remoteLogSegmentID.topicIDPartition
        let (id, custom) = (record.remoteLogSegmentID.id, record.customMetadata?.detached())
        let markTime = state == .deleteStarted ? record.markTimeMs : nil
        guard markTime ?? 0 >= 0 else { throw .invalidValue("time of a deletion mark") }
        self.init(
            markTime.map { .marked(id: id, time: Timestamp($0), customMetadata: custom) }
                ?? .updated(id: id, state: state, customMetadata: custom),
            topic: source.name, partition: PartitionKey(TopicID(source.id), source.partition),
            logStart: logStart)
    }

    /// Encodes the event as the value of a record that `broker` writes at `time`.
    ///
    /// - Throws: An encoding error if the topic name is too long for the record.
    public func encoded(by broker: BrokerID, at time: Timestamp) throws -> SharedBytes {
        var writer = ByteWriter()
        writer.unsignedVarint(Self.frameVersion)
        switch change {
        case .added(let segment):
            writer.bytes([0, 0] as [UInt8])
            var record = self.record(adding: segment)
            (record.brokerID, record.eventTimestampMs) = (broker.rawValue, time.rawValue)
            try record.encode(to: &writer, version: 0)
        case .updated(let id, let state, let customMetadata):
            writer.bytes([1, 0] as [UInt8])
            var record = self.record(updating: id, to: state, customMetadata: customMetadata)
            (record.brokerID, record.eventTimestampMs) = (broker.rawValue, time.rawValue)
            try record.encode(to: &writer, version: 0)
        case .marked(let id, let markTime, let customMetadata):
            writer.bytes([1, 0] as [UInt8])
            var record = self.record(
                updating: id, to: .deleteStarted, customMetadata: customMetadata)
            (record.brokerID, record.eventTimestampMs) = (broker.rawValue, time.rawValue)
            record.markTimeMs = markTime.rawValue
            try record.encode(to: &writer, version: 0)
        }
        return writer.finish()
    }

    private func record(
        updating id: UUID, to state: RemoteSegmentState, customMetadata: SharedBytes?
    )
        -> RemoteLogSegmentMetadataUpdateRecord
    {
        var record = RemoteLogSegmentMetadataUpdateRecord()
        record.remoteLogSegmentID = .init(
            topicIDPartition: .init(
                name: topic, id: partition.topicID.uuid, partition: partition.partition), id: id)
        (record.customMetadata, record.remoteLogSegmentState) = (customMetadata, state.rawValue)
        record.logStart = logStart.map {
            .init(leaderEpoch: $0.leaderEpoch.rawValue, offset: $0.offset.rawValue)
        }
        return record
    }

    private func record(adding segment: RemoteSegmentMetadata) -> RemoteLogSegmentMetadataRecord {
        var record = RemoteLogSegmentMetadataRecord()
        record.remoteLogSegmentID = .init(
            topicIDPartition: .init(
                name: topic, id: partition.topicID.uuid, partition: partition.partition),
            id: segment.id)
        record.startOffset = segment.startOffset.rawValue
        record.endOffset = segment.endOffset.rawValue
        record.maxTimestampMs = segment.maxTimestamp.rawValue
        record.segmentLeaderEpochs = segment.leaderEpochs.map {
            .init(leaderEpoch: $0.epoch.rawValue, offset: $0.startOffset.rawValue)
        }
        record.segmentSizeInBytes = segment.size
        record.txnIndexEmpty = !segment.hasTransactionIndex
        record.transactionIndexChecksum = segment.transactionIndexChecksum
        return record
    }
}
