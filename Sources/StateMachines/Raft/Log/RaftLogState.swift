public import Model

/// The in-memory description of the metadata log: its start and end offsets, epoch boundaries, snapshots and voter
/// records. The driver owns the log's files and bytes.
///
/// Invariants: `start ≤ durableEnd ≤ end`. Epochs and their start offsets are ascending. A log that starts above 0 has
/// a snapshot at or above its start offset.
public struct RaftLogState: Equatable, Sendable {
    /// A snapshot file in the log's directory.
    public struct Snapshot: Equatable, Sendable {
        /// The snapshot ID: the offset after the snapshot's last record, and that record's epoch.
        public let id: OffsetAndEpoch
        /// The file size in bytes.
        public let bytes: Int64

        public init(id: OffsetAndEpoch, bytes: Int64) {
            self.id = id
            self.bytes = bytes
        }
    }

    /// The log start offset.
    public private(set) var start: Offset
    /// The log end offset, which is the next offset to write.
    public private(set) var end: Offset
    /// The offset below which all records have been fsynced.
    public private(set) var durableEnd: Offset
    /// A counter that increases when the log is truncated or replaced. It prevents an fsync that started before the
    /// truncation from marking later appends as durable.
    public private(set) var generation: UInt64 = 0
    /// The epochs in ascending order, each with its start offset. The first entry may come from a snapshot and describe
    /// the record just below `start`.
    private var epochs: [OffsetAndEpoch] = []
    /// The snapshots in ascending order, excluding the bootstrap snapshot (0-0) written by formatting.
    public private(set) var snapshots: [Snapshot] = []
    public private(set) var voters: VoterHistory

    /// Creates an empty log.
    public init(configuredVoters: VoterSet) {
        start = .zero
        end = .zero
        durableEnd = .zero
        voters = VoterHistory(configured: configuredVoters)
    }

    // MARK: Queries

    /// The epoch of the last record, or 0 if the log has never held a record.
    public var lastEpoch: LeaderEpoch { epochs.last?.epoch ?? .zero }

    /// The epoch of the last record and that epoch's start offset, or nil if the log has never held a record.
    var newestEpoch: OffsetAndEpoch? { epochs.last }

    /// The last epoch and the log end offset. Elections compare this pair to find the more up-to-date log (Raft
    /// §5.4.1).
    public var position: OffsetAndEpoch { OffsetAndEpoch(offset: end, epoch: lastEpoch) }

    /// Whether all appended records have been fsynced.
    public var isDurable: Bool { durableEnd == end }

    /// The log position that an fsync starting now makes durable. Pass it to `synced` when the fsync completes.
    public var syncMark: SyncMark { SyncMark(end: end, generation: generation) }

    /// The newest snapshot.
    public var latestSnapshot: Snapshot? { snapshots.last }

    /// Returns the largest epoch that is not above `epoch`, and that epoch's end offset.
    public func end(of epoch: LeaderEpoch) -> OffsetAndEpoch {
        guard let at = epochs.lastIndex(where: { $0.epoch <= epoch }) else {
            return OffsetAndEpoch(offset: epochs.first?.offset ?? end, epoch: epoch)
        }
        let isLast = at == epochs.count - 1
        return OffsetAndEpoch(
            offset: isLast ? end : epochs[at + 1].offset, epoch: epochs[at].epoch)
    }

    /// Compares this log with that of a follower whose log end offset is `offset` and whose last epoch is `epoch`
    /// (KIP-595).
    public func compare(offset: Offset, epoch: LeaderEpoch) -> Comparison {
        if let latest = snapshots.last, let oldest = snapshots.first {
            let isBehindStart =
                start > .zero
                && (offset < start
                    || (offset == start && start == oldest.id.offset && epoch != oldest.id.epoch)
                    || epoch < oldest.id.epoch)
            if offset == .zero || isBehindStart { return .needsSnapshot(latest.id) }
        }
        let ours = end(of: epoch)
        guard ours.epoch == epoch, ours.offset >= offset else { return .diverges(ours) }
        return .isPrefix
    }

    /// Returns the offset to which a follower truncates, given the diverging epoch `diverging` from the leader's Fetch
    /// response.
    public func truncationPoint(_ diverging: OffsetAndEpoch) -> Offset {
        let ours = end(of: diverging.epoch)
        return min(ours.offset, diverging.offset)
    }

