import Serialization
import StreamsCore

/// The functions with which a ``Combiner`` computes partial results.
struct PartialAggregator<Value, Partial>: Sendable {
    /// Returns the partial result of a single value.
    let initial: @Sendable (Value) -> Partial
    /// Combines an earlier partial result with a later partial result. The function must be associative.
    let combine: @Sendable (Partial, Partial) throws -> Partial
    /// The serialized size of every partial result, or nil if the combiner must serialize a result to learn its size.
    let fixedSize: Int?
}

/// The processor that combines the values of each key in memory, in front of a repartition topic.
///
/// The combiner has no store. It forwards all partial results before every commit, so a committed input offset never
/// covers a record that exists only in this buffer. After a failure, the task reads the buffered records again.
final class Combiner<Key, Value, Partial> {
    private struct Entry {
        let key: Key
        var partial: Partial
        var partialBytes: Int
        /// The position of the first record of the entry, and the largest timestamp of its records.
        var context: RecordContext
    }

    /// The estimated memory of an entry beyond its key and value: its slots in two collections, and object headers.
    private static var entryOverhead: Int { 200 }

    private let aggregator: PartialAggregator<Value, Partial>
    private let keys: TopicSerde<Key>
    private let partials: TopicSerde<Partial>
    private let maxBytes: Int
    private let context: ProcessorContext<Key, Partial>
    /// The entries in the order of their first records, which makes the output deterministic.
    private var entries: [Entry] = []
    /// The index in `entries` of each serialized key. Keys that are equal in Swift can have different bytes, such as
    /// two Unicode forms of one string, and Kafka treats them as different keys.
    private var indexes: [[UInt8]: Int] = [:]
    private var usedBytes = 0

    init(
        _ aggregator: PartialAggregator<Value, Partial>, maxBytes: Int, topic: String,
        serdes: (key: Serde<Key>, value: Serde<Partial>), context: ProcessorContext<Key, Partial>
    ) {
        self.aggregator = aggregator
        self.maxBytes = maxBytes
        self.context = context
        keys = TopicSerde(serdes.key, topic: topic, isKey: true, in: context)
        partials = TopicSerde(serdes.value, topic: topic, isKey: false, in: context)
        context.flushOutputBeforeCommit(flush)
    }

    /// Adds a record to the entry of its key. If a serde or `combine` throws, the entry keeps its previous value.
    func process(_ record: StreamRecord<Key, Value>) throws {
        guard let key = record.key, let value = record.value else {
            return context.dropForMissingKeyOrValue()
        }
        let keyBytes = try keys.encode(key)
        let index = indexes[keyBytes]
        var partial = aggregator.initial(value)
        if let index { partial = try aggregator.combine(entries[index].partial, partial) }
        let partialBytes = try aggregator.fixedSize ?? partials.encode(partial).count
        if let index {
            usedBytes += partialBytes - entries[index].partialBytes
            entries[index].partial = partial
            entries[index].partialBytes = partialBytes
            entries[index].context.timestamp = max(
                entries[index].context.timestamp, record.timestamp)
        } else {
            var origin = context.recordContext
            (origin.timestamp, origin.headers) = (record.timestamp, [])
            indexes[keyBytes] = entries.count
            entries.append(
                Entry(key: key, partial: partial, partialBytes: partialBytes, context: origin))
            // The combiner holds the key twice: serialized and typed.
            usedBytes += 2 * keyBytes.count + partialBytes + Self.entryOverhead
        }
        if usedBytes > maxBytes { try flush() }
    }

    private func flush() throws {
        let flushed = exchange(&entries, with: [])
        indexes.removeAll(keepingCapacity: true)
        usedBytes = 0
        for entry in flushed {
            try context.withRecordContext(entry.context) {
                try context.forward(
                    StreamRecord(
                        key: entry.key, value: entry.partial, timestamp: entry.context.timestamp))
            }
        }
    }
}
