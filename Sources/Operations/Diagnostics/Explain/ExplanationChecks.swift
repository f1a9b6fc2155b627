internal import ClientRuntime
internal import Health
internal import Model

/// The checks of `martlet explain` that analyze how offsets advance. The command samples the offsets twice, and each
/// check is a pure function of the collected data (`ExplanationEvidence`). The command's other findings come from
/// `HealthReport`.
enum ExplanationChecks {
    /// The maximum number of members, replicas or transactions that are reported individually.
    static let listedItemsMax = 5
    private static let observedPartitionsMax = 10

    /// Returns the findings about the examined partitions, with causes before their consequences.
    static func partitionFindings(_ evidence: ExplanationEvidence) -> [HealthFinding] {
        let general = clusterFindings(evidence)
        // Insert the findings about lagging followers before the general warnings about partitions, because a lagging
        // follower is the more specific cause.
        let lag = general.firstIndex { $0.severity < .error && $0.broker == nil } ?? general.count
        return general[..<lag] + laggingFollowerFindings(evidence) + general[lag...]
            + openTransactionFindings(evidence)
    }

    /// Returns the cluster's health findings that can affect the partitions in `evidence`. If `evidence` includes a
    /// group, the result also has the findings that can affect the group coordinator's writes to `__consumer_offsets`.
    static func clusterFindings(_ evidence: ExplanationEvidence) -> [HealthFinding] {
        let observed = evidence.snapshot.healthData
        var examined = Set(evidence.partitions.map(\.id))
        let hosts = Set(evidence.partitions.flatMap(\.state.replicas))
        if let coordinator = evidence.last.group?.coordinator {
            // Also examine all `__consumer_offsets` partitions that have failing requests on the group coordinator's
            // broker. Any of these partitions could be the partition that stores the group's offsets.
            let failing = observed.observedNodes.filter { $0.id == coordinator }
                .flatMap(\.failingRequests).map(\.partition)
            examined.formUnion(failing.filter { $0.topic == "__consumer_offsets" })
        }
        return HealthReport(observed).findings.compactMap { $0.narrowed(to: examined, on: hosts) }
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
        let details = replicas.prefix(listedItemsMax).map { replica in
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
            .warning, progress: isMove ? .reassignment : .followerBehind,
            isMove
                ? "A reassignment is still copying \(count) to broker \(id)."
                : "The follower on broker \(id) is behind in \(count).",
            evidence: details.joined(separator: "; ")
                + (isThrottled ? "; replication is throttled" : ""),
            remedies: [isThrottled ? .raiseThrottle : .waitForFollower(broker)])
    }

    // MARK: Transactions

    private static func openTransactionFindings(_ evidence: ExplanationEvidence) -> [HealthFinding]
    {
        let blocked = evidence.blockedPartitions
        var findings: [HealthFinding] = []
        let byProducer = Dictionary(grouping: evidence.transactions, by: \.producer.id.rawValue)
        for (_, entries) in byProducer.sorted(by: { $0.key < $1.key }).prefix(listedItemsMax) {
            findings.append(openTransactionFinding(about: entries, evidence))
        }
        guard findings.isEmpty, !blocked.isEmpty else { return findings }
        return [
            HealthFinding(
                .warning, progress: .openTransaction,
                "An open transaction blocks read_committed consumers.",
                evidence: blockedOffsetsText(of: blocked, evidence),
                remedies: [
                    .identifyTransaction(in: blocked[0]), .letApplicationCommit(within: nil),
                ])
        ]
    }

    private static func blockedOffsetsText(
        of partitions: [TopicPartition], _ evidence: ExplanationEvidence
    )
        -> String
    {
        let details = partitions.prefix(listedItemsMax).map { partition in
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
            return HealthFinding(
                .warning, progress: .openTransaction,
                "An open transaction of \(producer) blocks read_committed consumers. It may be hanging.",
                evidence: details
                    + "; no transaction that this user may describe includes the partition",
                remedies: [
                    .findHangingTransaction(in: entry.partition.topic),
                    .abortHangingTransaction(in: entry.partition, from: start),
                ])
        }
        let remaining = transaction.startedAt.map {
            transaction.timeout - (evidence.last.time - $0)
        }
        let age =
            transaction.startedAt.map { ", started \((evidence.last.time - $0).rounded) ago" } ?? ""
        return HealthFinding(
            .warning, progress: .openTransaction,
            "The open transaction '\(transaction.id)' blocks read_committed consumers.",
            evidence:
                "\(details); \(producer) is in state \(transaction.state)\(age), with a timeout of "
                + transaction.timeout.rounded,
            // If the state is PrepareCommit or PrepareAbort, the application has already ended the transaction, and
            // only the coordinator has work left.
            remedies: transaction.state.hasPrefix("Prepare")
                ? [.letCoordinatorFinish]
                : [.letApplicationCommit(within: remaining), .terminateTransaction(transaction.id)])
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
        let observed = evidence.snapshot.healthData
        let statuses = observed.observedNodes.flatMap(\.tieredPartitions).filter(
            \.describesRemoteLog)
        let tiered = Dictionary(statuses.map { ($0.partition, $0) }) { $1 }
        let unresponsive = observed.unresponsiveBrokers
        let tolerances = Dictionary(
            observed.partitions.map { ($0.name, FailureTolerance(of: $0, without: unresponsive)) }
        ) { $1 }
        var lines = ordered.prefix(observedPartitionsMax).map { id, topic, state in
            let parts: [String?] = [
                state.leader == .none ? "no leader" : "leader \(state.leader.rawValue)",
                "replicas [\(brokerIDList(state.replicas))]",
                "ISR [\(brokerIDList(state.inSyncReplicas))]",
                topic.minInSync.map { "min.insync.replicas \($0)" },
                last.highWatermarks[id].map { "high watermark \($0)" },
                last.group?.offsets[id].map { "committed \($0)" }, tiered[id]?.summary,
                tolerances[id].map { "tolerates \(counted($0.writes, "more failure"))" },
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
