package import Model

/// The information that the operator must review before confirming a recovery of the metadata quorum
/// (docs/design/quorum.md):
///
/// - The brokers that are waiting for the confirmation.
/// - The committed records that these brokers have moved out of their partition logs. These records are still on disk,
///   but consumers cannot read them.
package struct RecoveryConfirmation: Sendable {
    /// The brokers that are waiting for the operator to confirm the recovery of the metadata quorum. These brokers
    /// suspend retention and compaction until then.
    package private(set) var examined: Set<BrokerID> = []
    /// Warnings for the operator about committed records that consumers cannot read. The brokers in `examined` have set
    /// these records aside.
    ///
    /// If a broker's list of such records may be incomplete, the array has a warning about that too.
    package private(set) var unservedRecords: [String] = []

    package init(_ nodes: [NodeHealthData]) {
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

    /// The warning that the operator has not yet confirmed a recovery of the metadata quorum, or nil if no broker waits
    /// for that confirmation.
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
