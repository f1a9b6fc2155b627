internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The simulation for one seed in which a majority of the voters loses its disks and is formatted again.
///
/// The quorum leader keeps its disk, so one copy of every committed record survives. That node keeps running, or starts
/// at a random time. The wiped voters restart at random, possibly with only a part of the log. They must not form a new
/// cluster, and the cluster must recover with all acknowledged records.
public final class WipedVotersScenario {
    public let cluster: SimulatedCluster
    private let workload: Workload

    public init(seed: UInt64, recordsTimeline: Bool) {
        cluster = SimulatedCluster(seed: seed, .combined(3))
        workload = Workload(on: cluster)
        cluster.beginRun(recordsTimeline: recordsTimeline)
    }

    deinit { cluster.end() }

    var summary: String {
        "\(cluster.verdict), wiped voters, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, trace \(String(cluster.time.trace.hash, radix: 16))"
    }

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        var wiped: [SimulatedNode] = []
        cluster.runScenario(
            workload, faultTime: .seconds(8), faultIntervals: 1...1_500,
            begin: { wiped = wipeFollowers() },
            injectFault: {
                let node = cluster[cluster.randomInt(1...cluster.nodes.count)]
                // Only the wiped voters are killed, because only their restarts are under test.
                if wiped.contains(where: { $0 === node }) { node.kill() }
                node.start()
            }, recover: { cluster.recoverAndCheck(workload) })
    }

    /// Produces records, and then wipes and starts all voters except the leader. Returns the wiped voters.
    private func wipeFollowers() -> [SimulatedNode] {
        workload.start(1, every: .milliseconds(20))
        cluster.time.advance(.milliseconds(cluster.randomInt(200...2_000)))
        guard let leader = cluster.controller else { return [] }
        let followers = cluster.nodes.filter { $0 !== leader }
        if cluster.randomInt(0...2) > 0 { leader.kill() }
        for node in followers { node.replaceDisk() }
        cluster.time.advance(.milliseconds(cluster.randomInt(0...3_000)))
        for node in followers { node.start() }
        return followers
    }
}
