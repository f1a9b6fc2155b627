internal import ClientRuntime
internal import Model

/// The findings of one probe round, divided into suspected failures and failures that the controller has confirmed.
package struct HealthAssessment: Sendable {
    /// Failures that the probe inferred from connection errors and timeouts. A normal failover briefly causes the same
    /// errors, so a tool reports these failures only if they persist.
    package var suspected: [HealthFinding] = []
    /// The health findings about brokers that the controller has fenced. Clients are not necessarily affected.
    package var fenced: [HealthFinding] = []
    /// The health findings about partitions that are unavailable according to the controller.
    package var unavailable: [HealthFinding] = []
    package var isQuorumLost = false

    /// All health findings, with root causes before their consequences.
    package var all: [HealthFinding] { suspected + fenced + unavailable }
}

extension HealthAssessment {
    package init(_ outcome: ClusterProbe.Outcome) {
        self.init()
        switch outcome {
        case .rejected: break
        case .unreachable(let failures): suspected = [ClusterChecks.noResponseFinding(failures)]
        case .snapshot(let snapshot) where snapshot.isQuorumLost:
            // The quorum finding already names the unavailable nodes, and the partition metadata is stale, so no other
            // check runs.
            suspected = ClusterChecks.checkQuorumLoss(snapshot)
            isQuorumLost = true
        case .snapshot(let snapshot):
            let brokers = ClusterChecks.checkListeners(snapshot)
            suspected =
                brokers.filter { $0.check != "fenced-broker" }
                + ClusterChecks.checkIsolatedBrokers(snapshot)
                + ClusterChecks.checkAgreement(snapshot)
                + ClusterChecks.checkExcessiveReplicationConfigs(
                    snapshot, snapshot.cluster.nodes.count)
            fenced = brokers.filter { $0.check == "fenced-broker" }
            unavailable =
                ClusterChecks.checkOfflinePartitions(snapshot)
                + ClusterChecks.checkUnderReplicatedPartitions(snapshot).filter {
                    $0.check == "below-min-isr"
                }
        }
    }
}
