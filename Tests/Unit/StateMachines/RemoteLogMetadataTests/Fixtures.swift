import Model
import RemoteLogMetadata

/// A partition's metadata, built from events as a broker would replay them.
struct Bucket {
    static let key = PartitionKey(TopicID(UUID(high: 1, low: 2)), 0)

    private(set) var cache = RemoteLogMetadataCache()
    private var count: UInt64 = 0

    var list: RemoteSegmentList { cache[Self.key] ?? RemoteSegmentList(topic: "orders") }

    /// Adds a segment of 100 bytes, and moves it to `state`. `epochs` maps each epoch to its start offset.
    @discardableResult
    mutating func add(
        _ offsets: Range<Int64>, epochs: KeyValuePairs<Int32, Int64> = [0: 0], time: Int64 = 0,
        state: RemoteSegmentState = .copyFinished
    ) -> UUID {
        count += 1
        let id = UUID(high: 0, low: count)
        guard
            let segment = RemoteSegmentMetadata(
                id: id, offsets: range(offsets), maxTimestamp: Timestamp(time), size: 100,
                leaderEpochs: starts(epochs), hasTransactionIndex: false)
        else { preconditionFailure("the test's segment is invalid") }
        cache.apply(RemoteLogEvent(.added(segment), topic: "orders", partition: Self.key))
        update(id, to: state)
        return id
    }

    @discardableResult
    mutating func update(_ id: UUID, to state: RemoteSegmentState) -> Bool {
        cache.apply(
            RemoteLogEvent(
                .updated(id: id, state: state, customMetadata: nil), topic: "orders",
                partition: Self.key))
    }

    /// Records a log start offset by way of an encoded record.
    mutating func recordStart(_ offset: Int64, epoch: Int32) throws {
        let start = RecordedLogStart(Offset(offset), in: LeaderEpoch(epoch))
        let value = try RemoteLogEvent(.none, topic: "orders", partition: Self.key, logStart: start)
            .encoded(by: BrokerID(1), at: Timestamp(0))
        if let event = try RemoteLogEvent(decoding: value) { cache.apply(event) }
    }

    /// Withdraws all segments by way of an encoded record.
    mutating func withdraw() throws {
        let value = try RemoteLogEvent(.withdrawal, topic: "orders", partition: Self.key)
            .encoded(by: BrokerID(1), at: Timestamp(0))
        if let event = try RemoteLogEvent(decoding: value) { cache.apply(event) }
    }

    /// Records the condition of a segment by way of an encoded record.
    mutating func record(_ condition: SegmentCondition, of id: UUID) throws {
        let value = try RemoteLogEvent(
            condition.change(of: id), topic: "orders", partition: Self.key
        )
        .encoded(by: BrokerID(1), at: Timestamp(0))
        if let event = try RemoteLogEvent(decoding: value) { cache.apply(event) }
    }

    /// Returns the view of a replica whose log begins at `start` and has `local` on its disk.
    func log(start: Int64 = 0, local: Range<Int64>, epochs: KeyValuePairs<Int32, Int64> = [0: 0])
        -> RemoteLog
    {
        RemoteLog(
            list, epochs: starts(epochs), startOffset: Offset(start), localOffsets: range(local))
    }
}

func range(_ offsets: Range<Int64>) -> Range<Offset> {
    Offset(offsets.lowerBound)..<Offset(offsets.upperBound)
}

func starts(_ epochs: KeyValuePairs<Int32, Int64>) -> [EpochStart] {
    epochs.map { EpochStart(LeaderEpoch($0.key), at: Offset($0.value)) }
}
