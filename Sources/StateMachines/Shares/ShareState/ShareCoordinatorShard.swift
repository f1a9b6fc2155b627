public import InternalRecords
public import Model

/// The state machine for the share partitions stored in one `__share_group_state` partition. Kafka's class
/// has the same name.
///
/// Each event has a method that returns the effects to perform, in order. The shard never reads a clock or blocks.
/// Stored state changes only by replay: the driver appends a write's records and passes them to `appended` before it
/// handles another event.
public struct ShareCoordinatorShard: Sendable {
    /// The maximum number of share partitions per shard. It stops clients from exhausting memory with arbitrary keys.
    public static let partitionsMax = 1_000_000
    /// The maximum number of state batches per share partition; more would not fit in one record. Partition leaders
    /// limit their in-flight records to the same number (`SharePartition.inFlightRecordsMax`).
    public static let batchesMax = 40_000
    /// The maximum number of share partitions that one maintenance round snapshots or deletes.
    static let maintenanceBatchMax = 100
    /// The pause between two maintenance rounds when work remains.
    static let maintenanceBackoff = Duration.milliseconds(100)

    struct Entry: Sendable {
        var state: StoredShareState
        /// The offset of the latest snapshot record. The log must be retained from this offset on.
        var snapshot: Offset
        /// The number of update records written since the share partition's latest snapshot.
        var updateCount = 0
    }

    public var settings: ShareStateSettings
    private(set) var entries: [ShareStateKey: Entry] = [:]
    /// The offset after the last replayed record.
    private var end = Offset.zero
    private var deadlines = DeadlineQueue<Timer>()
    /// The share partitions that are due for a snapshot or deletion. They are taken from the end of the array.
    private var maintenanceQueue: [ShareStateKey] = []

    /// A timer of the coordinator shard.
    private enum Timer: Sendable {
        case prune
        case maintenance
        /// An extra maintenance round, for remaining work or after partitions were deleted.
        case extraMaintenance
    }

    public init(settings: ShareStateSettings) { self.settings = settings }

    /// The number of share partitions in this shard.
    public var count: Int { entries.count }

    func state(of key: ShareStateKey) -> StoredShareState? { entries[key]?.state }

    // MARK: Loading and replay

    /// Replays one record while the coordinator loads its partition.
    public mutating func load(_ record: ShareStateRecord, at offset: Offset) {
        let key = ShareStateKey(record.group, record.partition)
        switch record.content {
        case .snapshot(let value):
            setState(key, StoredShareState(value), at: offset, isSnapshot: true)
        case .update(let value):
            // A snapshot normally precedes an update. If a tool deleted that part of the log, start from the update.
            var state = entries[key]?.state ?? StoredShareState()
            state.apply(value)
            setState(key, state, at: offset, isSnapshot: entries[key] == nil)
        case .tombstone: setState(key, nil, at: offset, isSnapshot: true)
        }
    }

    /// Applies state changes whose records were just appended to the coordinator's log. `end` is the offset after the
    /// last of them.
    public mutating func appended(_ changes: [ShareStateChange], upTo end: Offset) {
        var offset = end - Int64(changes.count)
        for change in changes {
            var isSnapshot = true
            if case .update = change.content { isSnapshot = false }
            setState(change.key, change.after, at: offset, isSnapshot: isSnapshot)
            offset = offset.next
        }
    }

    private mutating func setState(
        _ key: ShareStateKey, _ state: StoredShareState?, at offset: Offset, isSnapshot: Bool
    ) {
        end = offset.next
        guard let state else {
            entries[key] = nil
            return
        }
        if isSnapshot {
            entries[key] = Entry(state: state, snapshot: offset)
        } else {
            entries[key]?.state = state
            entries[key]?.updateCount += 1
        }
    }

    // MARK: Timers

    /// Finishes loading: starts the periodic timers and schedules the cleanup of partitions deleted in the meantime.
    public mutating func loaded(now: Instant) {
        deadlines.add(.prune, at: now + settings.pruneInterval)
        deadlines.add(.maintenance, at: now + settings.snapshotInterval)
        partitionsDeleted(now: now)
    }

    /// Schedules an immediate maintenance round, which removes the share state of deleted topic partitions.
    public mutating func partitionsDeleted(now: Instant) {
        maintenanceQueue = []
        deadlines.add(.extraMaintenance, at: now)
    }

    /// The time at which the next timer expires, or nil if none is set. The caller must call `timePassed` at that time.
    public var nextDeadline: Instant? { deadlines.next }

    /// Fires all expired timers.
    ///
    /// - Parameter exists: Returns whether a topic partition exists in the cluster metadata.
    public mutating func timePassed(
        now: Instant, time: Timestamp, exists: (PartitionKey) -> Bool
    ) -> [ShareStateEffect] {
        var due: [Timer] = []
        while let timer = deadlines.pop(at: now) { due.append(timer) }
        var effects: [ShareStateEffect] = []
        for timer in due {
            switch timer {
            case .prune:
                deadlines.add(.prune, at: now + settings.pruneInterval)
                let needed = firstNeeded
                if needed > .zero { effects.append(.prune(below: needed)) }
            case .maintenance:
                deadlines.add(.maintenance, at: now + settings.snapshotInterval)
                effects += runMaintenance(now, time, exists)
            case .extraMaintenance: effects += runMaintenance(now, time, exists)
            }
        }
        return effects
    }

    /// The lowest offset that is needed to rebuild the coordinator's state. It is the offset of the oldest snapshot
    /// record that is still current for a share partition.
    private var firstNeeded: Offset { entries.values.lazy.map(\.snapshot).min() ?? end }

    /// Deletes the state of deleted partitions and writes new snapshots for idle share partitions whose old snapshots
    /// prevent log pruning. Processes at most `maintenanceBatchMax` share partitions per call.
    private mutating func runMaintenance(
        _ now: Instant, _ time: Timestamp, _ exists: (PartitionKey) -> Bool
    ) -> [ShareStateEffect] {
        if maintenanceQueue.isEmpty {
            let cold = coldKeys(at: time)
            maintenanceQueue = entries.keys.filter { cold.contains($0) || !exists($0.partition) }
            maintenanceQueue.sort(by: >)
        }
        let next = Array(maintenanceQueue.suffix(Self.maintenanceBatchMax))
        maintenanceQueue.removeLast(next.count)
        if !maintenanceQueue.isEmpty {
            deadlines.add(.extraMaintenance, at: now + Self.maintenanceBackoff)
        }
        return next.reversed().compactMap { key in
            guard let state = entries[key]?.state else { return nil }
            let after = exists(key.partition) ? state.snapshot(at: time) : nil
            return .write([snapshotOrTombstone(key, after)], response: nil)
        }
    }

    /// Returns the share partitions whose latest snapshot is older than `snapshotInterval`. Returns none if new
    /// snapshots would add more records than pruning could remove.
    private func coldKeys(at time: Timestamp) -> Set<ShareStateKey> {
        let cold = entries.filter {
            time - $0.value.state.snapshotAt >= settings.snapshotInterval
        }
        let redundantCount = (end - firstNeeded) - Int64(entries.count)
        return redundantCount >= cold.count ? Set(cold.keys) : []
    }

    /// Returns a change that supersedes all earlier records for the key: a snapshot, or a tombstone if `after` is nil.
    func snapshotOrTombstone(_ key: ShareStateKey, _ after: StoredShareState?) -> ShareStateChange {
        ShareStateChange(
            key: key, content: after.map { .snapshot($0.stored) } ?? .tombstone, after: after)
    }
}
