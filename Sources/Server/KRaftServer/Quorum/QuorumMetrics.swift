internal import Model
internal import Raft
internal import ServerCore
internal import Telemetry

/// The metrics of the controller quorum. The quorum loop updates these metrics.
final class QuorumMetrics {
    /// The maximum number of uncommitted appends whose commit latency is measured.
    private static let timedAppendsMax = 1_024

    let traffic: PeerTraffic
    private let registry: Metrics
    private let vote: Gauge
    private let appendedRecords: Counter
    private let fetchedRecords: Counter
    /// The end offset and time of the leader's uncommitted appends, oldest first.
    private var timedAppends: [(end: Offset, time: Instant)] = []
    private let leader: Gauge
    private let term: Gauge
    private let highWatermark: Gauge
    private let logEnd: Gauge
    private let logEndEpoch: Gauge
    private let voters: Gauge
    private let voterChange: Gauge
    private let elections: Counter
    private let commitLatency: Histogram
    private var state: (name: String, gauge: Gauge)?

    init(_ node: Node) {
        registry = node.metrics
        traffic = PeerTraffic(ofQuorumAt: node)
        vote = registry.gauge(MetricCatalog.raftVote)
        appendedRecords = registry.counter(MetricCatalog.raftAppendedRecords)
        fetchedRecords = registry.counter(MetricCatalog.raftFetchedRecords)
        leader = registry.gauge(MetricCatalog.raftLeader)
        term = registry.gauge(MetricCatalog.raftEpoch)
        highWatermark = registry.gauge(MetricCatalog.raftHighWatermark)
        logEnd = registry.gauge(MetricCatalog.raftLogEndOffset)
        logEndEpoch = registry.gauge(MetricCatalog.raftLogEndEpoch)
        voters = registry.gauge(MetricCatalog.raftVoters)
        voterChange = registry.gauge(MetricCatalog.raftVoterChange)
        elections = registry.counter(MetricCatalog.raftElections)
        commitLatency = registry.histogram(MetricCatalog.raftCommitLatency)
    }

    private static let prospective = "\(RoleName.prospective)"

    /// Updates the gauges. The driver calls this after every event, so it must be cheap.
    func update(_ raft: Raft, at now: Instant) {
        // A prospective candidate still remembers the leader that it lost contact with. Report no leader instead.
        let hasLeaderContact = state?.name != Self.prospective
        leader.set(Int64(hasLeaderContact ? raft.leadership.leader?.rawValue ?? -1 : -1))
        term.set(Int64(raft.term.rawValue))
        highWatermark.set(raft.highWatermark?.rawValue ?? -1)
        logEnd.set(raft.log.end.rawValue)
        logEndEpoch.set(Int64(raft.log.lastEpoch.rawValue))
        voters.set(Int64(raft.voters.voters.count))
        let isCommitted = raft.log.voters.latestOffset < raft.highWatermark ?? .zero
        voterChange.set(isCommitted ? 0 : 1)
        // A leader has voted for itself, although its election state no longer records the vote.
        let voted = raft.isLeader ? raft.key : raft.electionState.voted
        vote.set(Int64(voted?.id.rawValue ?? -1))
        guard raft.isLeader else { return timedAppends.removeAll() }
        let committed = timedAppends.prefix { $0.end <= raft.highWatermark ?? .zero }.count
        for append in timedAppends.prefix(committed) {
            commitLatency.record(now - append.time, at: now)
        }
        timedAppends.removeFirst(committed)
    }

    func roleChanged(to name: String) {
        if name == "candidate" { elections.add() }
        if let state { registry.remove(MetricCatalog.raftState, state.name) }
        let gauge = registry.gauge(MetricCatalog.raftState, name)
        gauge.set(1)
        state = (name, gauge)
    }

    /// Counts the records that this node appended as the leader, and starts to measure their commit latency.
    func appended(_ offsets: Range<Offset>, at now: Instant) {
        appendedRecords.add(offsets.upperBound.rawValue - offsets.lowerBound.rawValue)
        if timedAppends.count < Self.timedAppendsMax {
            timedAppends.append((offsets.upperBound, now))
        }
    }

    /// Counts the records that this node fetched from the leader.
    func fetched(_ offsets: Range<Offset>) {
        fetchedRecords.add(offsets.upperBound.rawValue - offsets.lowerBound.rawValue)
    }
}
