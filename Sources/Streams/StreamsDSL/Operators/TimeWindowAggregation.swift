import Serialization
import StreamsCore

/// An aggregation in tumbling, hopping, sliding or unlimited windows.
struct TimeWindowAggregation<Key>: AggregationKind {
    let windows: TimeWindows
    let emit: EmitStrategy

    var grace: Int64? { windows.grace }

    func resultKeySerde(_ key: Serde<Key>) -> Serde<Windowed<Key>> {
        .timeWindowed(key, size: .milliseconds(windows.size))
    }

    func storeDefinition<Aggregate>(_ store: StoreSpec<Key, Aggregate>) throws
        -> any AnyStoreDefinition
    {
        guard windows.isValid else {
            throw TopologyError(
                "The windows of store \(store.name) are not valid. No duration may be negative, and the advance "
                    + "must be between 1 ms and the size.")
        }
        if case .unlimited = windows.kind, emit == .onWindowClose {
            throw TopologyError(
                "The unlimited window of store \(store.name) never closes. Use EmitStrategy.onUpdate instead."
            )
        }
        let (key, value) = try store.serdes.requireSerde(by: "Store \(store.name)")
        let definition = Stores.window(
            store.name, key: key, value: value, windowSize: .milliseconds(windows.size),
            retention: try store.retention(atLeast: windows.minimumRetention))
        // As in Kafka, sliding windows that emit on close have no cache.
        let allowsCache = emit == .onUpdate || windows.kind != .sliding
        return store.applyingOptions(definition).withCaching(store.settings.isCached && allowsCache)
    }

    func makeTableView<Aggregate>(_ store: StoreSpec<Key, Aggregate>) -> TableView<
        Windowed<Key>, Aggregate
    > {
        TableView(stores: [store.name]) { context in
            let store: WindowStore<Key, Aggregate> = try context.store(named: store.name)
            return { key, _ in try store.getTimestamped(key.key, windowStart: key.window.start) }
        }
    }

    func makeRecordHandler<Value, Aggregate>(
        _ aggregator: Aggregator<Key, Value, Aggregate>, store: StoreSpec<Key, Aggregate>,
        context: ProcessorContext<Windowed<Key>, Change<Aggregate>>, sendsOldValues: Bool
    ) throws -> RecordHandler<Key, Value> {
        let processor = try TimeWindowProcessor(
            self, aggregator, storeName: store.name, context: context,
            sendsOldValues: sendsOldValues)
        context.onQuietInput(processor.advanceStreamTime(to:))
        return windows.kind == .sliding
            ? processor.addToSlidingWindows : processor.addToFixedWindows
    }
}

/// The processor of a ``TimeWindowAggregation`` (Kafka's `KStreamWindowAggregate`).
final class TimeWindowProcessor<Key, Value, Aggregate> {
    let windows: TimeWindows
    let aggregator: Aggregator<Key, Value, Aggregate>
    let context: ProcessorContext<Windowed<Key>, Change<Aggregate>>
    let store: WindowStore<Key, Aggregate>
    /// The forwarder of updates, or nil if the operator emits results only when windows close.
    let forwarder: UpdateForwarder<Windowed<Key>, Aggregate>?
    var streamTime: Int64 = -1
    private let storeName: String
    private var throttle: EmitThrottle
    /// The earliest window start time for which the processor has not emitted final results yet.
    private var firstPendingStart: Int64 = 0

    init(
        _ kind: TimeWindowAggregation<Key>, _ aggregator: Aggregator<Key, Value, Aggregate>,
        storeName: String, context: ProcessorContext<Windowed<Key>, Change<Aggregate>>,
        sendsOldValues: Bool
    ) throws {
        windows = kind.windows
        self.aggregator = aggregator
        self.context = context
        self.storeName = storeName
        store = try context.store(named: storeName)
        store.extendRetentionWhenCached()
        throttle = EmitThrottle(context)
        guard kind.emit == .onWindowClose else {
            forwarder = UpdateForwarder(
                context, sendsOldValues: sendsOldValues, listen: store.setFlushListener)
            return
        }
        forwarder = nil
        if let closeTime = context[metadata: storeName] {
            firstPendingStart = max(lastClosedWindowStart(at: closeTime).saturatingAdd(1), 0)
        }
        store.retain(from: firstPendingStart)
    }

    var closeTime: Int64 { streamTime.saturatingSubtract(windows.grace) }

    func addToFixedWindows(_ record: StreamRecord<Key, Value>) throws {
        guard let key = record.key else { return context.dropForMissingKey() }
        streamTime = max(streamTime, record.timestamp)
        switch windows.kind {
        case .hopping(let advance):
            var start = max(record.timestamp - (windows.size - advance), 0) / advance * advance
            while true {
                try add(record, key: key, toWindowAt: start)
                if record.timestamp - start < advance { break }
                start += advance
            }
        case .unlimited(let start):
            if record.timestamp >= start { try add(record, key: key, toWindowAt: start) }
        case .sliding: preconditionFailure("Sliding windows use addToSlidingWindows")
        }
        try emitClosedWindowsIfDue(headers: record.headers)
    }

    /// Advances stream time when no input arrives. With `onWindowClose`, also emits the windows that have closed.
    func advanceStreamTime(to time: Int64) throws {
        streamTime = max(streamTime, time)
        if forwarder == nil { try emitClosedWindows(headers: []) }
    }

    func window(at start: Int64) -> Window {
        Window(start: start, end: start.saturatingAdd(windows.size))
    }

    func dropLateRecord(_ window: Window) {
        context.recordDropped(
            "The window from \(window.start) to \(window.end) is closed at stream time \(streamTime)."
        )
    }

    func emitClosedWindowsIfDue(headers: [RecordHeader]) throws {
        guard forwarder == nil, throttle.permitsEmission(at: context.wallClockTime) else { return }
        try emitClosedWindows(headers: headers)
    }

    private func add(_ record: StreamRecord<Key, Value>, key: Key, toWindowAt start: Int64) throws {
        let window = window(at: start)
        guard window.end > closeTime else { return dropLateRecord(window) }
        var change = Change<Aggregate>()
        var time = record.timestamp
        try store.update(key, windowStart: start) { stored in
            time = max(time, stored?.timestamp ?? time)
            change.old = try stored?.value ?? aggregator.initial()
            change.new = try aggregator.add(key, record.value, change.old)
            return Timestamped(change.new, timestamp: time)
        }
        try forwarder?.forward(
            Windowed(key, window: window), change, at: time, headers: record.headers)
    }

    private func lastClosedWindowStart(at closeTime: Int64) -> Int64 {
        // A sliding window includes its end timestamp, so it closes one millisecond later than other windows.
        closeTime.saturatingSubtract(windows.size).saturatingSubtract(
            windows.kind == .sliding ? 1 : 0)
    }

    private func emitClosedWindows(headers: [RecordHeader]) throws {
        let last = lastClosedWindowStart(at: closeTime)
        guard last >= firstPendingStart else { return }
        // A scan reads whole store segments, so skip the scan if no window can start in the pending time range.
        if case .hopping(let advance) = windows.kind, last / advance * advance < firstPendingStart {
            return
        }
        for entry in try store.retainedWindows(starts: firstPendingStart...last) {
            try context.forward(
                StreamRecord(
                    key: entry.key, value: Change(new: entry.value), timestamp: entry.timestamp,
                    headers: headers))
        }
        firstPendingStart = last + 1
        context[metadata: storeName] = closeTime
        store.retain(from: firstPendingStart)
    }
}
