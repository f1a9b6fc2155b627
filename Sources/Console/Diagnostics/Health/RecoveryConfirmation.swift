package import ClientRuntime
package import Model

/// The brokers that wait for an operator to confirm a quorum recovery, and the records that the operator must consider
/// first (decision 0301).
package struct RecoveryConfirmation: Sendable {
    /// The brokers that have reported that the deletion hold covers them.
    package private(set) var examined: Set<BrokerID> = []
    /// For each such broker that has set aside committed records, a description of the oldest entries.
    package private(set) var unservedRecords: [String] = []
    /// The brokers that did not return their set-aside records.
    package private(set) var failures: [(broker: BrokerID, error: ClientError)] = []

    package init(_ responses: [BrokerSetAsideRecords]) {
        for response in responses {
            switch response.result {
            case .failure(let error): failures.append((response.broker, error))
            case .success(let summaries):
                guard let hold = summaries.first(where: \.reportsDeletionHold) else { continue }
                examined.insert(response.broker)
                if hold.entries > 0 {
                    unservedRecords.append(
                        "broker \(response.broker.rawValue) may have records that it has not listed yet"
                    )
                }
                for summary in summaries where summary.impact == "committed" {
                    let unnamed = summary.entries - summary.examples.split(separator: ",").count
                    unservedRecords.append(
                        "broker \(response.broker.rawValue) has \(summary.examples)"
                            + (unnamed > 0 ? " and \(unnamed) more" : ""))
                }
            }
        }
    }

    /// The health finding about the pending confirmation, or nil if no broker waits for a confirmation.
    var finding: HealthFinding? {
        guard !examined.isEmpty else { return nil }
        let names = examined.sorted().map { "\($0.rawValue)" }.joined(separator: ", ")
        let unserved = "; set aside and not served: " + unservedRecords.joined(separator: "; ")
        let restore = "restore or discard the set-aside records with martlet set-aside, "
        return HealthFinding(
            .warning, "recovery-unconfirmed",
            "The quorum was recovered from metadata that may be outdated, and the recovery is not confirmed.",
            evidence: "retention, compaction and expiry are suspended on these brokers: \(names)"
                + (unservedRecords.isEmpty ? "" : unserved),
            remedy: (unservedRecords.isEmpty ? "" : restore)
                + "check the topics' retention and cleanup configs and the deleted topics, then run "
                + "martlet metadata-quorum confirm-recovery")
    }
}

extension SetAsideSummary {
    /// True for the line with which a broker reports the deletion hold. Its `entries` counts the pending scans.
    var reportsDeletionHold: Bool { impact == "unconfirmed" }
}
