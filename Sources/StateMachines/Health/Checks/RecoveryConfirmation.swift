package import Model

/// The brokers that wait for an operator to confirm a quorum recovery, and the records that the operator must consider
/// first (docs/design/quorum.md).
package struct RecoveryConfirmation: Sendable {
    /// The brokers that have reported that the deletion hold covers them.
    package private(set) var examined: Set<BrokerID> = []
    /// For each broker in `examined` that has set aside committed records or has not finished listing them, a
    /// description of these records.
    package private(set) var unservedRecords: [String] = []

    package init(_ nodes: [NodeObservations]) {
        for node in nodes {
            guard let hold = node.setAside.first(where: \.reportsDeletionHold) else { continue }
            examined.insert(node.id)
            if hold.entries > 0 {
                unservedRecords.append(
                    "broker \(node.id.rawValue) may have records that it has not listed yet")
            }
            for summary in node.setAside where summary.impact == "committed" {
                let unnamed = summary.entries - summary.examples.split(separator: ",").count
                unservedRecords.append(
                    "broker \(node.id.rawValue) has \(summary.examples)"
                        + (unnamed > 0 ? " and \(unnamed) more" : ""))
            }
        }
    }

    /// The finding about the pending confirmation, or nil if no broker waits for a confirmation.
    var finding: HealthFinding? {
        guard !examined.isEmpty else { return nil }
        let unserved = "; set aside and not served: " + unservedRecords.joined(separator: "; ")
        return HealthFinding(
            .warning, .recoveryUnconfirmed,
            "The quorum was recovered from metadata that may be outdated, and the recovery is not confirmed.",
            evidence:
                "retention, compaction and expiry are suspended on these brokers: \(brokerIDList(examined))"
                + (unservedRecords.isEmpty ? "" : unserved),
            remedies: [.reviewRecoveredConfigs, .confirmRecovery])
    }
}
