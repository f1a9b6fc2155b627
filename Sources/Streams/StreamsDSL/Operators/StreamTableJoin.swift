import Serialization
import StreamsCore

/// The settings of a join of a stream with a table or a global table (Kafka's `KStreamKTableJoinProcessor`).
struct StreamTableJoin<Key, Value, TableKey, TableValue, Result>: Sendable {
    let table: TableView<TableKey, TableValue>
    let isLeftJoin: Bool
    let tableKey: @Sendable (Key?, Value) throws -> TableKey?
    let joiner: @Sendable (Key?, Value, TableValue?) throws -> Result?

    func makeRecordHandler(_ context: ProcessorContext<Key, Result>) throws -> RecordHandler<
        Key, Value
    > {
        let lookup = try table.open(context)
        return { record in
            guard let value = record.value else { return context.dropForMissingKeyOrValue() }
            let key = try tableKey(record.key, value)
            guard key != nil || isLeftJoin else { return context.dropForMissingKey() }
            let row = try key.flatMap { try lookup($0, record.timestamp) }
            guard row != nil || isLeftJoin else { return }
            try context.forward(record.withValue(joiner(record.key, value, row?.value)))
        }
    }
}

/// The buffer that delays the stream side of a join by a grace period and orders it by time (KIP-923).
///
/// A key of the store is `0 ‖ time ‖ key ‖ sequence number`, as in Kafka's `RocksDBTimeOrderedKeyValueBuffer`.
final class GraceBuffer<Key, Value> {
    private let store: KeyValueStore<[UInt8], BufferedRecord>
    private let keys: TopicSerde<Key>
    private let values: TopicSerde<Value>
    private let context: ProcessingContext
    private let grace: Int64
    private let join: RecordHandler<Key, Value>
    private var streamTime: Int64 = -1
    /// A lower bound on the timestamps of the buffered records.
    private var earliestTime = Int64.max
    private var sequence: Int32 = 0

    init(
        storeName: String, grace: Int64, serdes: (key: Serde<Key>, value: Serde<Value>),
        context: ProcessingContext, join: @escaping RecordHandler<Key, Value>
    ) throws {
        store = try context.store(named: storeName)
        keys = TopicSerde(serdes.key, topic: storeName + "-changelog", isKey: true, in: context)
        values = TopicSerde(
            serdes.value, topic: storeName + "-changelog", isKey: false, in: context)
        self.context = context
        self.grace = grace
        self.join = join
        try store.all().forEach { entry in
            guard entry.key.count >= 13 else {
                throw SerializationError(
                    "A key of store \(storeName) is too short to contain a timestamp.")
            }
            streamTime = max(streamTime, entry.key.int64(at: 1))
            earliestTime = min(earliestTime, entry.key.int64(at: 1))
            sequence = max(sequence, entry.key.int32(at: entry.key.count - 4))
        }
        context.onQuietInput(advanceStreamTime(to:))
    }

    func process(_ record: StreamRecord<Key, Value>) throws {
        guard let key = record.key, let value = record.value,
            record.timestamp >= streamTime.saturatingSubtract(grace)
        else { return try join(record) }
        sequence = (sequence &+ 1) & .max
        var bytes =
            try Self.timeKeyPrefix(record.timestamp) + keys.encode(key, headers: record.headers)
        bytes.append(int32: sequence)
        let new = try values.encode(value, headers: record.headers)
        try store.put(bytes, BufferedRecord(context: context.recordContext, new: new))
        earliestTime = min(earliestTime, record.timestamp)
        try advanceStreamTime(to: record.timestamp)
    }

    private func advanceStreamTime(to time: Int64) throws {
        streamTime = max(streamTime, time)
        let due = streamTime.saturatingSubtract(grace)
        guard earliestTime <= due else { return }
        let entries = try store.range(from: Self.timeKeyPrefix(earliestTime))
        earliestTime = .max
        while let entry = try entries.next() {
            let buffered = entry.value.context
            guard entry.key.int64(at: 1) <= due else {
                earliestTime = entry.key.int64(at: 1)
                return
            }
            let record = StreamRecord(
                key: try keys.decode(Array(entry.key[9...].dropLast(4)), headers: buffered.headers),
                value: try entry.value.new.map { try values.decode($0, headers: buffered.headers) },
                timestamp: buffered.timestamp, headers: buffered.headers)
            try store.put(entry.key, nil)
            try context.withRecordContext(buffered) { try join(record) }
        }
    }

    private static func timeKeyPrefix(_ time: Int64) -> [UInt8] {
        var bytes: [UInt8] = [0]
        bytes.append(int64: time)
        return bytes
    }
}
