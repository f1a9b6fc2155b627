import Bytes
import Model
import Raft

/// A minimal driver that runs one Raft state machine on an in-memory disk.
struct TestRaftNode {
    let id: BrokerID
    var configuration: Raft.Configuration
    var disk = TestRaftDisk()
    /// The node's Raft state machine, or nil while the node is down.
    var raft: Raft?
    /// The effects that the Raft state machine has emitted and the node has not performed yet.
    var pending: [Raft.Effect] = []
    /// The fsyncs in progress.
    var syncs: [SyncMark] = []
    /// The bytes received so far of a snapshot download.
    var download: [UInt8] = []
    /// The last high watermark reported since the node started.
    var highWatermark = 0
    /// The bootstrap voters written by formatting, or nil with static voters.
    var formatted: VoterSet?

    /// Builds the `RaftLogState` for startup from the disk.
    func makeLogState() -> RaftLogState {
        var log = RaftLogState(configuredVoters: configuration.staticVoters)
        if let formatted {
            log.reset(
                at: .init(id: OffsetAndEpoch(offset: .zero, epoch: .zero), bytes: 1),
                membership: SnapshotMembership(voters: formatted, kraftVersion: 1))
        }
        if let id = disk.oldestSnapshot, disk.start > 0 {
            log.reset(
                at: .init(id: id, bytes: Int64(disk.snapshots[id]?.count ?? 0)),
                membership: Self.membership(disk.entries.prefix(disk.start)))
        }
        if disk.entries.count > disk.start {
            log.append(run(from: disk.start, to: disk.entries.count))
            log.synced(log.syncMark)
        }
        for id in disk.snapshots.keys.sorted() {
            log.addSnapshot(.init(id: id, bytes: Int64(disk.snapshots[id]?.count ?? 0)))
        }
        return log
    }

    func run(from base: Int, to end: Int) -> AppendedBatches {
        var epochs: [OffsetAndEpoch] = []
        var voters: [VoterHistory.Entry<VoterSet>] = []
        var versions: [VoterHistory.Entry<Int16>] = []
        for at in base..<end {
            let entry = disk.entries[at]
            let offset = Offset(Int64(at))
            if epochs.last?.epoch.rawValue != entry.term {
                epochs.append(OffsetAndEpoch(offset: offset, epoch: LeaderEpoch(entry.term)))
            }
            switch entry.kind {
            case .voters:
                voters.append(.init(offset: offset, value: TestLogEntry.voters(entry.value)))
            case .kraftVersion: versions.append(.init(offset: offset, value: 1))
            case .data, .leaderChange: break
            }
        }
        return AppendedBatches(
            base: Offset(Int64(base)), end: Offset(Int64(end)), epochs: epochs, voterSets: voters,
            kraftVersions: versions)
    }

    /// Returns the voter set and kraft.version that a snapshot of these entries would contain.
    static func membership(_ entries: some Sequence<TestLogEntry>) -> SnapshotMembership {
        let set = entries.reversed().first { $0.kind == .voters }
        let level = entries.reversed().first { $0.kind == .kraftVersion }
        return SnapshotMembership(
            voters: set.map { TestLogEntry.voters($0.value) },
            kraftVersion: level.map { Int16($0.value) })
    }

    mutating func start(now: Instant, seed: UInt64) {
        syncs = []
        download = []
        highWatermark = 0
        disk.durable = disk.entries.count
        var effects: [Raft.Effect] = []
        var fresh = Raft(
            configuration: configuration, stored: disk.election, log: makeLogState(),
            hasLostLogData: disk.hasLostLogData, isNewVoter: disk.isNewVoter, now: now, seed: seed)
        fresh.start(now: now, &effects)
        raft = fresh
        pending = effects
    }

    /// Crashes the node. Of the entries that were not fsynced, only the first `unsynced` survive.
    mutating func crash(keeping unsynced: Int) {
        raft = nil
        pending = []
        syncs = []
        let kept = min(disk.entries.count, disk.durable + unsynced)
        disk.entries.removeSubrange(kept...)
    }

    /// Simulates corruption on a stopped node by deleting its durable entries from `start` on.
    mutating func corrupt(from start: Int) {
        disk.entries.removeSubrange(start...)
        disk.durable = start
        disk.hasLostLogData = true
    }

    mutating func apply(_ event: (inout Raft, inout [Raft.Effect]) -> Void) {
        guard var raft else { return }
        self.raft = nil
        event(&raft, &pending)
        self.raft = raft
    }

    mutating func append(_ entries: [TestLogEntry], now: Instant) {
        let base = disk.entries.count
        disk.entries += entries
        let run = run(from: base, to: disk.entries.count)
        apply { $0.appended(run, now: now, &$1) }
        requestSync()
    }

    mutating func requestSync() {
        guard let raft else { return }
        syncs.append(raft.log.syncMark)
    }

    mutating func finishSync(now: Instant) {
        guard !syncs.isEmpty, let raft else { return }
        let mark = syncs.removeFirst()
        if mark.generation == raft.log.generation {
            disk.durable = max(disk.durable, Int(mark.end.rawValue))
        }
        apply { $0.synced(mark, now: now, &$1) }
    }
}
