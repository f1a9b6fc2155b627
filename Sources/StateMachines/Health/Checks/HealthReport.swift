package import Model

/// The health of a cluster. Every tool, console page and metric that reports on health shows a part of this value.
package struct HealthReport: Sendable {
    /// All findings, the most severe first, and causes before their consequences.
    package let findings: [HealthFinding]
    package let verdict: HealthVerdict
    /// The number of further voter failures that the quorum survives, or nil if the quorum is lost or unknown.
    package let quorumTolerance: Int?
    /// The number of further replica failures that the most vulnerable partition survives. The value is nil if there is
    /// no partition or the metadata is stale.
    package let partitionTolerance: FailureTolerance?

    /// Runs all health checks on the observed state of a cluster.
    package init(_ cluster: ClusterHealthData) {
        // In this list, a check that reports a cause comes before the checks that report the consequences. The later
        // sort by severity keeps this order among findings of equal severity.
        let checks: [[HealthFinding]] = [
            cluster.certificateFindings, cluster.quorumLossFindings, cluster.listenerFindings,
            cluster.agreementFindings, cluster.brokerProblemFindings, cluster.stallFindings,
            cluster.diskFindings, cluster.slowReplicaFindings, cluster.voterFindings,
            cluster.voterLinkFindings, cluster.brokerLinkFindings, cluster.controllerLinkFindings,
            cluster.leaderlessFindings,
            cluster.unresponsiveReplicaFindings,
            cluster.underReplicationFindings, cluster.recordFindings, cluster.tieredStorageFindings,
            cluster.clientFindings, cluster.settingFindings, cluster.nodeClockFindings,
            cluster.clockFindings,
            cluster.mirrors.flatMap(\.findings), cluster.fenceFindings,
            cluster.missingHealthDataFindings,
        ]
        findings = checks.flatMap { $0 }.mostSevereFirst
        verdict = HealthVerdict(findings)
        quorumTolerance = cluster.quorumTolerance
        let unresponsive = cluster.unresponsiveBrokers
        let tolerances = cluster.partitions.map { FailureTolerance(of: $0, without: unresponsive) }
        partitionTolerance =
            cluster.quorum.isLost || cluster.partitions.contains { $0.minInSync == nil }
            ? nil : tolerances.first.map { tolerances.reduce($0) { $0.lowered(to: $1) } }
    }

    /// The warnings and errors, which are the findings that prevent the verdict `healthy`.
    package var problems: [HealthFinding] { findings.filter { $0.severity > .note } }

    /// Returns the finding for a cluster in which no server responds.
    ///
    /// - Parameter hasTimeout: True if the request to any server has timed out. That server may be working.
    package static func noResponseFinding(hasTimeout: Bool, evidence: String, remedy: Remedy)
        -> HealthFinding
    {
        guard hasTimeout else {
            return HealthFinding(
                .error, .noBroker, "No broker is reachable.", evidence: evidence, remedies: [remedy]
            )
        }
        return HealthFinding(
            unverified: .noBroker,
            "No broker has responded in time, so the cluster was not examined.", reason: evidence,
            remedies: [.repeatWithLongerTimeout, remedy])
    }
}

/// The number of additional in-sync replicas that can fail before a partition rejects writes or loses records.
package struct FailureTolerance: Hashable, Sendable {
    /// The number of additional in-sync replicas that can fail while the partition still accepts writes with
    /// `acks=all`.
    package let writes: Int
    /// The number of additional in-sync replicas that can fail without a loss of committed records. The count assumes
    /// that one in-sync replica must survive.
    package let records: Int

    /// Returns the minimum of this failure tolerance and `other`. The minimum is computed separately for each field.
    fileprivate func lowered(to other: FailureTolerance) -> FailureTolerance {
        FailureTolerance(writes: min(writes, other.writes), records: min(records, other.records))
    }
}

extension FailureTolerance {
    /// Computes how many more replicas of a partition can fail before the partition rejects writes or loses records.
    ///
    /// - Parameter unresponsive: The brokers that do not count as in sync, although the ISR may still list them.
    package init(of partition: PartitionHealthData, without unresponsive: Set<BrokerID>) {
        let isLed = partition.leader != .none
        let copies = isLed ? partition.inSyncReplicas.count { !unresponsive.contains($0) } : 0
        // If `min.insync.replicas` is unknown, assume that no failure is tolerated instead of assuming the value 1.
        writes = partition.minInSync == nil ? 0 : max(0, copies - partition.requiredInSync)
        records = max(0, copies - 1)
    }
}

