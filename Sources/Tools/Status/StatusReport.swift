internal import Client
internal import Model

/// The content of `martlet status`, derived from a probe's snapshot. This type performs no I/O.
struct StatusReport: Sendable {
    /// The overall state of the cluster. Consumer lag does not affect it.
    enum Health: String, Sendable {
        case healthy
        /// Every partition is available, but a node or a replica is missing.
        case degraded
        /// The quorum, a partition or an unfenced broker is unavailable.
        case unavailable

        var exitCode: Int32 {
            switch self {
            case .healthy: ExitCode.success
            case .degraded: 2
            case .unavailable: 3
            }
        }
    }

    /// A broker, a controller, or a node with both roles.
    struct Node: Sendable {
        let id: BrokerID
        let address: String?
        let state: String
        /// `leader`, `follower` or `absent` for a voter; nil for other nodes, or if the quorum is unknown.
        let quorumRole: String?
        let leaders: Int
        let replicas: Int
    }

    /// A partition that is unavailable or not fully replicated.
    struct Partition: Sendable {
        /// The states, most severe first.
        enum State: String, CaseIterable, Sendable {
            case offline
            /// The metadata lists a leader, but that broker does not respond.
            case unavailable
            case underMinISR = "under-min-isr"
            case underReplicated = "under-replicated"
        }

        let topic: Identifier
        let description: PartitionDescription
        let state: State
    }

    let facts: ClusterFacts
    let groups: GroupLags
    let health: Health
    let nodes: [Node]
    /// Sorted by descending severity.
    let partitions: [Partition]
    /// The causes of the cluster's state, with their remedies.
    let problems: [Finding]

    init(facts: ClusterFacts, groups: GroupLags) {
        self.facts = facts
        self.groups = groups
        nodes = Self.nodes(facts)
        partitions = Self.partitions(facts)
        let assessment = HealthAssessment(.facts(facts))
        let unknown = Diagnosis.unknownTopics(facts)
        problems = assessment.all + unknown
        let hasAbsentVoter = nodes.contains { $0.quorumRole == "absent" }
        if !(assessment.suspected + assessment.unavailable + unknown).isEmpty {
            health = .unavailable
        } else {
            health =
                problems.isEmpty && partitions.isEmpty && !hasAbsentVoter ? .healthy : .degraded
        }
    }

    /// The quorum, if it has a leader and the client may describe it.
    var quorum: QuorumDescription? { facts.activeQuorum }

    /// The groups that lag, or whose lag is not completely known.
    var laggingGroups: [GroupLags.Group] {
        groups.groups.filter { $0.lag > 0 || $0.unknownPartitions > 0 }
    }

    private static func nodes(_ facts: ClusterFacts) -> [Node] {
        var leaders: [BrokerID: Int] = [:]
        var replicas: [BrokerID: Int] = [:]
        for (_, partition) in facts.partitions {
            leaders[partition.leader, default: 0] += 1
            for id in partition.replicas { replicas[id, default: 0] += 1 }
        }
        let quorum = facts.activeQuorum
        let voters = quorum?.voters.map(\.id) ?? []
        let absent = facts.inactiveVoters
        // Before version 4.0, Kafka lists a fenced broker only as a replica.
        let ids = Set(facts.cluster.nodes.map(\.id) + voters).union(replicas.keys)
        return ids.sorted().map { id in
            let broker = facts.cluster.nodes.first { $0.id == id }
            let endpoint = quorum?.endpoints[id]?.first.map { "\($0.host):\($0.port)" }
            let role =
                id == quorum?.leaderID ? "leader" : absent.contains(id) ? "absent" : "follower"
            let isUp = voters.contains(id) && !absent.contains(id)
            return Node(
                id: id, address: broker?.address.description ?? endpoint,
                state: broker.map { state(of: $0, facts) } ?? (isUp ? "up" : "down"),
                quorumRole: voters.contains(id) ? role : nil, leaders: leaders[id] ?? 0,
                replicas: replicas[id] ?? 0)
        }
    }

    private static func state(of broker: NodeDescription, _ facts: ClusterFacts) -> String {
        if broker.isFenced { return "fenced" }
        if facts.isolated.contains(broker.id) { return "isolated" }
        switch facts.reach[broker.id] ?? .notAsked {
        case .answers: return "up"
        case .notAsked: return "unchecked"
        case .down: return "down"
        case .hangs: return "unresponsive"
        case .silent, .otherCluster, .otherNode: return "unreachable"
        }
    }

    private static func partitions(_ facts: ClusterFacts) -> [Partition] {
        let found = facts.partitions.compactMap { topic, partition -> Partition? in
            let inSync = partition.inSyncReplicas.count
            let state: Partition.State
            if partition.leader == .none {
                state = .offline
            } else if facts.isUnresponsive(partition.leader) {
                state = .unavailable
            } else if inSync < partition.replicas.count {
                state = inSync < topic.minInSync ?? 1 ? .underMinISR : .underReplicated
            } else {
                return nil
            }
            return Partition(topic: topic.description.name, description: partition, state: state)
        }
        return Partition.State.allCases.flatMap { state in found.filter { $0.state == state } }
    }
}

extension ClusterFacts {
    /// The quorum, if it has a leader and the client may describe it.
    var activeQuorum: QuorumDescription? {
        guard !isQuorumLost, case .success(let quorum) = quorum else { return nil }
        return quorum
    }

    /// The followers that have not fetched recently or whose broker is down. The last fetch of a node that was
    /// just killed is still recent.
    var inactiveVoters: [BrokerID] {
        guard let active = activeQuorum else { return [] }
        let absent = active.absentVoters
        return active.voters.map(\.id).filter { id in
            if case .down? = reach[id], id != active.leaderID { return true }
            return absent.contains(id)
        }
    }

    /// Returns true if the broker is down or does not respond to requests.
    func isUnresponsive(_ broker: BrokerID) -> Bool {
        switch reach[broker] ?? .notAsked {
        case .down, .hangs: true
        case .answers, .notAsked, .silent, .otherCluster, .otherNode: false
        }
    }
}
