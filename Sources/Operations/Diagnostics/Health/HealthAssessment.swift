internal import ClientRuntime
package import Health

/// The result of one health probe of the cluster. It lists the problems that can block a command-line tool. Suspected
/// failures are listed separately from the failures that the controller has confirmed.
package struct HealthAssessment: Sendable {
    /// Failures that the probe inferred from connection errors and timeouts. A normal failover briefly causes the same
    /// errors, so a tool reports these failures only if they persist.
    package var suspected: [HealthFinding] = []
    /// The health findings about brokers that the controller has fenced. Clients are not necessarily affected.
    package var fenced: [HealthFinding] = []
    /// The health findings about partitions that are unavailable according to the controller.
    package var unavailable: [HealthFinding] = []
    package var isQuorumLost = false

    /// True if a suspected failure is based only on a request that has timed out. The server may then still respond if
    /// the tool waits longer.
    package var hasTimeouts: Bool { suspected.contains(where: \.reportsMissingHealthData) }

    /// All health findings, with root causes before their consequences.
    package var all: [HealthFinding] { suspected + fenced + unavailable }
}

extension HealthAssessment {
    package init(_ outcome: ClusterProbe.Outcome) {
        self.init()
        switch outcome {
        case .rejected: break
        case .unreachable(let failures): suspected = [failures.noResponseFinding]
        case .snapshot(let snapshot):
            let problems = HealthReport(snapshot.healthData).problems
            isQuorumLost = snapshot.isQuorumLost
            guard !isQuorumLost else {
                // Report only the lost quorum. That finding already names the unavailable nodes, and the partition
                // metadata is stale without a controller.
                suspected = problems.filter { $0.isOf(.quorumMajority) }
                return
            }
            suspected = problems.filter {
                $0.isOf(
                    .brokerDown, .silentBroker, .advertisedListener, .isolatedBroker,
                    .brokerNotReady,
                    .clusterIDMismatch, .quorumDisagreement, .metadataDivergence, .replicationFactor
                )
            }
            if snapshot.quorum.error?.isTimeout == true {
                suspected += problems.filter { $0.isOf(.quorumUnknown) }
            }
            fenced = problems.filter { $0.isOf(.fencedBroker) }
            unavailable = problems.filter { $0.isOf(.leaderless, .belowMinISR) }
        }
    }
}
