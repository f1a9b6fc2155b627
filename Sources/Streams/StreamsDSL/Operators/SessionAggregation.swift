import Serialization
import StreamsCore

/// An aggregation of a stream in session windows.
struct SessionAggregation<Key>: AggregationKind {
    let windows: SessionWindows
    let emit: EmitStrategy

    var grace: Int64? { windows.gap.saturatingAdd(windows.grace) }

    func resultKeySerde(_ key: Serde<Key>) -> Serde<Windowed<Key>> { .sessionWindowed(key) }

    func storeDefinition<Aggregate>(_ store: StoreSpec<Key, Aggregate>) throws
        -> any AnyStoreDefinition
    {
        guard windows.gap > 0, windows.grace >= 0 else {
            throw TopologyError(
                "The sessions of store \(store.name) are not valid. The gap must be at least 1 ms, and the grace "
                    + "period must not be negative.")
        }
        let (key, value) = try store.serdes.requireSerde(by: "Store \(store.name)")
        let retention = try store.retention(atLeast: windows.gap.saturatingAdd(windows.grace))
        return store.applyingOptions(
            Stores.session(store.name, key: key, value: value, retention: retention)
        ).withCaching(store.settings.isCached && emit == .onUpdate)
    }

    func makeTableView<Aggregate>(_ store: StoreSpec<Key, Aggregate>) -> TableView<
        Windowed<Key>, Aggregate
    > {
        TableView(stores: [store.name]) { context in
            let store: SessionStore<Key, Aggregate> = try context.store(named: store.name)
            return { key, _ in try store.get(key).map { Timestamped($0, timestamp: key.window.end) }
            }
        }
    }

    func makeRecordHandler<Value, Aggregate>(
        _ aggregator: Aggregator<Key, Value, Aggregate>, store: StoreSpec<Key, Aggregate>,
        context: ProcessorContext<Windowed<Key>, Change<Aggregate>>, sendsOldValues: Bool
    ) throws -> RecordHandler<Key, Value> {
        let processor = try SessionProcessor(
            self, aggregator, spec: store, context: context, sendsOldValues: sendsOldValues)
        context.onQuietInput(processor.advanceStreamTime(to:))
        return processor.process
    }
}

/// The processor of a ``SessionAggregation`` (Kafka's `KStreamSessionWindowAggregate`).
private final class SessionProcessor<Key, Value, Aggregate> {
    private let kind: SessionAggregation<Key>
    private let aggregator: Aggregator<Key, Value, Aggregate>
    private let context: ProcessorContext<Windowed<Key>, Change<Aggregate>>
    private let store: SessionStore<Key, Aggregate>
    private let storeName: String
    private let sendsOldValues: Bool
    private var forwardsUpdates = false
    private var throttle: EmitThrottle
    private var streamTime: Int64 = -1
    /// The earliest session end time for which the processor has not emitted final results yet.
    private var firstPendingEnd: Int64

    init(
        _ kind: SessionAggregation<Key>, _ aggregator: Aggregator<Key, Value, Aggregate>,
        spec: StoreSpec<Key, Aggregate>,
        context: ProcessorContext<Windowed<Key>, Change<Aggregate>>, sendsOldValues: Bool
    ) throws {
        self.kind = kind
        self.aggregator = aggregator
        self.context = context
        self.sendsOldValues = sendsOldValues
        storeName = spec.name
        store = try context.store(named: spec.name)
        store.extendRetentionWhenCached()
        throttle = EmitThrottle(context)
        firstPendingEnd = max(context[metadata: spec.name] ?? 0, 0)
        guard kind.emit == .onUpdate else {
            store.retain(from: firstPendingEnd)
            return
        }
        let usesStoredHeaders = spec.storesHeaders
        forwardsUpdates = !store.setFlushListener(sendOldValues: sendsOldValues) { update in
            try context.forward(
                StreamRecord(
                    key: update.key, value: Change(new: update.new?.value, old: update.old?.value),
                    timestamp: update.key.window.end,
                    headers: usesStoredHeaders ? [] : update.recordHeaders))
        }
    }

    private var closeTime: Int64 {
        streamTime.saturatingSubtract(kind.windows.gap).saturatingSubtract(kind.windows.grace)
    }

    func process(_ record: StreamRecord<Key, Value>) throws {
        guard let key = record.key else { return context.dropForMissingKey() }
        let time = record.timestamp
        streamTime = max(streamTime, time)
        let neighbors = try store.findSessions(
            key, earliestEnd: time - kind.windows.gap,
            latestStart: time.saturatingAdd(kind.windows.gap)
        ).collect()
        var window = Window(start: time, end: time)
        var aggregate = try aggregator.initial()
        for session in neighbors {
            if let merged = aggregate {
                aggregate = try aggregator.merge(key, merged, session.value)
            } else {
                aggregate = session.value
            }
            window.start = min(window.start, session.key.window.start)
            window.end = max(window.end, session.key.window.end)
        }
        if window.end < closeTime {
            context.recordDropped(
                "The session from \(window.start) to \(window.end) is closed at stream time \(streamTime)."
            )
        } else {
            for session in neighbors where window.start != window.end {
                try store.remove(session.key)
                try forward(session.key, Change(old: sendsOldValues ? session.value : nil))
            }
            let session = Windowed(key, window: window)
            aggregate = try aggregator.add(key, record.value, aggregate)
            try store.put(session, aggregate, headers: [])
            try forward(session, Change(new: aggregate))
        }
        if kind.emit == .onWindowClose, throttle.permitsEmission(at: context.wallClockTime) {
            try emitClosedSessions(headers: record.headers)
        }
    }

    /// Advances stream time when no input arrives. With `onWindowClose`, also emits the sessions that have closed.
    func advanceStreamTime(to time: Int64) throws {
        streamTime = max(streamTime, time)
        if kind.emit == .onWindowClose { try emitClosedSessions(headers: []) }
    }

    private func forward(_ session: Windowed<Key>, _ change: Change<Aggregate>) throws {
        guard forwardsUpdates else { return }
        try context.forward(
            StreamRecord(key: session, value: change, timestamp: session.window.end))
    }

    private func emitClosedSessions(headers: [RecordHeader]) throws {
        guard closeTime > firstPendingEnd else { return }
        for entry in try store.retainedSessions(ends: firstPendingEnd...closeTime - 1) {
            try context.forward(
                StreamRecord(
                    key: entry.key, value: Change(new: entry.value),
                    timestamp: entry.key.window.end, headers: headers))
        }
        firstPendingEnd = closeTime
        context[metadata: storeName] = closeTime
        store.retain(from: firstPendingEnd)
    }
}
