internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// Checks `Invariant.clientsLeaveIsolatedLeaders` on a healthy cluster under load.
///
/// The check cuts the links between one leader and all other nodes, while clients still reach that leader. Each of
/// its partitions must then accept a write and deliver it to the consumer within `limit`.
public struct IsolatedLeaderCheck {
    /// The time within which clients must move to the new leader. It is shorter than their request timeout, so they
    /// succeed only if the isolated broker redirects them.
    public static let limit = Duration.seconds(4)
    /// How long the clients get to connect to the leaders before a leader is isolated.
    private static let warmUp = Duration.milliseconds(500)
    /// How long packets that were sent before the leader was isolated may still arrive.
    private static let drainTime = Duration.milliseconds(50)

    private let cluster: SimulatedCluster
    private let workload: Workload

    /// Creates a check of `workload`, which must have an `acks=all` producer.
    public init(of workload: Workload, on cluster: SimulatedCluster) {
        self.cluster = cluster
        self.workload = workload
    }

    /// Runs the check and restores the links. Does nothing if no majority or no in-sync replica would remain.
    ///
    /// - Parameter checksReads: whether the workload has a consumer that fetches from the leaders.
    public func run(checksReads: Bool) {
        let (checker, history) = (cluster.checker, workload.history)
        cluster.time.advance(Self.warmUp)
        let candidates = workload.partitions.filter { checker.inSync($0).count >= 3 }
        guard cluster.plan.controllers.count >= 3, !candidates.isEmpty else { return }
        let id = checker.inSync(candidates[cluster.randomInt(0...candidates.count - 1)]).last
        guard let leader = cluster.nodes.first(where: { $0.id == id }) else { return }
        let affected = candidates.filter { checker.inSync($0).last == id }
        for other in cluster.nodes where other !== leader {
            cluster.cut(from: leader, to: other)
            cluster.cut(from: other, to: leader)
        }
        let incarnations = cluster.nodes.map(\.incarnation)
        cluster.time.advance(Self.drainTime)
        var stalled = affected.map { (partition: $0, end: checker.committedEnd(of: $0)) }
        _ = cluster.time.advance(atMost: Self.limit - Self.drainTime) {
            stalled.removeAll {
                history.end(of: $0.partition) > $0.end
                    && (!checksReads || history.readEnd(of: $0.partition) > $0.end)
            }
            return stalled.isEmpty
        }
        // Some seeds cut a node's power when it truncates a log. The limit does not apply after such a second fault.
        let isSingleFault =
            cluster.nodes.allSatisfy(\.isRunning)
            && cluster.nodes.map(\.incarnation) == incarnations
        // The end of an earlier network fault can restore one of the leader's links.
        let isStillIsolated = cluster.nodes.allSatisfy {
            $0 === leader || cluster.network.isCut(from: leader.host, to: $0.host)
        }
        if let first = stalled.first, isSingleFault, isStillIsolated, !cluster.time.isHalted {
            let isWritable = history.end(of: first.partition) > first.end
            checker.report(
                .clientsLeaveIsolatedLeaders,
                "\(first.partition): no record was \(isWritable ? "consumed" : "acknowledged") "
                    + "within \(Self.limit) after its leader \(leader.id.rawValue) was cut off")
        }
        cluster.heal()
    }
}
