internal import Configuration
public import InvariantChecking
internal import Model
public import SimulatedIO
internal import TextFormats

/// A complete cluster on one thread: nodes, disks, network and clients. The seed determines its entire history.
public final class SimulatedCluster {
    static let clusterID = "c2ltdWxhdGVkLWNsdXN0ZQ"
    private static let secondClusterID = "c2Vjb25kLWNsdXN0ZXItMg"

    public let seed: UInt64
    public let time: VirtualTime
    public let network: SimulatedNetwork
    public let timeline: Timeline
    public let checker: InvariantChecker
    public let nodes: [SimulatedNode]
    /// The nodes that `addDuplicate` created. They are not members of the cluster.
    private(set) var duplicates: [SimulatedNode] = []
    /// Returns true if the faults have left a partition without a leader until an operator elects a replica.
    var needsOperator: () -> Bool = { false }
    private var random: PRNG
    private var clientCount = 0

    public let plan: ClusterSpec

    /// Creates a cluster of combined nodes that are formatted but not started.
    ///
    /// - Parameter settings: Lines of `server.properties` for all nodes.
    public convenience init(seed: UInt64, nodeCount: Int = 3, settings: [String] = []) {
        var plan = ClusterSpec.combined(nodeCount)
        plan.settings = settings
        self.init(seed: seed, plan)
    }

    /// Creates a cluster whose nodes are formatted but not started.
    public convenience init(seed: UInt64, _ plan: ClusterSpec) {
        self.init(seed: seed, plan, beside: nil)
    }

    /// Creates a simulated cluster.
    ///
    /// - Parameter neighbor: An existing cluster in the same simulation, or nil. The two clusters share the clock, the
    ///   network and the event log (`timeline`). They must use different node IDs.
    init(seed: UInt64, _ plan: ClusterSpec, beside neighbor: SimulatedCluster?) {
        self.seed = seed
        self.plan = plan
        var random = PRNG(seed: seed)
        let time = neighbor?.time ?? VirtualTime(seed: random.next())
        self.time = time
        let network = neighbor?.network ?? SimulatedNetwork(time: time)
        self.network = network
        let timeline = neighbor?.timeline ?? Timeline(time)
        self.timeline = timeline
        let checker = InvariantChecker(timeline)
        self.checker = checker
        checker.setVoterCount(plan.controllers.count)
        network.observer = checker
        nodes = plan.members.map { member in
            SimulatedNode(
                member, of: plan,
                configuration: Self.configuration(of: member, in: plan, seed: seed),
                threadCounts: ThreadCounts(of: member, in: plan, seed: seed),
                network: network, seed: random.next(), checker: checker, timeline: timeline)
        }
        self.random = random
        let voters =
            plan.hasDynamicQuorum ? nodes.filter(\.role.isController).map(\.asVoter) : []
        let clusterID = neighbor == nil ? Self.clusterID : Self.secondClusterID
        for node in nodes { node.format(clusterID: clusterID, voters: voters) }
        if let neighbor {
            network.observer = ClusterObservers([neighbor, self])
            // Number this cluster's client hosts from 10,000, so that their addresses differ from the addresses of the
            // other cluster's client hosts.
            clientCount = 10_000
        }
    }

    /// The sizes in bytes that the journal can have in a simulation. The seed selects a size from this list, unless the
    /// `ClusterSpec` sets a size.
    ///
    /// The sizes are small, so that the journal's ring buffer wraps around and fills up. The size 0 disables the
    /// journal.
    static let journalSizes = [0, 256 << 10, 2 << 20, 64 << 10, 512 << 10]

    private static func configuration(
        of member: ClusterSpec.Member, in plan: ClusterSpec, seed: UInt64
    ) -> NodeConfiguration {
        let journal = "log.journal.bytes=\(journalSizes[Int(seed % UInt64(journalSizes.count))])"
        let threads = ThreadCounts(of: member, in: plan, seed: seed)
        let cleaner = "log.cleaner.threads=\(threads.cleanerThreadCount)"
        do {
            let properties = try Properties(
                parsing: ([journal, cleaner] + plan.lines(for: member)).joined(separator: "\n"))
            return try NodeConfiguration.parse(
                properties, hostName: member.host)
        } catch {
            preconditionFailure("invalid settings for a simulated node: \(error)")
        }
    }

    /// Releases all resources. The cluster must not be used afterwards.
    public func end() {
        time.end()
        network.end()
        for node in nodes + duplicates { node.end() }
    }

    public func start() { for node in nodes { node.start() } }

    public subscript(id: Int) -> SimulatedNode { nodes[id - Int(nodes[0].id.rawValue)] }

    public var controller: SimulatedNode? { nodes.first { $0.isRunning && $0.isController } }

    /// Advances time until all nodes serve clients. Returns false if that does not happen within `limit`.
    public func waitUntilAllServing(within limit: Duration) -> Bool {
        time.advance(atMost: limit) { nodes.allSatisfy { $0.isServing } }
    }

    /// Creates a second broker with the ID of `original` on another host. The new broker is not started.
    ///
    /// - Parameter isClone: If true, the disk is a snapshot of the original's disk. Otherwise it is newly formatted.
    public func addDuplicate(of original: SimulatedNode, isClone: Bool) -> SimulatedNode {
        let member = ClusterSpec.Member(
            id: original.id, role: .broker, duplicateNumber: duplicates.count + 1)
        let duplicate = SimulatedNode(
            member, of: plan, configuration: Self.configuration(of: member, in: plan, seed: seed),
            threadCounts: ThreadCounts(of: member, in: plan, seed: seed),
            network: network, seed: random.next(), checker: checker, timeline: timeline)
        timeline.add("host \(member.host) is a duplicate of node \(original.id.rawValue)")
        if isClone {
            duplicate.restoreDisk(from: original.disk.snapshot())
        } else {
            duplicate.format(clusterID: Self.clusterID, voters: [])
        }
        duplicate.objectStore = original.objectStore
        duplicates.append(duplicate)
        return duplicate
    }

    // MARK: Links

    /// Cuts the link from one node to another, in that direction only.
    public func cut(from: SimulatedNode, to: SimulatedNode) {
        timeline.add("link \(from.id.rawValue) -> \(to.id.rawValue) is cut")
        network.cut(from: from.host, to: to.host)
    }

    public func heal() {
        timeline.add("all links are restored")
        network.healAll()
    }

    // MARK: Clients

    /// Creates a client host with its own event loop.
    public func makeClient() -> SimulatedClientHost {
        clientCount += 1
        let host = "10.0.1.\(clientCount)"
        network.hostStarted(host)
        return SimulatedClientHost(
            host: host, number: UInt64(clientCount), network: network, seed: random.next(),
            servers: nodes.filter(\.role.isBroker).map { ($0.host, NodeLayout.brokerPort) })
    }

    public func randomInt(_ range: ClosedRange<Int>) -> Int {
        Int.random(in: range, using: &random)
    }
}
