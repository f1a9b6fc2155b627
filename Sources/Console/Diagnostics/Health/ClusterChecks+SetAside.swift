package import ClientRuntime
package import Model

/// One broker's list of the records that it has removed from its logs and set aside for recovery.
package struct BrokerSetAsideRecords: Sendable {
    package let broker: BrokerID
    package let result: Result<[SetAsideSummary], ClientError>

    package init(broker: BrokerID, result: Result<[SetAsideSummary], ClientError>) {
        self.broker = broker
        self.result = result
    }

    /// Queries the brokers concurrently, and returns their responses in the order of their IDs.
    package static func fetch(from brokers: [BrokerID], using admin: Admin) async
        -> [BrokerSetAsideRecords]
    {
        await concurrently(brokers.sorted()) { broker throws(ClientError) in
            try await admin.describeSetAsideRecords(of: broker)
        }.map { BrokerSetAsideRecords(broker: $0, result: $1) }
    }
}

/// A finding about set-aside, lost, missing or corrupt records, with the partitions that it concerns.
package struct PartitionRecordsFinding: Sendable {
    package let broker: BrokerID
    package let finding: HealthFinding
    /// The partitions that the broker has named. A broker names only its first few entries.
    package let partitions: [TopicPartition]
    /// True if the broker has further entries, which may belong to any of its partitions.
    package let hasUnlistedEntries: Bool
}

extension BrokerSetAsideRecords {
    /// The broker's findings with their partitions. The array is empty if the request failed.
    package var partitionFindings: [PartitionRecordsFinding] {
        (result.value ?? []).filter { !$0.reportsDeletionHold }.map { summary in
            let partitions = summary.examples.split(separator: ",").compactMap { example in
                example.split(separator: " ").first.flatMap { TopicPartition(parsing: String($0)) }
            }
            return PartitionRecordsFinding(
                broker: broker,
                finding: ClusterChecks.setAsideFinding(summary, of: broker.rawValue),
                partitions: partitions, hasUnlistedEntries: summary.entries > partitions.count)
        }
    }
}

extension TopicPartition {
    /// Parses `TOPIC-NUMBER` or `TOPIC:NUMBER`. Returns nil for a malformed name.
    init?(parsing name: String) {
        guard let split = name.lastIndex(where: "-:".contains), split > name.startIndex,
            let number = Int32(name[split...].dropFirst())
        else { return nil }
        self.init(Identifier(String(name[..<split])), number)
    }
}

extension ClusterSnapshot {
    /// The unfenced brokers that responded to the probe.
    package var reachableBrokers: [NodeDescription] {
        unfencedBrokers.filter { reachability[$0.id] == .reachable }
    }
}

extension ClusterChecks {
    static func checkSetAsideRecords(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        setAsideFindings(snapshot.setAsideRecords)
    }

    /// Reports the records that brokers have set aside. Lost, missing and corrupt records are an error, committed
    /// records are a warning, and other records are a note. An unconfirmed quorum recovery is a warning.
    package static func setAsideFindings(_ responses: [BrokerSetAsideRecords]) -> [HealthFinding] {
        let findings = responses.flatMap { response -> [HealthFinding] in
            let id = response.broker.rawValue
            switch response.result {
            case .success(let summaries):
                return summaries.filter { !$0.reportsDeletionHold }.map {
                    setAsideFinding($0, of: id)
                }
            case .failure(let error):
                return [
                    HealthFinding(
                        .note, "set-aside-unknown",
                        "Broker \(id) was not checked for set-aside records.",
                        evidence: error.description,
                        remedy:
                            "repeat the check with a principal that has the Describe permission on the cluster"
                    )
                ]
            }
        }
        guard let pending = RecoveryConfirmation(responses).finding else { return findings }
        return [pending] + findings
    }

    fileprivate static func setAsideFinding(_ summary: SetAsideSummary, of id: Int32)
        -> HealthFinding
    {
        let evidence =
            "\(summary.entries) \(summary.entries == 1 ? "entry" : "entries"), \(summary.bytes) bytes: "
            + summary.examples
        let list = "run martlet set-aside list -c FILE on the machine of broker \(id)"
        switch summary.impact {
        case "lost":
            return HealthFinding(
                .error, "lost-records",
                "Broker \(id) leads partitions whose log files were missing at startup, so their records are lost.",
                evidence: summary.examples,
                remedy:
                    "restore the records from a backup; to acknowledge the loss, \(list) and discard the entries"
            )
        case "missing":
            return HealthFinding(
                .error, "missing-records",
                "Broker \(id) lacks records, because segment files were deleted, emptied or shortened.",
                evidence: summary.examples,
                remedy:
                    "if the partition has other replicas, the broker copies the records when they run; if no replica "
                    + "has the records, stop the broker, restore the files from a backup and start the broker, or "
                    + "accept the loss, which cannot be undone, by creating the accept-loss file in the "
                    + "partition's directory on broker \(id)"
            )
        case "corrupt":
            return HealthFinding(
                .error, "corrupt-records",
                "Broker \(id) has corrupt records that it could not repair from another replica.",
                evidence: summary.examples,
                remedy:
                    "check the disk of broker \(id), and start any stopped replicas of the partition, so that the "
                    + "broker can copy the records; if no replica has intact records, stop the broker, restore the "
                    + "file that its log event segmentRepairFailed names from a backup and start the broker, or "
                    + "move the consumers past the corrupt offsets"
            )
        case "no-loss":
            return HealthFinding(
                .note, "set-aside",
                "Broker \(id) has set aside data that was repaired or superseded.",
                evidence: evidence, remedy: "\(list); check the disk if the reason is corruption")
        case "possibly-committed":
            return HealthFinding(
                .note, "set-aside",
                "Broker \(id) has set aside records that may have been acknowledged to producers.",
                evidence: evidence,
                remedy: "this is normal after a crash; if records are missing, \(list)")
        default:
            return HealthFinding(
                .warning, "set-aside",
                "Broker \(id) has set aside committed records, which may be missing from their partitions.",
                evidence: evidence,
                remedy: "\(list), then restore or discard the entries before they expire")
        }
    }
}
