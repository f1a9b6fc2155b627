import Model
import TextFormats

@testable import Health

extension ClusterHealthData {
    /// A healthy cluster of three combined nodes with the partition `t-0`, which broker 1 leads.
    static var healthy: ClusterHealthData {
        var cluster = ClusterHealthData(clusterID: "c", now: Timestamp(100_000))
        for number: Int32 in 1...3 { cluster.addBroker(number) }
        cluster.setVoters(lastFetches: [100_000, 99_900, 99_950])
        let all = [1, 2, 3].map { BrokerID($0) }
        var partition = PartitionHealthData(
            name: TopicPartition("t", 0), leader: all[0], replicas: all, inSyncReplicas: all)
        partition.minInSync = 2
        cluster.topics = [TopicHealthData(name: "t", partitions: [partition])]
        return cluster
    }

    var partition: PartitionHealthData {
        get { topics[0].partitions[0] }
        set { topics[0].partitions[0] = newValue }
    }

    /// The health data that a responding node has reported about itself.
    subscript(node number: Int32) -> NodeHealthData {
        get { observedNodes.first { $0.id.rawValue == number } ?? .init(id: .none, now: now) }
        set { nodes[BrokerID(number)] = .observed(newValue) }
    }

    mutating func addBroker(_ number: Int32) {
        var broker = BrokerHealthData(
            id: BrokerID(number), address: "h:\(number)", isFenced: false)
        broker.reachability = .reachable
        brokers.append(broker)
        var node = NodeHealthData(id: broker.id, now: now)
        node.directories = [
            .init(path: "/d", state: .online, bytes: Capacity(total: 100 << 20, free: 50 << 20))
        ]
        self[node: number] = node
    }

    /// Adds the health data of a controller without the broker role.
    mutating func addController(_ number: Int32) {
        addBroker(number)
        brokers.removeLast()
        self[node: number].isBroker = false
        self[node: number].isController = true
    }

    mutating func setISR(_ numbers: Int32...) {
        partition.inSyncReplicas = numbers.map { BrokerID($0) }
    }

    /// Makes the dedicated controller 4 a voter in place of node 3.
    mutating func useDedicatedController() {
        addController(4)
        setVoters([1, 2, 4].map { .replica($0, fetched: 100_000) })
    }

    /// Fences a broker. The quorum is not changed.
    mutating func fence(_ number: Int, _ reachability: Reachability = .down(reason: "refused")) {
        (brokers[number - 1].isFenced, brokers[number - 1].reachability) = (true, reachability)
        if reachability != .reachable { nodes[brokers[number - 1].id] = nil }
        partition.inSyncReplicas.removeAll { $0.rawValue == number }
    }

    /// Fences a broker whose node has also stopped fetching the metadata.
    mutating func kill(_ number: Int) {
        fence(number)
        setVoters(lastFetches: (1...3).map { $0 == number ? 50_000 : 100_000 })
    }

    /// Sets voters with consecutive IDs from 1. Voter 1 is the leader. Voters above 3 are dedicated controllers.
    mutating func setVoters(lastFetches: [Int64], observers: [QuorumHealthData.Replica] = []) {
        for index in lastFetches.indices.dropFirst(3) { addController(Int32(index + 1)) }
        setVoters(lastFetches.enumerated().map { .replica(Int32($0 + 1), fetched: $1) }, observers)
    }

    mutating func setVoters(
        _ voters: [QuorumHealthData.Replica], _ observers: [QuorumHealthData.Replica] = []
    ) {
        quorum = .described(
            QuorumHealthData(
                leader: BrokerID(1), epoch: Term(3), highWatermark: Offset(5), voters: voters,
                observers: observers))
    }

    /// Gives every node a successful link probe to every other broker and voter.
    mutating func probeLinks() {
        let voters = quorum.described?.voters.map(\.id) ?? []
        for node in observedNodes {
            let targets =
                (node.isBroker ? brokers : []).map {
                    LinkProbe.Target(id: $0.id, listener: .broker, address: "h")
                } + voters.map { LinkProbe.Target(id: $0, listener: .controller, address: "h") }
            self[node: node.id.rawValue].linkProbes = targets.filter { $0.id != node.id }.map {
                LinkProbe(target: $0, outcome: .connected)
            }
        }
    }

    /// Replaces the outcome of one link probe. The other link probes succeed unless an earlier call has changed them.
    mutating func setProbe(
        from source: Int32, to target: Int32, at listener: UnreachablePeer.Listener,
        _ outcome: LinkProbe.Outcome = .failed(cause: "authentication failed")
    ) {
        if self[node: source].linkProbes == nil { probeLinks() }
        let probes = self[node: source].linkProbes?.map { probe in
            probe.target.id.rawValue == target && probe.target.listener == listener
                ? LinkProbe(target: probe.target, outcome: outcome) : probe
        }
        self[node: source].linkProbes = probes
    }

    mutating func setFree(bytes: Int64, lasting timeLeft: Duration? = nil) {
        self[node: 1].directories[0].bytes = Capacity(
            total: 100 << 20, free: bytes, timeLeft: timeLeft)
    }

    mutating func setAside(_ lines: String, on number: Int32 = 1) {
        self[node: number].setAside = SetAsideSummary.all(in: lines)
    }

    /// Makes `t-0` a tiered partition whose status also has these members.
    mutating func setTiered(_ members: JSONValue) {
        let status: JSONValue = ["topic": "t", "partition": 0]
        self[node: 1].tieredPartitions = [TieredPartitionStatus(status.merging(members))].compactMap
        { $0 }
    }

    mutating func failRemote(_ operation: String, cause: String = "unavailable", ageMs: Int = 0) {
        let error: JSONValue = ["operation": operation, "cause": cause, "ageMs": ageMs]
        setTiered(["isMetadataLoaded": true, "errors": [error]])
    }
}

extension QuorumHealthData.Replica {
    static func replica(
        _ number: Int32, fetched: Int64, directory: UInt64 = 700, logEnd: Int64 = 5,
        caughtUp: Int64? = nil
    ) -> Self {
        Self(
            id: BrokerID(number), directoryID: DirectoryID(UUID(high: 0, low: directory)),
            logEnd: Offset(logEnd), lastFetch: Timestamp(fetched),
            lastCaughtUp: Timestamp(caughtUp ?? fetched))
    }
}

/// A change of the healthy cluster, with the findings that it must cause.
struct Situation: Sendable {
    let name: String
    /// The findings in their order, each as its severity and its check, separated by commas.
    let expected: String
    let cluster: ClusterHealthData

    init(_ name: String, _ expected: String, _ change: (inout ClusterHealthData) -> Void) {
        var cluster = ClusterHealthData.healthy
        change(&cluster)
        (self.name, self.expected, self.cluster) = (name, expected, cluster)
    }

    var report: HealthReport { HealthReport(cluster) }
}