    /// Returns whether fetched batches can be appended: they must start at the log end offset, and their epochs must
    /// neither decrease nor exceed `term`. The driver checks this before writing, because `append` traps on invalid
    /// input.
    public func accepts(_ run: AppendedBatches, in term: Term) -> Bool {
        guard run.base == end, run.end > run.base else { return false }
        var last = lastEpoch
        for entry in run.epochs {
            guard entry.epoch >= last, entry.epoch.rawValue <= term.rawValue else { return false }
            last = entry.epoch
        }
        return true
    }

    // MARK: Mutations

    public mutating func append(_ run: AppendedBatches) {
        precondition(run.base == end, "an append must start at the log end offset")
        precondition(run.end > run.base, "an append must not be empty")
        for entry in run.epochs where entry.epoch != epochs.last?.epoch {
            precondition(entry.epoch >= lastEpoch, "leader epochs must not decrease")
            epochs.append(entry)
        }
        for entry in run.kraftVersions {
            voters.record(kraftVersion: entry.value, at: entry.offset)
        }
        for entry in run.voterSets { voters.record(entry.value, at: entry.offset) }
        end = run.end
    }

    /// Records a completed fsync. An fsync that started before a truncation is ignored.
    public mutating func synced(_ mark: SyncMark) {
        guard mark.generation == generation else { return }
        precondition(mark.end <= end, "the synced offset must not exceed the log end offset")
        durableEnd = max(durableEnd, mark.end)
    }

    public mutating func truncate(to newEnd: Offset) {
        precondition(newEnd >= start, "truncation must not go below the log start offset")
        precondition(newEnd <= end, "truncation must not extend the log")
        while epochs.count > 1, let last = epochs.last, last.offset >= newEnd {
            epochs.removeLast()
        }
        if start == .zero, let first = epochs.first, first.offset >= newEnd { epochs.removeAll() }
        voters.truncate(to: newEnd)
        end = newEnd
        durableEnd = min(durableEnd, newEnd)
        generation += 1
    }

    /// Registers a snapshot that was created from the local log or found in its directory.
    public mutating func addSnapshot(_ snapshot: Snapshot) {
        guard snapshot.id.offset > .zero else { return }
        guard !snapshots.contains(where: { $0.id == snapshot.id }) else { return }
        snapshots.append(snapshot)
        snapshots.sort { $0.id < $1.id }
    }

    /// Resets the log to a snapshot. This happens when a snapshot from the leader is installed, or when startup finds a
    /// snapshot that ends beyond the log.
    public mutating func reset(at snapshot: Snapshot, membership: SnapshotMembership) {
        addSnapshot(snapshot)
        start = snapshot.id.offset
        end = start
        durableEnd = start
        epochs = snapshot.id.offset > .zero ? [snapshot.id] : []
        voters.replace(by: membership, endingAt: snapshot.id.offset)
        generation += 1
    }

    /// Advances the log start offset to `newStart` after older records and snapshots were deleted. `anchor` is the id
    /// of the oldest remaining snapshot.
    public mutating func advanceStart(to newStart: Offset, oldest anchor: OffsetAndEpoch) {
        precondition(newStart <= anchor.offset, "a snapshot must cover the deleted records")
        precondition(newStart >= start, "the log start offset must not decrease")
        start = newStart
        snapshots.removeAll { $0.id < anchor }
        precondition(snapshots.first?.id == anchor, "the oldest snapshot must be registered")
        // Keep the epoch of the last record below the start offset. It is needed to validate fetches at that offset.
        while epochs.count > 1, epochs[1].offset < newStart { epochs.removeFirst() }
        voters.removeEntries(below: newStart)
    }

    func assertInvariants() {
        precondition(start <= durableEnd, "the log start offset must not exceed the durable end")
        precondition(durableEnd <= end, "the durable end must not exceed the log end offset")
        assert(
            zip(epochs, epochs.dropFirst()).allSatisfy {
                $0.epoch < $1.epoch && $0.offset <= $1.offset
            })
    }
}

extension RaftLogState {
    /// The result of comparing a follower's log with the leader's log.
    public enum Comparison: Equatable, Sendable {
        /// The follower's log is a prefix of this log, so the leader can send records.
        case isPrefix
        /// The logs diverge. The associated value is the largest epoch that they may share, with its end offset.
        case diverges(OffsetAndEpoch)
        /// This log no longer contains the follower's fetch offset, so the follower must fetch the snapshot.
        case needsSnapshot(OffsetAndEpoch)
    }
}
