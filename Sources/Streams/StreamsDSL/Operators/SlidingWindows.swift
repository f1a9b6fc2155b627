import StreamsCore

// Sliding window aggregation (KIP-450). A record at time `t` has a left window that ends at `t`, and a right window
// that starts at `t + 1`. The right window exists only if it contains a record. A stored window has the timestamp of
// its latest record. Windows are updated in the same order as in Kafka's `KStreamSlidingWindowAggregate`.
extension TimeWindowProcessor {
    private typealias StoredWindow = StoreEntry<Windowed<Key>, Aggregate>

    func addToSlidingWindows(_ record: StreamRecord<Key, Value>) throws {
        guard let key = record.key, record.value != nil else {
            return context.dropForMissingKeyOrValue()
        }
        streamTime = max(streamTime, record.timestamp)
        let lastWindow = window(at: record.timestamp)
        guard lastWindow.end >= closeTime else { return dropLateRecord(lastWindow) }
        guard record.timestamp >= windows.size else { return try addEarlyRecord(record, key: key) }
        try addRegularRecord(record, key: key)
        try emitClosedWindowsIfDue(headers: record.headers)
    }

    private func addRegularRecord(_ record: StreamRecord<Key, Value>, key: Key) throws {
        let time = record.timestamp
        var starts: [Int64] = []
        var latestContaining: StoredWindow?
        var latestBefore: StoredWindow?
        var previousTime: Int64?
        let earliest = max((time - windows.size).saturatingSubtract(windows.size), 0)
        let found = try store.fetch(
            key, from: earliest, through: time.saturatingAdd(1), reversed: true)
        while latestBefore == nil, let stored = try found.next() {
            let window = stored.key.window
            starts.append(window.start)
            if window.start > time { continue }
            if window.end < time {
                // The stored timestamp can exceed the window's end only if the changelog is corrupt.
                (latestBefore, previousTime) = (stored, min(stored.timestamp, window.end))
                continue
            }
            try update(
                windowAt: window.start, stored.value, stored.timestamp, with: record, key: key)
            if window.end > time {
                latestContaining = latestContaining ?? stored
            } else if stored.timestamp < time {
                previousTime = stored.timestamp
            } else {
                // An earlier record with this timestamp has already created all windows that this record needs.
                return
            }
        }
        if let previousTime, !starts.contains(previousTime + 1),
            window(at: previousTime + 1).end >= time
        {
            try update(
                windowAt: previousTime + 1, aggregator.initial(), time, with: record, key: key)
        }
        if !starts.contains(time - windows.size) {
            let isEmpty = previousTime.map { $0 < time - windows.size } ?? true
            let base = try isEmpty ? aggregator.initial() : latestBefore?.value
            try update(windowAt: time - windows.size, base, time, with: record, key: key)
        }
        try createRightWindow(of: record, key: key, copying: latestContaining, existing: starts)
    }

    /// Adds a record whose left window would start before the epoch. Such records share the window that starts at 0.
    private func addEarlyRecord(_ record: StreamRecord<Key, Value>, key: Key) throws {
        let time = record.timestamp
        var starts: [Int64] = []
        var first: StoredWindow?
        var latestContaining: StoredWindow?
        try store.fetch(key, from: 0, through: time + 1).forEach { stored in
            let start = stored.key.window.start
            starts.append(start)
            if start == 0 {
                first = stored
            } else if start <= time {
                latestContaining = stored
                try update(windowAt: start, stored.value, stored.timestamp, with: record, key: key)
            }
        }
        try createRightWindow(
            of: record, key: key, copying: latestContaining ?? first, existing: starts)
        if let previous = first?.timestamp, previous < time, !starts.contains(previous + 1) {
            try update(windowAt: previous + 1, aggregator.initial(), time, with: record, key: key)
        }
        try update(
            windowAt: 0, first?.value ?? aggregator.initial(), first?.timestamp ?? time,
            with: record, key: key)
    }

    private func createRightWindow(
        of record: StreamRecord<Key, Value>, key: Key, copying source: StoredWindow?,
        existing: [Int64]
    ) throws {
        guard let source, source.timestamp > record.timestamp,
            !existing.contains(record.timestamp + 1)
        else { return }
        let window = window(at: record.timestamp + 1)
        try store.put(
            key, source.value, windowStart: window.start, timestamp: source.timestamp, headers: [])
        try forwarder?.forward(
            Windowed(key, window: window), Change(new: source.value), at: source.timestamp,
            headers: record.headers)
    }

    private func update(
        windowAt start: Int64, _ old: Aggregate?, _ oldTime: Int64,
        with record: StreamRecord<Key, Value>, key: Key
    ) throws {
        let window = window(at: start)
        guard window.end >= closeTime else { return dropLateRecord(window) }
        let new = try aggregator.add(key, record.value, old)
        let time = max(record.timestamp, oldTime)
        try store.put(key, new, windowStart: start, timestamp: time, headers: [])
        try forwarder?.forward(
            Windowed(key, window: window), Change(new: new, old: old), at: time,
            headers: record.headers)
    }
}
