internal import ClientRuntime
internal import Model

/// The checks of `martlet explain`. Each check is a pure function that derives findings from the collected evidence,
/// including the progress that was measured during the observation.
enum ExplanationChecks {
    /// The maximum number of members, replicas or transactions that are reported individually.
    static let mentionsMax = 5
    private static let observedPartitionsMax = 10

    /// Returns the findings about the examined partitions, with causes before their consequences.
    static func partitionFindings(_ evidence: ExplanationEvidence) -> [HealthFinding] {
        let snapshot = evidence.snapshot
        let checks: [[HealthFinding]] = [
            ClusterChecks.checkQuorumLoss(snapshot), ClusterChecks.checkListeners(snapshot),
            ClusterChecks.checkIsolatedBrokers(snapshot), ClusterChecks.checkAgreement(snapshot),
            ClusterChecks.checkLogDirectories(snapshot), ClusterChecks.checkDuplicateIDs(snapshot),
            ClusterChecks.checkOfflinePartitions(snapshot), recordLossFindings(evidence),
            unreachableReplicaFindings(evidence), laggingFollowerFindings(evidence),
            ClusterChecks.checkUnderReplicatedPartitions(snapshot),
            ClusterChecks.checkTieredStorage(snapshot), openTransactionFindings(evidence),
            // A risky setting is not a failure, so it does not change the state.
            ClusterChecks.checkReplicationSettings(snapshot).map { $0.withSeverity(.note) },
        ]
        return checks.flatMap { $0 }
    }

    /// Returns the findings about missing, lost and set-aside records that concern the examined partitions, or that
    /// may concern them because the broker has not listed all its entries.
    private static func recordLossFindings(_ evidence: ExplanationEvidence) -> [HealthFinding] {
        let leaders = Dictionary(evidence.partitions.map { ($0.id, $0.state.leader) }) { $1 }
        let reports = evidence.snapshot.setAsideRecords.flatMap(\.partitionFindings)
        return reports.compactMap { report -> HealthFinding? in
            let (finding, affectedLeaders) = (
                report.finding, report.partitions.compactMap { leaders[$0] }
            )
            if affectedLeaders.contains(report.broker) { return finding }
            // A follower's missing or corrupt records do not make fetches from the leader fail.
            if !affectedLeaders.isEmpty {
                return finding.withSeverity(min(finding.severity, .warning))
            }
            guard report.hasUnlistedEntries, finding.severity > .note,
                evidence.snapshot.examinedBrokers?.contains(report.broker) ?? true
            else { return nil }
            return HealthFinding(
                .warning, finding.check,
                finding.problem
                    + " The broker lists only some of the affected partitions, so the examined partitions may be "
                    + "affected too.", evidence: finding.evidence, remedy: finding.remedy)
        }
    }

    /// Reports leaders and in-sync followers that do not respond, but that the controller has not replaced yet.
    private static func unreachableReplicaFindings(_ evidence: ExplanationEvidence)
        -> [HealthFinding]
    {
        let silent = evidence.snapshot.reachability.filter { $1 != .reachable }.keys.sorted()
        return silent.flatMap { broker in
            let id = broker.rawValue
            let members = evidence.partitions.filter { $0.state.inSyncReplicas.contains(broker) }
            let led = members.filter { $0.state.leader == broker }.map(\.id)
            let followed = members.filter { ![broker, .none].contains($0.state.leader) }.map(\.id)
            var findings: [HealthFinding] = []
            if !led.isEmpty {
                findings.append(
                    HealthFinding(
                        .error, "leader-unreachable",
                        "Broker \(id) leads \(counted(led.count, "partition")) but does not respond.",
                        evidence: ClusterChecks.abbreviatedList(led),
                        remedy:
                            "start broker \(id), or wait for broker.session.timeout.ms, after which the "
                            + "controller elects another in-sync replica"))
            }
            if !followed.isEmpty {
                findings.append(
                    HealthFinding(
                        .warning, "stalled-follower",
                        "Broker \(id) does not respond but is still in the ISR, so consumers and writes with "
                            + "acks=all may be waiting for it.",
                        evidence: ClusterChecks.abbreviatedList(followed),
                        remedy:
                            "start broker \(id), or wait for replica.lag.time.max.ms, after which the broker "
                            + "leaves the ISR"))
            }
            return findings
        }
    }

