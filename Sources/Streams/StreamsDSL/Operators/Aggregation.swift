import Model
import Serialization
import StreamsCore

/// The functions of a count, a reduction or an aggregation of a stream.
struct Aggregator<Key, Value, Aggregate>: Sendable {
    /// Returns the initial aggregate. A reduction returns nil, because its first value becomes the aggregate.
    var initial: @Sendable () throws -> Aggregate?
    /// Adds a value to an aggregate. The value is nil for a tombstone, and a result of nil deletes the aggregate.
    var add: @Sendable (Key, Value?, Aggregate?) throws -> Aggregate?
    /// Combines the aggregates of two sessions.
    var merge: @Sendable (Key, Aggregate, Aggregate) throws -> Aggregate? = { _, _, later in later }

    static func foldingAggregator(
        from initial: @escaping @Sendable () throws -> Aggregate,
        _ add: @escaping @Sendable (Key, Value?, Aggregate) throws -> Aggregate?
    ) -> Self {
        Self(initial: initial) { key, value, aggregate in
            try add(key, value, aggregate ?? initial())
        }
    }
}

extension Aggregator where Aggregate == Int64 {
    static var counting: Self {
        Self(initial: { 0 }, add: { _, _, count in (count ?? 0) &+ 1 }, merge: { $1 &+ $2 })
    }
}

extension Aggregator where Aggregate == Value {
    /// Returns the aggregator of a reduction without windows, which never receives a tombstone.
    static func reducingValues(_ combine: @escaping @Sendable (Value, Value) throws -> Value)
        -> Self
    {
        reducingAggregator { aggregate, value in try value.map { try combine(aggregate, $0) } }
    }

    static func reducingAggregator(_ combine: @escaping @Sendable (Value, Value?) throws -> Value?)
        -> Self
    {
        Self(
            initial: { nil },
            add: { _, value, aggregate in
                guard let aggregate else { return value }
                return try combine(aggregate, value)
            }, merge: { try combine($1, $2) })
    }
}

/// The part of a stream aggregation that depends on its windows: the store, the result key and the processor.
protocol AggregationKind<Key, ResultKey>: Sendable {
    associatedtype Key
    associatedtype ResultKey

    /// The grace period of the windows in milliseconds, or nil if the aggregation is not windowed.
    var grace: Int64? { get }
    func resultKeySerde(_ key: Serde<Key>) -> Serde<ResultKey>
    func storeDefinition<Aggregate>(_ store: StoreSpec<Key, Aggregate>) throws
        -> any AnyStoreDefinition
    func makeTableView<Aggregate>(_ store: StoreSpec<Key, Aggregate>) -> TableView<
        ResultKey, Aggregate
    >
    func makeRecordHandler<Value, Aggregate>(
        _ aggregator: Aggregator<Key, Value, Aggregate>, store: StoreSpec<Key, Aggregate>,
        context: ProcessorContext<ResultKey, Change<Aggregate>>, sendsOldValues: Bool
    ) throws -> RecordHandler<Key, Value>
}

/// The `makeRecordHandler` method of an ``AggregationKind``. Operators pass it on as a closure, because the compiler
/// cannot specialize a call through the protocol for the application's types.
typealias AggregationHandlerFactory<Key, Value, ResultKey, Aggregate> =
    @Sendable (
        Aggregator<Key, Value, Aggregate>, StoreSpec<Key, Aggregate>,
        ProcessorContext<ResultKey, Change<Aggregate>>, _ sendsOldValues: Bool
    ) throws -> RecordHandler<Key, Value>

/// An aggregation without windows (Kafka's `KStreamAggregate` and `KStreamReduce`).
struct KeyedAggregation<Key>: AggregationKind {
    var grace: Int64? { nil }

    func resultKeySerde(_ key: Serde<Key>) -> Serde<Key> { key }

    func storeDefinition<Aggregate>(_ store: StoreSpec<Key, Aggregate>) throws
        -> any AnyStoreDefinition
    {
        try store.tableDefinition()
    }

    func makeTableView<Aggregate>(_ store: StoreSpec<Key, Aggregate>) -> TableView<Key, Aggregate> {
        .store(store.name, history: store.history)
    }

    func makeRecordHandler<Value, Aggregate>(
        _ aggregator: Aggregator<Key, Value, Aggregate>, store: StoreSpec<Key, Aggregate>,
        context: ProcessorContext<Key, Change<Aggregate>>, sendsOldValues: Bool
    ) throws -> RecordHandler<Key, Value> {
        let table = try TableStore(store, context: context, sendsOldValues: sendsOldValues)
        return { record in
            guard let key = record.key, record.value != nil else {
                return context.dropForMissingKeyOrValue()
            }
            try table.aggregate(key, at: record.timestamp, headers: record.headers) { stored in
                let old = try stored ?? aggregator.initial()
                return Change(new: try aggregator.add(key, record.value, old), old: old)
            }
        }
    }
}

/// A rate limiter for the scans with which an operator finds the closed windows in its store.
struct EmitThrottle {
    private let interval: Int64
    private var nextTime: Int64 = 0

    init(_ context: ProcessingContext) {
        interval = context.options.windowEmitInterval.inMilliseconds
    }

    /// Returns true if the operator may scan now, which happens at most once per `windowEmitInterval`.
    mutating func permitsEmission(at now: Int64) -> Bool {
        guard now >= nextTime else { return false }
        nextTime = now.saturatingAdd(interval)
        return true
    }
}
