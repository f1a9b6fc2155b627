import Serialization
import StreamsCore

/// The interface through which joins look up the rows of a table (Kafka's `KTableValueGetterSupplier`).
struct TableView<Key, Value>: Sendable {
    /// Returns the row that was valid at `asOf`, or the latest row for `Int64.max`. Unversioned tables ignore `asOf`.
    typealias Lookup = (Key, _ asOf: Int64) throws -> Timestamped<Value>?

    /// The names of the stores that a processor must be connected to before it can use this view.
    var stores: [String]
    /// The history retention in milliseconds, or nil if the table is not versioned.
    var history: Int64?
    var open: @Sendable (ProcessingContext) throws -> Lookup

    /// Returns the view of a key-value store, or of a versioned store if `history` is set.
    static func store(_ name: String, history: Int64?) -> Self {
        Self(stores: [name], history: history) { context in
            guard history != nil else {
                let store: KeyValueStore<Key, Value> = try context.store(named: name)
                return { key, _ in try store.getTimestamped(key) }
            }
            let store: VersionedStore<Key, Value> = try context.store(named: name)
            return { key, time in
                try store.get(key, asOf: time).map {
                    Timestamped($0.value, timestamp: $0.timestamp)
                }
            }
        }
    }
}

/// The output of an operator that writes a store. This type forwards each update either at once or when the update
/// leaves the record cache (Kafka's `TimestampedTupleForwarder`).
struct UpdateForwarder<Key, Value> {
    typealias Listener = (StoreUpdate<Key, Value>) throws -> Void

    let context: ProcessorContext<Key, Change<Value>>
    private let sendsOldValues: Bool
    private let isCached: Bool

    /// Creates a forwarder. `listen` must be the store's `setFlushListener` method.
    init(
        _ context: ProcessorContext<Key, Change<Value>>, sendsOldValues: Bool,
        listen: (Bool, @escaping Listener) -> Bool
    ) {
        self.context = context
        self.sendsOldValues = sendsOldValues
        isCached = listen(sendsOldValues) { update in
            try context.forward(
                StreamRecord(
                    key: update.key, value: Change(new: update.new?.value, old: update.old?.value),
                    timestamp: update.new?.timestamp ?? update.recordTimestamp,
                    headers: update.recordHeaders))
        }
    }

    func forward(
        _ key: Key, _ change: @autoclosure () -> Change<Value>, at timestamp: Int64,
        headers: [RecordHeader]
    ) throws {
        if isCached { return }
        var change = change()
        if !sendsOldValues { change.old = nil }
        try context.forward(
            StreamRecord(key: key, value: change, timestamp: timestamp, headers: headers))
    }
}

/// The key-value or versioned store of a table in one task, together with the table's output.
final class TableStore<Key, Value> {
    private enum Storage {
        case plain(KeyValueStore<Key, Value>)
        case versioned(VersionedStore<Key, Value>)
    }

    private let storage: Storage
    private let forwarder: UpdateForwarder<Key, Value>

    init(
        _ spec: StoreSpec<Key, Value>, context: ProcessorContext<Key, Change<Value>>,
        sendsOldValues: Bool
    ) throws {
        if spec.history == nil {
            let store: KeyValueStore<Key, Value> = try context.store(named: spec.name)
            storage = .plain(store)
            forwarder = UpdateForwarder(
                context, sendsOldValues: sendsOldValues, listen: store.setFlushListener)
        } else {
            storage = .versioned(try context.store(named: spec.name))
            forwarder = UpdateForwarder(context, sendsOldValues: sendsOldValues) { _, _ in false }
        }
    }

    func get(_ key: Key) throws -> Timestamped<Value>? {
        switch storage {
        case .plain(let store): try store.getTimestamped(key)
        case .versioned(let store):
            try store.get(key).map { Timestamped($0.value, timestamp: $0.timestamp) }
        }
    }

    /// Stores the new value of `change` and forwards the change, unless a versioned store rejects it as too old.
    func put(_ key: Key, _ change: Change<Value>, at timestamp: Int64, headers: [RecordHeader])
        throws
    {
        var isLatest = true
        switch storage {
        case .plain(let store):
            try store.put(key, change.new, timestamp: timestamp, headers: [])
        case .versioned(let store):
            let result = try store.put(key, change.new, timestamp: timestamp)
            if result == .expired { return }
            isLatest = result == .latest
        }
        try forwarder.forward(
            key, Change(new: change.new, old: change.old, isLatest: isLatest), at: timestamp,
            headers: headers)
    }

    /// Updates the aggregate of `key`. The new aggregate has the later of `timestamp` and its previous timestamp.
    func aggregate(
        _ key: Key, at timestamp: Int64, headers: [RecordHeader],
        _ transform: (Value?) throws -> Change<Value>
    ) throws {
        guard case .plain(let store) = storage else {
            let old = try get(key)
            let time = max(timestamp, old?.timestamp ?? timestamp)
            return try put(key, transform(old?.value), at: time, headers: headers)
        }
        var change = Change<Value>()
        var time = timestamp
        try store.update(key) { old in
            time = max(timestamp, old?.timestamp ?? timestamp)
            change = try transform(old?.value)
            return Timestamped(change.new, timestamp: time)
        }
        try forwarder.forward(key, change, at: time, headers: headers)
    }
}

extension ProcessingContext {
    func dropForMissingKey() { recordDropped("The record's key is null.") }

    func dropForMissingKeyOrValue() { recordDropped("The record's key or value is null.") }

    func withRecordContext<Result>(_ context: RecordContext, _ body: () throws -> Result) rethrows
        -> Result
    {
        let previous = recordContext
        recordContext = context
        defer { recordContext = previous }
        return try body()
    }
}

/// A serde that is bound to the `SerializationContext` of one internal topic.
struct TopicSerde<Value> {
    private let serde: Serde<Value>
    private let context: SerializationContext

    /// Binds `serde` to an internal topic. `topic` is the name without the application ID.
    init(_ serde: Serde<Value>, topic: String, isKey: Bool, in context: ProcessingContext) {
        self.serde = serde
        self.context = SerializationContext(
            topic: "\(context.applicationID)-\(topic)", isKey: isKey)
    }

    func encode(_ value: Value, headers: [RecordHeader] = []) throws -> [UInt8] {
        try serde.serialize(value, context: context(with: headers))
    }

    func decode(_ bytes: [UInt8], headers: [RecordHeader] = []) throws -> Value {
        try serde.deserialize(bytes, context: context(with: headers))
    }

    private func context(with headers: [RecordHeader]) -> SerializationContext {
        if headers.isEmpty { return context }
        return SerializationContext(topic: context.topic, isKey: context.isKey, headers: headers)
    }
}