extension ClusterHealthData {
    /// Reports the parts of the cluster whose state could not be read, so that missing data cannot result in the
    /// verdict `healthy`.
    fileprivate var missingHealthDataFindings: [HealthFinding] {
        var findings: [HealthFinding] = []
        if let topicsFailure {
            findings.append(
                HealthFinding(
                    unverified: .topicsUnknown,
                    "The topics could not be listed, so their partitions were not checked.",
                    reason: topicsFailure, remedies: [.repeatAfterOtherFindings]))
        }
        if case .unknown(let reason) = quorum, observingNode == nil {
            findings.append(
                HealthFinding(
                    unverified: .quorumUnknown, "The metadata quorum was not examined.",
                    reason: reason, remedies: [.repeatCheck(after: reason)]))
        }
        if let groupsFailure {
            findings.append(
                HealthFinding(
                    unverified: .brokerUnknown,
                    "The committed offsets of some groups could not be read.",
                    reason: groupsFailure, remedies: [.repeatWithGroupPermission]))
        }
        // Expect health data only from the unfenced brokers that are not known to be unreachable. Other checks report
        // the remaining brokers.
        let expected = brokers.filter {
            !$0.isFenced && [.reachable, .notProbed].contains($0.reachability)
        }
        for id in observingNode.map({ [$0] }) ?? expected.map(\.id) {
            guard let gap = missingHealthData(of: id) else { continue }
            findings.append(
                HealthFinding(
                    unverified: .brokerUnknown,
                    "The disks, certificates and records of node \(id.rawValue) were not fully examined.",
                    reason: gap, remedies: [.repeatCheck(after: gap), .readLog(of: id)]
                ).about(broker: id))
        }
        let absent = absentVoters
        for id in observingNode == nil ? dedicatedControllers : [] where !absent.contains(id) {
            guard let gap = missingHealthData(of: id), !Self.reportsInvalidCertificate(gap) else {
                continue
            }
            findings.append(
                HealthFinding(
                    unverified: .controllerUnknown,
                    "The disk and the certificates of controller \(id.rawValue) were not fully examined.",
                    reason: gap, remedies: [.reachController(id)]
                ).about(broker: id))
        }
        return findings + hiddenTopicFindings + unverifiedLinkFindings + unknownConfigFindings
            + kafkaNodeFindings
    }

    /// The number of topics that the brokers have, but that the listing lacks. A listing omits the topics that the
    /// principal may not describe. Apache Kafka's brokers report no count, and a fenced broker's count can be stale.
    package var hiddenTopicCount: Int {
        guard hasAllTopics, topicsFailure == nil, observingNode == nil else { return 0 }
        let counts = observedNodes.filter { broker($0.id)?.isFenced == false }
            .compactMap(\.topicCount)
        return counts.min().map { max(0, $0 - topics.count) } ?? 0
    }

    var hiddenTopicFindings: [HealthFinding] {
        guard hiddenTopicCount > 0 else { return [] }
        return [
            HealthFinding(
                unverified: .topicsUnknown,
                "\(counted(hiddenTopicCount, "topic")) could not be examined.",
                reason: "the brokers have more topics than they list for this principal",
                remedies: [.repeatWithTopicPermission])
        ]
    }

    /// Reports the configs that the health checks could not read.
    private var unknownConfigFindings: [HealthFinding] {
        let findings = brokers.compactMap { broker in
            broker.replicaSettingsFailure.map {
                HealthFinding(
                    unverified: .brokerUnknown,
                    "The replication settings of broker \(broker.id.rawValue) were not examined.",
                    reason: $0, remedies: [.repeatWithConfigPermission]
                ).about(broker: broker.id)
            }
        }
        let unknown = topics.filter { $0.partitions.contains { $0.minInSync == nil } }
        guard hasAllTopics, !unknown.isEmpty else { return findings }
        return findings + [
            HealthFinding(
                unverified: .topicsUnknown,
                "The configs of \(counted(unknown.count, "topic")) could not be read, so min.insync.replicas and "
                    + "unclean.leader.election.enable were not checked.",
                reason: abbreviatedList(unknown.map(\.name)),
                remedies: [.repeatWithConfigPermission])
        ]
    }

    /// Reports the nodes that cannot return health data because they run Apache Kafka. The finding has only the
    /// severity `note`, because a cluster with an Apache Kafka node could otherwise never be healthy.
    private var kafkaNodeFindings: [HealthFinding] {
        let ids = nodes.filter { _, response in
            switch response {
            case .observed(let node): node.isKafka
            case .failed: false
            case .unsupported: true
            }
        }.keys
        guard !ids.isEmpty else { return [] }
        return [
            HealthFinding(
                .note, .brokerUnknown,
                "The verdict does not cover the inodes, certificates and failing requests of node "
                    + "\(brokerIDList(ids)).",
                evidence:
                    "an Apache Kafka broker reports only its log directories, and only a Martlet broker can query a "
                    + "Martlet controller", remedies: [.examineKafkaNodes])
        ]
    }

    private func missingHealthData(of id: BrokerID) -> String? {
        switch nodes[id] {
        case nil: "the node was not queried"
        case .failed(let reason): reason
        case .unsupported: nil
        case .observed(let node):
            node.directories.first { $0.state == .online && $0.bytes == nil }.map {
                "the free space of \($0.path) could not be measured"
            }
        }
    }
}
