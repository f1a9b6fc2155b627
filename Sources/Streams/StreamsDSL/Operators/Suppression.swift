import Serialization
import StreamsCore

/// The buffered updates of one `suppress` operator in one task, ordered by buffer time and then by key.
///
/// Changes reach the store and its changelog only at a commit, as in Kafka's
/// `InMemoryTimeOrderedKeyValueChangeBuffer`.
final class SuppressionState {
    private(set) var count = 0
    private(set) var bytes = 0
    private let store: KeyValueStore<[UInt8], [UInt8]>
    /// The changes since the last commit. A nil value represents a removal.
    private var changes: [[UInt8]: BufferedRecord?] = [:]
    private let order = OrderedByteMap<(time: Int64, key: [UInt8])>()
    /// The earliest buffer time of any entry, or `Int64.max` if the buffer is empty.
    private(set) var earliestTime = Int64.max

    static func storeDefinition(_ name: String, changelog: Changelog) -> any AnyStoreDefinition {
        Stores.keyValue(name, key: .bytes, value: .bytes).inMemory().withHeaders()
            .with(changelog)
    }

    /// Returns the task's `SuppressionState`, which the suppression shares with the joins that read its table.
    static func open(_ name: String, in context: ProcessingContext) throws -> SuppressionState {
        try context.sharedObject(name) { try SuppressionState(name, context: context) }
    }

    private init(_ name: String, context: ProcessingContext) throws {
        store = try context.store(named: name)
        try store.all().forEach { stored in
            let entry = try BufferedRecord(
                changelogValue: stored.value, timestamp: stored.timestamp, headers: stored.headers)
            addToTimeIndex(entry, for: stored.key)
        }
        context.beforeCommit(writeChanges)
    }

    var firstKey: [UInt8]? { order.first?.value.key }

    func entry(for key: [UInt8]) throws -> BufferedRecord? {
        try changes[key]
            ?? store.getTimestamped(key).map {
                try BufferedRecord(
                    changelogValue: $0.value, timestamp: $0.timestamp, headers: $0.headers)
            }
    }

    /// Buffers an entry. If the key is already buffered, the new entry keeps the existing buffer time and prior value.
    func put(_ entry: BufferedRecord, for key: [UInt8]) throws {
        var entry = entry
        if let existing = try self.entry(for: key) {
            (entry.bufferTime, entry.prior) = (existing.bufferTime, existing.prior)
            bytes += entry.estimatedSize - existing.estimatedSize
        } else {
            addToTimeIndex(entry, for: key)
        }
        changes[key] = entry
    }

    func remove(_ entry: BufferedRecord, for key: [UInt8]) {
        order.remove(Self.timeIndexKey(entry.bufferTime, key))
        changes[key] = .some(nil)
        count -= 1
        bytes -= key.count + entry.estimatedSize
        earliestTime = order.first?.value.time ?? .max
    }

    private func addToTimeIndex(_ entry: BufferedRecord, for key: [UInt8]) {
        order.set((entry.bufferTime, key), for: Self.timeIndexKey(entry.bufferTime, key))
        count += 1
        bytes += key.count + entry.estimatedSize
        earliestTime = min(earliestTime, entry.bufferTime)
    }

    private func writeChanges() throws {
        for (key, entry) in changes.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            try store.put(key, entry?.encoded, headers: BufferedRecord.changelogHeaders)
        }
        changes.removeAll()
    }

    private static func timeIndexKey(_ time: Int64, _ key: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(int64: time ^ .min)
        return bytes + key
    }
}

/// The settings of a suppression (KIP-328).
struct Suppression<Key, Value>: Sendable {
    let storeName: String
    let buffer: SuppressionBuffer
    /// The stream time for which the operator buffers an entry before emitting it, in milliseconds.
    let delay: Int64
    /// Returns the end of a key's window, where the delay starts. The function is set only if the operator emits final
    /// results, and the operator then drops tombstones.
    let windowEnd: (@Sendable (Key) -> Int64)?
    let serdes: SerdePair<Key, Value>

    /// Returns a view that hides the updates that are still buffered.
    func makeTableView(over parent: TableView<Key, Value>) -> TableView<Key, Value> {
        TableView(stores: [storeName] + parent.stores) { context in
            let state = try SuppressionState.open(storeName, in: context)
            let (keys, values) = try makeTopicSerdes(in: context)
            let lookup = try parent.open(context)
            return { key, _ in
                guard let entry = try state.entry(for: keys.encode(key)) else {
                    return try lookup(key, .max)
                }
                return try entry.prior.map { Timestamped(try values.decode($0), timestamp: -1) }
            }
        }
    }

    func makeRecordHandler(_ context: ProcessorContext<Key, Change<Value>>) throws
        -> RecordHandler<Key, Change<Value>>
    {
        let state = try SuppressionState.open(storeName, in: context)
        let (keys, values) = try makeTopicSerdes(in: context)
        var streamTime: Int64 = -1
        func emitOldestRecords(while isDue: () -> Bool) throws {
            while isDue(), let key = state.firstKey, let entry = try state.entry(for: key) {
                defer { state.remove(entry, for: key) }
                if entry.new == nil, windowEnd != nil { continue }
                let headers = entry.context.headers
                let change = Change(
                    new: try entry.new.map { try values.decode($0, headers: headers) },
                    old: try entry.old.map { try values.decode($0, headers: headers) })
                let record = StreamRecord(
                    key: try keys.decode(key, headers: headers), value: change,
                    timestamp: entry.context.timestamp, headers: headers)
                try context.withRecordContext(entry.context) { try context.forward(record) }
            }
        }
        func advanceStreamTime(to time: Int64) throws {
            streamTime = max(streamTime, time)
            try emitOldestRecords { state.earliestTime <= streamTime.saturatingSubtract(delay) }
        }
        func isBufferFull() -> Bool {
            state.count > buffer.maxRecords || state.bytes > buffer.maxBytes
        }
        context.onQuietInput(advanceStreamTime)
        return { record in
            guard let key = record.key else { return context.dropForMissingKey() }
            let old = try record.value?.old.map { try values.encode($0, headers: record.headers) }
            let entry = BufferedRecord(
                context: context.recordContext, prior: old, old: old,
                new: try record.value?.new.map { try values.encode($0, headers: record.headers) },
                bufferTime: windowEnd?(key) ?? record.timestamp)
            try state.put(entry, for: keys.encode(key, headers: record.headers))
            try advanceStreamTime(to: record.timestamp)
            guard isBufferFull() else { return }
            guard buffer.whenFull == .emitEarly else {
                throw ProcessorError(
                    "The suppression buffer is full, with \(state.count) records and \(state.bytes) bytes. "
                        + "Increase the buffer's maxRecords or maxBytes.")
            }
            try emitOldestRecords(while: isBufferFull)
        }
    }

    private func makeTopicSerdes(in context: ProcessingContext) throws -> (
        TopicSerde<Key>, TopicSerde<Value>
    ) {
        let (key, value) = try serdes.requireSerde(by: "Store \(storeName)")
        let topic = storeName + "-changelog"
        return (
            TopicSerde(key, topic: topic, isKey: true, in: context),
            TopicSerde(value, topic: topic, isKey: false, in: context)
        )
    }
}
