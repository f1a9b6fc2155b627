internal import InvariantChecking
internal import Model
internal import Ports
internal import SimulatedIO

/// The simulation that tests the health checks with faults that last longer than `HealthOracle.outageMax`. The faults
/// of the other simulations end before the health checks have to report them.
///
/// Consecutive seeds cycle through the kinds of fault. The seed also chooses the cluster and the affected nodes.
public final class LastingFaultScenario {
    private enum Fault: CaseIterable {
        case fullDisks, descriptorShortage, replacedDisk, uncleanElection, stalledDisks
        case killedNodes, pausedNodes, isolatedNodes, blockedReplication, separatedFollowers
    }

    /// The maximum time from the start of a fault until the fault affects the clients.
    private static let onset = Duration.seconds(8)
    private static let duration = HealthOracle.outageMax + onset

    public let cluster: SimulatedCluster
    private let fault: Fault
    private let workload: Workload
    private var oracle: HealthOracle?

    public init(seed: UInt64, recordsTimeline: Bool = true) {
        let count = UInt64(Fault.allCases.count)
        fault = Fault.allCases[Int(seed % count)]
        // An unclean election needs dedicated controllers, because it occurs while all brokers but one are down.
        // Combined nodes would have no quorum then.
        let isSeparate = fault == .uncleanElection || seed / count % 3 == 2
        var plan: ClusterSpec = isSeparate ? .separate(controllers: 3, brokers: 3) : .combined(3)
        plan.hasDynamicQuorum = true
        cluster = SimulatedCluster(seed: seed, plan)
        workload = Workload(on: cluster, partitionCount: fault == .uncleanElection ? 1 : 3)
        cluster.beginRun(recordsTimeline: recordsTimeline)
    }

    deinit { cluster.end() }

    /// A one-line summary of the simulation run.
    public var summary: String {
        "\(cluster.verdict), \(cluster.plan.description), \(fault), "
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, "
            + "outages confirmed \(oracle?.confirmedCount ?? 0) times, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(10)), workload.createTopic() else {
            return cluster.checker.report(
                .clusterRecovers, "the nodes did not start serving in time")
        }
        workload.startReading()
        workload.start(1, every: .milliseconds(500))
        let oracle = HealthOracle(watching: [workload], on: cluster)
        self.oracle = oracle
        cluster.time.advance(.seconds(3))
        guard oracle.checkRecovery() else { return }
        inject(oracle)
        cluster.time.advance(Self.duration)
        for node in cluster.nodes {
            node.disk.recover()
            node.disk.descriptorSupply = .ample
        }
        cluster.healAllFaults()
        guard oracle.checkRecovery() else { return }
        guard workload.stop() else {
            return cluster.checker.report(.clusterRecovers, "the producer did not finish")
        }
        workload.check()
    }

    /// Returns a random, non-empty subset of `nodes`.
    private func some(of nodes: [SimulatedNode]) -> [SimulatedNode] {
        let first = cluster.randomInt(0...nodes.count - 1)
        return (0..<cluster.randomInt(1...nodes.count)).map { nodes[(first + $0) % nodes.count] }
    }

    private func inject(_ oracle: HealthOracle) {
        let brokers = cluster.nodes.filter(\.role.isBroker)
        cluster.timeline.add("lasting fault: \(fault)")
        switch fault {
        case .fullDisks: for node in some(of: brokers) { node.disk.isFull = true }
        case .descriptorShortage:
            for node in some(of: brokers) { node.disk.descriptorSupply = .exhausted }
        case .stalledDisks:
            for node in some(of: cluster.nodes) { node.disk.stall(for: Self.duration) }
        case .killedNodes: for node in some(of: cluster.nodes) { node.kill() }
        case .pausedNodes: for node in some(of: cluster.nodes) { node.pause() }
        case .isolatedNodes: for node in some(of: cluster.nodes) { cluster.isolate(node) }
        case .blockedReplication:
            for target in some(of: brokers) {
                for source in brokers where source !== target {
                    cluster.cutBrokerPort(of: target, from: source)
                }
            }
        case .separatedFollowers:
            let followers = cluster.nodes.filter {
                $0.role.isController && $0 !== cluster.controller
            }
            for source in some(of: followers) {
                for target in followers where target !== source {
                    cluster.cut(from: source, to: target)
                }
            }
        case .replacedDisk:
            let node = some(of: cluster.nodes.filter(\.role.isController))[0]
            node.replaceDisk()
            node.start()
        case .uncleanElection: loseRecords(among: brokers, oracle)
        }
    }

    /// Elects a replica that has missed acknowledged records, and then starts the other brokers again.
    private func loseRecords(among brokers: [SimulatedNode], _ oracle: HealthOracle) {
        let (partition, stale) = (workload.partitions[0], some(of: brokers)[0])
        stale.kill()
        cluster.time.advance(Self.onset)
        guard workload.stop() else { return }
        // Wait until the brokers have checkpointed the high watermark. A broker reports the loss of committed records
        // only if these records are below its checkpointed high watermark.
        cluster.time.advance(Self.onset)
        for broker in brokers { broker.kill() }
        cluster.time.advance(.seconds(3))
        stale.start()
        cluster.time.advance(.seconds(3))
        cluster.checker.allowUncleanElection(in: partition) { [workload, weak oracle] result in
            workload.history.forget(from: result.keptEnd, of: partition)
            oracle?.recordsLost(in: partition)
        }
        workload.admin.electUncleanLeader(of: partition, through: stale.id)
        _ = cluster.time.advance(atMost: Self.onset) { workload.admin.isIdle }
        cluster.time.advance(.seconds(1))
        cluster.healAllFaults()
    }
}