    /// Reports the progress of running replicas that are not in the ISR, including the replicas that a reassignment
    /// adds.
    private static func laggingFollowerFindings(_ evidence: ExplanationEvidence) -> [HealthFinding]
    {
        let replicas = evidence.partitions.flatMap { partition in
            partition.state.replicas.filter {
                evidence.snapshot.reachability[$0] == .reachable && partition.state.leader != .none
                    && !partition.state.inSyncReplicas.contains($0)
                    && !partition.state.offlineReplicas.contains($0)
            }.map { PartitionReplicaID(partition: partition.id, broker: $0) }
        }
        func isAddedByReassignment(_ replica: PartitionReplicaID) -> Bool {
            evidence.snapshot.addingReplicas[replica.partition]?.contains(replica.broker) == true
        }
        return Set(replicas.map(\.broker)).sorted().flatMap { broker in
            [false, true].compactMap { isMove in
                let own = replicas.filter {
                    $0.broker == broker && isAddedByReassignment($0) == isMove
                }
                return own.isEmpty
                    ? nil : laggingFollowerFinding(about: own, on: broker, isMove: isMove, evidence)
            }
        }
    }

    private static func laggingFollowerFinding(
        about replicas: [PartitionReplicaID], on broker: BrokerID, isMove: Bool,
        _ evidence: ExplanationEvidence
    ) -> HealthFinding {
        let details = replicas.prefix(mentionsMax).map { replica in
            guard let now = evidence.last.followers[replica],
                let end = evidence.last.highWatermarks[replica.partition]
            else { return "\(replica.partition) is not in the ISR" }
            let progress = evidence.first.followers[replica].map {
                ", and advanced by \(now - $0) in \(evidence.elapsed.rounded)"
            }
            return
                "\(replica.partition) is at offset \(now), \(counted(max(end - now, 0), "record")) behind its leader"
                + (progress ?? "")
        }
        let isThrottled = replicas.contains {
            evidence.throttledTopics.contains($0.partition.topic)
        }
        let (id, count) = (broker.rawValue, counted(replicas.count, "partition"))
        return HealthFinding(
            .warning, isMove ? "reassignment" : "follower-behind",
            isMove
                ? "A reassignment is still copying \(count) to broker \(id)."
                : "The follower on broker \(id) is behind in \(count).",
            evidence: details.joined(separator: "; ")
                + (isThrottled ? "; replication is throttled" : ""),
            remedy: isThrottled
                ? "wait, repeat the command that started the move with a higher --throttle, or raise "
                    + "leader.replication.throttled.rate and follower.replication.throttled.rate"
                : "wait if the follower's offset advances; otherwise read the log of broker "
                    + "\(id), and check its disks and its "
                    + "network path to the leaders")
    }

    // MARK: Transactions

    private static func openTransactionFindings(_ evidence: ExplanationEvidence) -> [HealthFinding]
    {
        let blocked = evidence.blockedPartitions
        var findings: [HealthFinding] = []
        let byProducer = Dictionary(grouping: evidence.transactions, by: \.producer.id.rawValue)
        for (_, entries) in byProducer.sorted(by: { $0.key < $1.key }).prefix(mentionsMax) {
            findings.append(openTransactionFinding(about: entries, evidence))
        }
        guard findings.isEmpty, !blocked.isEmpty else { return findings }
        return [
            HealthFinding(
                .warning, "open-transaction",
                "An open transaction blocks read_committed consumers.",
                evidence: blockedOffsetsText(of: blocked, evidence),
                remedy:
                    "identify the transaction with martlet transactions describe-producers, which needs the ACL Read "
                    + "on the topic")
        ]
    }

