internal import Model
internal import Raft
internal import Telemetry

/// The quorum's gauges, written by the metadata loop.
final class QuorumMetrics {
    private let registry: Metrics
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

    init(_ registry: Metrics) {
        self.registry = registry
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
    func update(_ raft: Raft) {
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
    }

    func roleChanged(to name: String) {
        if name == "candidate" { elections.add() }
        if let state { registry.remove(MetricCatalog.raftState, state.name) }
        let gauge = registry.gauge(MetricCatalog.raftState, name)
        gauge.set(1)
        state = (name, gauge)
    }

    func committed(_ took: Duration, at now: Instant) { commitLatency.record(took, at: now) }
}
