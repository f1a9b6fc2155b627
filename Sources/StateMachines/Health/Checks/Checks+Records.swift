internal import Model

/// The health checks for lost, missing and corrupt records. These checks also report set-aside records.
extension ClusterHealthData {
    var recordFindings: [HealthFinding] {
        let nodes = observedNodes
        let findings = nodes.flatMap { node in
            node.setAside.filter { !$0.reportsDeletionHold }.map { finding($0, of: node.id) }
        }
        return (RecoveryConfirmation(nodes).finding.map { [$0] } ?? []) + findings
            + nodes.compactMap(Self.outdatedReplicaFinding) + unfinishedRestoreFindings
    }

    /// Reports each topic whose restore has not finished. The finding is only a warning, because the cluster cannot
    /// distinguish a running restore from an interrupted restore.
    private var unfinishedRestoreFindings: [HealthFinding] {
        topics.filter(\.hasUnfinishedRestore).map { topic in
            HealthFinding(
                .warning, .writesFailing,
                "Topic \(topic.name) is incomplete and rejects writes, because its restore is still running or was "
                    + "interrupted.",
                evidence:
                    "martlet restore has created the topic, and has not marked the topic as complete",
                remedies: [.finishRestore, .deleteIncompleteTopic(topic.name)]
            ).about(partitions: topic.partitions.map(\.name))
        }
    }

    private static func outdatedReplicaFinding(of node: NodeHealthData) -> HealthFinding? {
        let replicas = node.outdatedReplicas
        guard !replicas.isEmpty else { return nil }
        return HealthFinding(
            .warning, .outdatedReplica,
            "Broker \(node.id.rawValue) cannot rebuild \(counted(replicas.count, "replica")) that missed a "
                + "compaction or suffered damage. As leader, such a replica can return deleted keys "
                + "and aborted records, or fail the reads of its damaged records.",
            evidence: abbreviatedList(replicas.map { "\($0.partition) (\($0.obstacle))" }),
            remedies: [.allowRebuild]
        ).about(partitions: replicas.map(\.partition))
    }

    private func finding(_ summary: SetAsideSummary, of id: BrokerID) -> HealthFinding {
        let named = summary.partitions
        let hasUnlistedEntries = summary.entries > named.count
        var finding = self.finding(summary, onBroker: id)
        if hasUnlistedEntries, finding.severity > .note {
            finding.problem +=
                " The broker lists only some partitions, so others may be affected too."
        }
        // Report only a warning if this broker is a follower of all affected partitions. Consumers read from the
        // leader, so they still get every record.
        if finding.isOf(.missingRecords, .corruptRecords), !hasUnlistedEntries {
            let followed = Set(partitions.filter { ![id, .none].contains($0.leader) }.map(\.name))
            if followed.isSuperset(of: named) { finding.severity = .warning }
        }
        return finding.about(broker: hasUnlistedEntries ? id : nil, partitions: named)
    }

    /// Returns the remedies for a broker's missing or corrupt records. They include the acceptance of a loss only for a
    /// partition in which every other replica has reported that it lacks the same records.
    private func repairs(for summary: SetAsideSummary, onBroker id: BrokerID) -> [Remedy] {
        let named = summary.partitions
        let affected = partitions.filter { named.contains($0.name) }
        let sources = affected.map { possibleSources(of: $0, onBroker: id) }
        if let lost = zip(affected, sources).first(where: { $1.isEmpty })?.0 {
            return Remedy.forDamagedRecords(of: lost.name, on: id)
        }
        let isInSync = zip(affected, sources).allSatisfy {
            $1.contains(where: $0.inSyncReplicas.contains)
        }
        return Remedy.forRepairableRecords(on: id, fromInSyncReplica: isInSync && !affected.isEmpty)
    }

    /// Returns the other replicas that may have some of the records that a broker reports as missing or corrupt. A
    /// replica that has not responded is among them.
    private func possibleSources(of partition: PartitionHealthData, onBroker id: BrokerID)
        -> [BrokerID]
    {
        func damagedOffsets(on broker: BrokerID) -> [ClosedRange<Int64>] {
            guard case .observed(let node) = nodes[broker] else { return [] }
            return node.setAside.flatMap { $0.damagedOffsets(of: partition.name) }
        }
        let needed = damagedOffsets(on: id)
        return partition.replicas.filter { replica in
            let lacked = damagedOffsets(on: replica)
            return replica != id && (needed.isEmpty || !needed.allSatisfy(lacked.covers))
        }
    }

    private func finding(_ summary: SetAsideSummary, onBroker id: BrokerID) -> HealthFinding {
        let broker = "Broker \(id.rawValue)"
        let entries = "\(summary.entries) \(summary.entries == 1 ? "entry" : "entries")"
        let evidence = "\(entries), \(summary.bytes) bytes: \(summary.examples)"
        switch summary.impact {
        case "lost":
            return HealthFinding(
                .error, .lostRecords,
                "\(broker) leads partitions whose log files or journal are missing, so records are "
                    + "lost or may be lost.",
                evidence: summary.examples, remedies: [.restoreBackup, .discardSetAside(on: id)])
        case "missing":
            return HealthFinding(
                .error, .missingRecords,
                "\(broker) lacks records, because segment files were deleted, emptied or shortened.",
                evidence: summary.examples, remedies: repairs(for: summary, onBroker: id))
        case "corrupt":
            return HealthFinding(
                .error, .corruptRecords,
                "\(broker) has corrupt records that it could not repair from another replica.",
                evidence: summary.examples, remedies: repairs(for: summary, onBroker: id))
        case "no-loss":
            return HealthFinding(
                .note, .setAside, "\(broker) has set aside data that was repaired or superseded.",
                evidence: evidence, remedies: [.listSetAside(on: id)])
        case "possibly-committed":
            return HealthFinding(
                .note, .setAside,
                "\(broker) has set aside records that may have been acknowledged to producers, which is normal "
                    + "after a crash.", evidence: evidence, remedies: [.listSetAside(on: id)])
        default:
            return HealthFinding(
                .warning, .setAside,
                "\(broker) has set aside committed records, which may be missing from their partitions.",
                evidence: evidence, remedies: [.listSetAside(on: id), .discardSetAside(on: id)])
        }
    }
}

extension [ClosedRange<Int64>] {
    /// Returns true if each offset of `range` is in one of these ranges.
    fileprivate func covers(_ range: ClosedRange<Int64>) -> Bool {
        var next = range.lowerBound
        for part in sorted(by: { $0.lowerBound < $1.lowerBound }) where part.contains(next) {
            if part.upperBound >= range.upperBound { return true }
            next = part.upperBound + 1
        }
        return false
    }
}
