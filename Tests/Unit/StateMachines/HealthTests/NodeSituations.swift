import Model

@testable import Health

/// The situations in which a node is stalled, or cannot connect to another node.
extension Situation {
    static let links: [Situation] = [
        Situation("two followers cannot reach each other", "warning quorum-majority") {
            $0.cut(from: 2, to: 3, at: .controller)
            $0.cut(from: 3, to: 2, at: .controller)
        },
        Situation("one of five voters cannot reach two followers", "warning quorum-majority") {
            $0.setVoters(lastFetches: Array(repeating: 100_000, count: 5))
            $0.cut(from: 2, to: 3, at: .controller)
            $0.cut(from: 2, to: 4, at: .controller)
        },
        Situation("two pairs of five voters are separated", "warning quorum-majority") {
            $0.setVoters(lastFetches: Array(repeating: 100_000, count: 5))
            $0.cut(from: 2, to: 3, at: .controller)
            $0.cut(from: 4, to: 5, at: .controller)
        },
        Situation(
            "the probes of a killed node fail",
            "warning fenced-broker, warning quorum-majority, warning under-replicated"
        ) {
            $0.kill(3)
            for listener in UnreachablePeer.Listener.allCases {
                $0.cut(from: 2, to: 3, at: listener)
            }
        },
        Situation("the probes of a node have failed before its restart", "") {
            $0[node: 3].uptime = .seconds(1)
            for listener in UnreachablePeer.Listener.allCases {
                $0.cut(from: 2, to: 3, at: listener)
            }
        },
        Situation("a broker cannot reach another broker", "warning peer-unreachable") {
            $0.cut(from: 1, to: 2, at: .broker)
        },
        Situation("all link probes succeed", "") { $0.probeLinks() },
        Situation("a link probe to a node that has just started fails", "warning peer-unreachable")
        {
            $0[node: 2].uptime = .seconds(1)
            $0.setProbe(from: 1, to: 2, at: .broker)
        },
        Situation("a link probe between two voters fails", "warning quorum-majority") {
            $0.setProbe(from: 2, to: 3, at: .controller)
        },
        Situation("a broker cannot reach a standby controller", "warning peer-unreachable") {
            $0.useDedicatedController()
            $0.setProbe(from: 3, to: 4, at: .controller)
        },
        Situation("a link probe has timed out", "warning broker-unknown") {
            $0.setProbe(from: 2, to: 3, at: .controller, .init(failure: "the request timed out"))
        },
        Situation("a node has not started its link probes", "warning broker-unknown") {
            $0[node: 2].linkProbes = []
        },
        Situation(
            "two of three voters run but cannot log in to each other", "error quorum-majority"
        ) {
            $0.setProbe(from: 2, to: 3, at: .controller)
            $0.quorum = .noLeader
            $0.brokers.removeFirst()
            $0.topics = []
            $0.nodes[BrokerID(1)] = .failed(reason: "Connection refused")
        },
        Situation("the network separates all running voters", "error quorum-majority") {
            $0.quorum = .noLeader
            for (source, target): (Int32, Int32) in [(1, 2), (2, 3), (3, 1)] {
                $0.cut(from: source, to: target, at: .controller)
            }
        },
        Situation("the probes of the voters that are down fail", "error quorum-majority") {
            $0.quorum = .noLeader
            for target: Int32 in [4, 5] { $0.cut(from: 1, to: target, at: .controller) }
        },
    ]

    static let stalls: [Situation] = [
        Situation(
            "a dedicated controller is stalled",
            "warning controller-not-ready, warning quorum-majority"
        ) {
            $0.addController(4)
            $0.setVoters([1, 2].map { .replica($0, fetched: 100_000) } + [.replica(4, fetched: 0)])
            $0[node: 4].stall = "the disk is stalled"
        },
        Situation("the quorum leader is stalled", "error broker-not-ready, warning quorum-majority")
        {
            $0[node: 1].stall = "the disk is stalled"
            $0.brokers[0].problem = "the disk is stalled"
        },
        Situation(
            "a stalled controller has stopped the quorum",
            "error quorum-majority, warning controller-not-ready"
        ) {
            $0.addController(4)
            $0.quorum = .noLeader
            $0[node: 4].stall = "the disk is stalled"
        },
        Situation(
            "a broker without the controller role is stalled while the quorum is lost",
            "error quorum-majority, error broker-not-ready"
        ) {
            $0.quorum = .noLeader
            $0[node: 1].stall = "the disk is stalled"
            $0.brokers[0].problem = "the disk is stalled"
        },
        Situation(
            "a stalled broker cannot read its own metadata",
            "error broker-not-ready, warning quorum-majority"
        ) {
            ($0.brokers, $0.topics, $0.observingNode) = ([], [], BrokerID(1))
            $0[node: 1].stall = "the disk is stalled"
        },
    ]
}

extension ClusterHealthData {
    fileprivate mutating func cut(
        from source: Int32, to target: Int32, at listener: UnreachablePeer.Listener
    ) {
        self[node: source].unreachablePeers.append(
            UnreachablePeer(
                id: BrokerID(target), listener: listener, address: "h", cause: "refused"))
    }
}
