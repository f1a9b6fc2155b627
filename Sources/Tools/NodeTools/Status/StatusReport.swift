internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import ToolKit

/// The content of `martlet status`: the health report, with tables of the nodes, partitions and groups.
/// This type performs no I/O.
struct StatusReport: Sendable {
    /// A broker, a controller, or a node with both roles.
    struct Node: Sendable {
        let id: BrokerID
        let address: String?
        let state: String
        /// The node's role in the metadata quorum: `leader`, `follower`, `behind`, `absent` or `replaced`. Nil if the
        /// node is not a voter, or if the state of the quorum is unknown.
        let quorumRole: String?
        let leaders: Int
        let replicas: Int
        /// True if the broker is drained or being decommissioned. Nil if that is unknown.
        let isDrained: Bool?
    }

    /// A partition that is unavailable or not fully replicated.
    struct Partition: Sendable {
        /// The states of such a partition, most severe first.
        enum State: String, CaseIterable, Sendable {
            case offline
            /// The metadata lists a leader, but that broker does not respond.
            case unavailable
            case underMinISR = "under-min-isr"
            case underReplicated = "under-replicated"
            /// The only replicas outside the ISR are those that a reassignment is copying to running brokers.
            case reassigning
        }

        let topic: Identifier
        let description: PartitionDescription
        let state: State
    }

    let snapshot: ClusterSnapshot
    let groups: GroupLags
    let observed: ClusterHealthData
    let health: HealthReport
    let nodes: [Node]
    /// The unavailable and under-replicated partitions, sorted by descending severity.
    let partitions: [Partition]

    init(snapshot: ClusterSnapshot, groups: GroupLags, drainedBrokers: Set<BrokerID>? = nil) {
        self.snapshot = snapshot
        self.groups = groups
        var observed = snapshot.healthData
        if !groups.failures.isEmpty {
            observed.groupsFailure = groups.failures.joined(separator: "; ")
        }
        self.observed = observed
        health = HealthReport(observed)
        nodes = Self.nodes(snapshot, observed, drained: drainedBrokers)
        partitions = Self.partitions(snapshot, health)
    }

    /// The findings that do not affect the cluster's health.
    var notes: [HealthFinding] { health.findings.filter { $0.severity == .note } }

    /// The groups that lag, or whose lag is not completely known.
    var laggingGroups: [GroupLags.Group] {
        groups.groups.filter { $0.lag > 0 || $0.unknownPartitions > 0 }
    }

    private static func nodes(
        _ snapshot: ClusterSnapshot, _ observed: ClusterHealthData, drained: Set<BrokerID>?
    ) -> [Node] {
        var leaders: [BrokerID: Int] = [:]
        var replicas: [BrokerID: Int] = [:]
        for (_, partition) in snapshot.partitions {
            leaders[partition.leader, default: 0] += 1
            for id in partition.replicas { replicas[id, default: 0] += 1 }
        }
        let quorum = observed.activeQuorum
        let voters = quorum?.voters.map(\.id) ?? []
        let absent = observed.absentVoters
        let lagging = quorum?.laggingVoters.map(\.id) ?? []
        let replaced = quorum?.replacedVoters.map(\.id) ?? []
        // Before version 4.0, Kafka lists a fenced broker only as a replica.
        let ids = Set(snapshot.cluster.nodes.map(\.id) + voters).union(replicas.keys)
        return ids.sorted().map { id in
            let broker = observed.broker(id)
            let endpoint = snapshot.quorum.value?.endpoints[id]?.first.map {
                "\($0.host):\($0.port)"
            }
            let followerRole =
                replaced.contains(id)
                ? "replaced"
                : absent.contains(id) ? "absent" : lagging.contains(id) ? "behind" : "follower"
            let role = id == quorum?.leader ? "leader" : followerRole
            let isUp = voters.contains(id) && !absent.contains(id)
            return Node(
                id: id, address: broker?.address ?? endpoint,
                state: broker.map { state(of: $0, observed) } ?? (isUp ? "up" : "down"),
                quorumRole: voters.contains(id) ? role : nil, leaders: leaders[id] ?? 0,
                replicas: replicas[id] ?? 0, isDrained: drained?.contains(id))
        }
    }

    private static func state(of broker: BrokerHealthData, _ observed: ClusterHealthData)
        -> String
    {
        if broker.isFenced { return "fenced" }
        if broker.isIsolated { return "isolated" }
        switch broker.reachability {
        case .reachable: return observed.reportedProblem(of: broker.id) == nil ? "up" : "not-ready"
        case .notProbed: return "unchecked"
        case .down: return "down"
        case .unresponsive: return "unresponsive"
        case .advertisedAddressUnreachable, .otherCluster, .otherNode: return "unreachable"
        }
    }

    /// Returns the partitions to list in the status: those that a health finding mentions, and those that are being
    /// reassigned.
    private static func partitions(_ snapshot: ClusterSnapshot, _ health: HealthReport)
        -> [Partition]
    {
        // The checks are ordered from least to most severe. If several checks report a partition, the loop below
        // therefore keeps the most severe state.
        let checks: [(HealthCheck, Partition.State)] = [
            (.stalledFollower, .underReplicated), (.underReplicated, .underReplicated),
            (.belowMinISR, .underMinISR), (.leaderUnreachable, .unavailable),
            (.leaderless, .offline),
        ]
        var states: [TopicPartition: Partition.State] = [:]
        for (check, state) in checks {
            for name in health.findings.filter({ $0.isOf(check) }).flatMap(\.partitions) {
                states[name] = state
            }
        }
        let found = snapshot.partitions.compactMap { topic, partition -> Partition? in
            let name = TopicPartition(topic.description.name, partition.partition)
            let isCopying =
                snapshot.addingReplicas[name]?.isSubset(of: partition.inSyncReplicas) == false
            guard let state = states[name] ?? (isCopying ? .reassigning : nil) else { return nil }
            return Partition(topic: name.topic, description: partition, state: state)
        }
        return Partition.State.allCases.flatMap { state in found.filter { $0.state == state } }
    }
}