    private static func blockedOffsetsText(
        of partitions: [TopicPartition], _ evidence: ExplanationEvidence
    )
        -> String
    {
        let details = partitions.prefix(mentionsMax).map { partition in
            let stable = evidence.last.stableOffsets[partition] ?? 0
            let hidden = max(evidence.last.highWatermarks[partition] ?? 0, stable) - stable
            return
                "\(partition) is readable up to offset \(stable), with \(counted(hidden, "record")) after it"
        }
        return details.joined(separator: "; ") + "; unchanged for \(evidence.elapsed.rounded)"
    }

    /// Returns the finding for one producer's open transaction. `entries` has one element for each partition that the
    /// transaction blocks, and must not be empty.
    private static func openTransactionFinding(
        about entries: [BlockingTransaction], _ evidence: ExplanationEvidence
    )
        -> HealthFinding
    {
        let (entry, details) = (
            entries[0], blockedOffsetsText(of: entries.map(\.partition), evidence)
        )
        let producer = "producer \(entry.producer.id.rawValue)"
        guard let transaction = entry.transaction, transaction.partitions.contains(entry.partition)
        else {
            let start = entry.producer.transactionStart?.rawValue ?? 0
            let topic = entry.partition.topic.formattedAsShellOption("topic")
            return HealthFinding(
                .warning, "open-transaction",
                "An open transaction of \(producer) blocks read_committed consumers. It may be hanging.",
                evidence: details
                    + "; no transaction that this user may describe includes the partition",
                remedy:
                    "confirm that the transaction hangs with martlet transactions find-hanging \(topic), "
                    + "then run martlet transactions abort \(topic) --partition "
                    + "\(entry.partition.partition) --start-offset \(start)")
        }
        let age =
            transaction.startedAt.map { ", started \((evidence.last.time - $0).rounded) ago" } ?? ""
        return HealthFinding(
            .warning, "open-transaction",
            "The open transaction '\(transaction.id)' blocks read_committed consumers.",
            evidence:
                "\(details); \(producer) is in state \(transaction.state)\(age), with a timeout of "
                + transaction.timeout.rounded,
            remedy:
                "make the application commit or abort, wait for the timeout, or run martlet transactions "
                + "forceTerminateTransaction \(transaction.id.formattedAsShellOption("transactionalId"))"
        )
    }

    // MARK: Observations

    /// Returns one line for the group and one line for each of up to ten partitions. Partitions with a problem come
    /// first.
    static func observations(_ evidence: ExplanationEvidence) -> [String] {
        let (last, waiting) = (
            evidence.last, Set(evidence.blockedPartitions + evidence.laggingPartitions)
        )
        let all = evidence.partitions
        let healthy = Set(
            all.filter {
                last.highWatermarks[$0.id] != nil && !waiting.contains($0.id)
                    && $0.state.inSyncReplicas.count == $0.state.replicas.count
            }.map(\.id))
        let ordered =
            all.filter { !healthy.contains($0.id) } + all.filter { healthy.contains($0.id) }
        let tiered = evidence.snapshot.tieredPartitions.byPartition
        var lines = ordered.prefix(observedPartitionsMax).map { id, topic, state in
            let parts: [String?] = [
                state.leader == .none ? "no leader" : "leader \(state.leader.rawValue)",
                "replicas [\(ClusterChecks.brokerIDList(state.replicas))]",
                "ISR [\(ClusterChecks.brokerIDList(state.inSyncReplicas))]",
                topic.minInSync.map { "min.insync.replicas \($0)" },
                last.highWatermarks[id].map { "high watermark \($0)" },
                last.group?.offsets[id].map { "committed \($0)" }, tiered[id]?.summary,
            ]
            return "\(id): " + parts.compactMap { $0 }.joined(separator: ", ")
        }
        if all.count > lines.count {
            lines.append("and \(counted(all.count - lines.count, "more partition"))")
        }
        guard let group = last.group else { return lines }
        return [
            "\(group.kind.rawValue) group: \(group.state), \(counted(group.members.count, "member")), "
                + "coordinator \(group.coordinator.rawValue)"
        ] + lines
    }
}
