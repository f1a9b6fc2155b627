internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import ToolKit

/// The content of `martlet status`, derived from a probe's snapshot. This type performs no I/O.
struct StatusReport: Sendable {
    /// The overall state of the cluster. Consumer lag does not affect it.
    enum Health: String, Sendable {
        case healthy
        /// No problem was found, but the quorum or a broker could not be examined.
        case unverified
        /// Every partition is available, but a node or a replica is missing.
        case degraded
        /// The quorum, a partition or an unfenced broker is unavailable.
        case unavailable

        var exitCode: Int32 {
            switch self {
            case .healthy: ExitCode.success
            case .unverified, .degraded: 2
            case .unavailable: 3
            }
        }
    }

    /// A broker, a controller, or a node with both roles.
    struct Node: Sendable {
        let id: BrokerID
        let address: String?
        let state: String
        /// The voter's role: `leader`, `follower`, `behind` or `absent`. Nil for a non-voter or an unknown quorum.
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
    let health: Health
    let nodes: [Node]
    /// The unavailable and under-replicated partitions, sorted by descending severity.
    let partitions: [Partition]
    /// The health findings that explain an unhealthy cluster state, with their remedies.
    let problems: [HealthFinding]
    /// The findings that do not affect the cluster's health.
    let notes: [HealthFinding]

    init(snapshot: ClusterSnapshot, groups: GroupLags, drainedBrokers: Set<BrokerID>? = nil) {
        self.snapshot = snapshot
        self.groups = groups
        nodes = Self.nodes(snapshot, drained: drainedBrokers)
        partitions = Self.partitions(snapshot)
        let assessment = HealthAssessment(.snapshot(snapshot))
        let unknown = ClusterChecks.checkTopicListingFailure(snapshot)
        let setAside = ClusterChecks.setAsideFindings(snapshot.setAsideRecords)
        problems =
            assessment.all + unknown + ClusterChecks.checkLaggingVoters(snapshot)
            + setAside.filter { $0.severity > .note }
        notes = setAside.filter { $0.severity == .note }
        let hasAbsentVoter = nodes.contains { $0.quorumRole == "absent" }
        if !(assessment.suspected + assessment.unavailable + unknown).isEmpty {
            health = .unavailable
        } else {
            let isReplicated = partitions.allSatisfy { $0.state == .reassigning }
            let isVerified =
                snapshot.activeQuorum != nil && !nodes.contains { $0.state == "unchecked" }
                && !setAside.contains { $0.check == "set-aside-unknown" }
            let isDegraded = !problems.isEmpty || !isReplicated || hasAbsentVoter
            health = isDegraded ? .degraded : isVerified ? .healthy : .unverified
        }
    }

    /// The metadata quorum, or nil if it has no leader or the client is not authorized to describe it.
    var quorum: QuorumDescription? { snapshot.activeQuorum }

    /// The groups that lag, or whose lag is not completely known.
    var laggingGroups: [GroupLags.Group] {
        groups.groups.filter { $0.lag > 0 || $0.unknownPartitions > 0 }
    }

    private static func nodes(_ snapshot: ClusterSnapshot, drained: Set<BrokerID>?) -> [Node] {
        var leaders: [BrokerID: Int] = [:]
        var replicas: [BrokerID: Int] = [:]
        for (_, partition) in snapshot.partitions {
            leaders[partition.leader, default: 0] += 1
            for id in partition.replicas { replicas[id, default: 0] += 1 }
        }
        let quorum = snapshot.activeQuorum
        let voters = quorum?.voters.map(\.id) ?? []
        let absent = snapshot.inactiveVoters
        let lagging = quorum?.laggingVoters.map(\.id) ?? []
        // Before version 4.0, Kafka lists a fenced broker only as a replica.
        let ids = Set(snapshot.cluster.nodes.map(\.id) + voters).union(replicas.keys)
        return ids.sorted().map { id in
            let broker = snapshot.cluster.nodes.first { $0.id == id }
            let endpoint = quorum?.endpoints[id]?.first.map { "\($0.host):\($0.port)" }
            let followerRole =
                absent.contains(id) ? "absent" : lagging.contains(id) ? "behind" : "follower"
            let role = id == quorum?.leaderID ? "leader" : followerRole
            let isUp = voters.contains(id) && !absent.contains(id)
            return Node(
                id: id, address: broker?.address.description ?? endpoint,
                state: broker.map { state(of: $0, snapshot) } ?? (isUp ? "up" : "down"),
                quorumRole: voters.contains(id) ? role : nil, leaders: leaders[id] ?? 0,
                replicas: replicas[id] ?? 0, isDrained: drained?.contains(id))
        }
    }

    private static func state(of broker: NodeDescription, _ snapshot: ClusterSnapshot) -> String {
        if broker.isFenced { return "fenced" }
        if snapshot.isolatedBrokers.contains(broker.id) { return "isolated" }
        switch snapshot.reachability[broker.id] ?? .notProbed {
        case .reachable: return snapshot.reportedProblem(of: broker.id) == nil ? "up" : "not-ready"
        case .notProbed: return "unchecked"
        case .down: return "down"
        case .unresponsive: return "unresponsive"
        case .advertisedAddressUnreachable, .otherCluster, .otherNode: return "unreachable"
        }
    }

    private static func partitions(_ snapshot: ClusterSnapshot) -> [Partition] {
        let found = snapshot.partitions.compactMap { topic, partition -> Partition? in
            // Without an active controller, a broker that does not respond stays in the ISR.
            let responding = partition.inSyncReplicas.filter { !snapshot.isUnresponsive($0) }
            let inSync = responding.count
            let state: Partition.State
            if partition.leader == .none {
                state = .offline
            } else if snapshot.isUnresponsive(partition.leader) {
                state = .unavailable
            } else if inSync < partition.replicas.count {
                let name = TopicPartition(topic.description.name, partition.partition)
                let copying = (snapshot.addingReplicas[name] ?? []).filter {
                    snapshot.reachability[$0] == .reachable
                }
                let isCopying = copying.union(responding).isSuperset(
                    of: partition.replicas)
                state =
                    inSync < topic.minInSync ?? 1
                    ? .underMinISR : isCopying ? .reassigning : .underReplicated
            } else {
                return nil
            }
            return Partition(topic: topic.description.name, description: partition, state: state)
        }
        return Partition.State.allCases.flatMap { state in found.filter { $0.state == state } }
    }
}

extension ClusterSnapshot {
    /// The metadata quorum, or nil if it has no leader or the client is not authorized to describe it.
    var activeQuorum: QuorumDescription? {
        guard !isQuorumLost, case .success(let quorum) = quorum else { return nil }
        return quorum
    }

    /// The quorum followers that have not fetched recently or whose broker is down. The second condition detects a node
    /// that was just killed, whose last fetch is still recent.
    var inactiveVoters: [BrokerID] {
        guard let active = activeQuorum else { return [] }
        let absent = active.absentVoters
        return active.voters.map(\.id).filter { id in
            if case .down? = reachability[id], id != active.leaderID { return true }
            return absent.contains(id)
        }
    }

    /// Returns true if the broker is down or does not respond to requests.
    func isUnresponsive(_ broker: BrokerID) -> Bool {
        switch reachability[broker] ?? .notProbed {
        case .down, .unresponsive: true
        case .reachable, .notProbed, .advertisedAddressUnreachable, .otherCluster, .otherNode: false
        }
    }
}
