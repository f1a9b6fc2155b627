package import Metadata
package import Model

extension PartitionImage {
    /// Returns the replicas from which a clean election chooses: the ISR, else the ELR, else the last known leader.
    static func electionCandidates(isr: [BrokerID], eligible: [BrokerID], lastKnown: [BrokerID])
        -> [BrokerID]
    {
        if !isr.isEmpty { return isr }
        if !eligible.isEmpty { return eligible }
        return lastKnown.count == 1 ? lastKnown : []
    }

    /// The replicas from which a clean election chooses.
    package var electionCandidates: [BrokerID] {
        Self.electionCandidates(isr: isr, eligible: eligibleLeaderReplicas, lastKnown: lastKnownELR)
    }

    /// Returns whether an election may rely on the broker's log although no leader currently confirms that the log is
    /// in sync. A partition with a single replica has no other log to prefer, so the result is false.
    func reliesOnStoredLog(of broker: BrokerID) -> Bool {
        replicas.count > 1 && reliesOnData(of: broker) && (leader == nil || !isr.contains(broker))
    }
}

/// The mark on the registration of a broker that restarted uncleanly (decision 0138).
extension MetadataDraft {
    /// Returns the subset of `brokers` on whose stored logs an election may rely.
    func brokersWithEligibleLogs(among brokers: [BrokerID]) -> Set<BrokerID> {
        var found: Set<BrokerID> = []
        image.forEachPartition { _, _, partition in
            for broker in brokers where partition.reliesOnStoredLog(of: broker) {
                found.insert(broker)
            }
        }
        return found
    }

    /// Removes the mark from each of `brokers` whose replicas are all in sync or not eligible. From then on, a replica
    /// of that broker can become eligible only by joining the ISR, where the leader verifies its log.
    mutating func markLogsVerified(among brokers: [BrokerID]) {
        let unverified = brokersWithEligibleLogs(among: brokers)
        for broker in brokers where !unverified.contains(broker) {
            guard var registration = image.broker(broker) else { continue }
            registration.hasUnverifiedLogs = false
            for record in registration.records { append(record) }
        }
    }
}
