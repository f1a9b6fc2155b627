internal import Model

/// The checks of the partitions. Findings are grouped by their cause rather than reported for each partition.
extension ClusterHealthData {
    // MARK: Leaders

    /// The reason why a partition has no leader, which determines the remedies.
    private struct LeaderlessCause: Hashable {
        enum Kind: Int {
            /// An eligible leader replica is running, but other candidates for leadership are unavailable. The
            /// controller delays the election, because it first wants to compare the logs of the candidates (decision
            /// 0138).
            case logComparison
            /// A clean leader election is impossible, because all its candidates are unavailable. An unclean leader
            /// election could choose another replica of the partition.
            case hasOtherReplica
            case hasNoOtherReplica
        }

        let kind: Kind
        /// The unavailable brokers whose absence blocks the election of a leader for the partition.
        let awaited: [BrokerID]

        var sortKey: [Int32] { [Int32(kind.rawValue)] + awaited.map(\.rawValue) }

        init(of partition: PartitionHealthData, serving: Set<BrokerID>) {
            let able = Set(partition.inSyncReplicas).union(partition.eligibleLeaders)
            let candidates = able.isEmpty ? Set(partition.lastKnownEligibleLeaders) : able
            let absent = partition.replicas.filter { !serving.contains($0) }.sorted()
            if !absent.isEmpty,
                !candidates.intersection(serving).isSubset(of: partition.offlineReplicas)
            {
                (kind, awaited) = (.logComparison, absent)
                return
            }
            let awaited = candidates.subtracting(serving).sorted()
            self.awaited = awaited
            kind =
                partition.replicas.count > max(1, awaited.count)
                ? .hasOtherReplica : .hasNoOtherReplica
        }
    }

    /// Reports the partitions that have no leader. Partitions with the same cause share one finding, for example if
    /// their eligible replicas are on the same offline brokers.
    var leaderlessFindings: [HealthFinding] {
        let serving = Set(brokers.filter { !$0.isFenced }.map(\.id))
        let byCause = Dictionary(grouping: partitions.filter { $0.leader == .none }) {
            LeaderlessCause(of: $0, serving: serving)
        }
        return byCause.sorted { $0.key.sortKey.lexicographicallyPrecedes($1.key.sortKey) }.map {
            leaderlessFinding($0.value.map(\.name), $0.key)
        }
    }

    private func leaderlessFinding(_ names: [TopicPartition], _ cause: LeaderlessCause)
        -> HealthFinding
    {
        var reason =
            cause.awaited.isEmpty
            ? " and no eligible replica." : ": all in-sync replicas are offline."
        let lastResort: Remedy
        switch cause.kind {
        case .logComparison:
            reason = ": the running replica restarted uncleanly and may lack records."
            lastResort = .waitForLogComparison
        case .hasOtherReplica: lastResort = .electUncleanLeader(of: names[0])
        case .hasNoOtherReplica: lastResort = .recreatePartition
        }
        let wait = cause.awaited.isEmpty ? "" : " wait for broker \(brokerIDList(cause.awaited))"
        let restore: [Remedy] =
            cause.awaited.isEmpty ? [.repairReplicaDirectories] : remedies(toRestore: cause.awaited)
        // A broker whose request has timed out may still have the records. Without a quorum leader, the metadata is
        // stale and no election is possible.
        let isLossPlausible =
            !quorum.isLost && !cause.awaited.contains { processState(of: $0) == .frozen }
        return HealthFinding(
            .error, .leaderless,
            "\(counted(names.count, "partition", "has", "have")) no leader\(reason)",
            evidence: abbreviatedList(names) + wait,
            remedies: restore + (isLossPlausible ? [lastResort] : [])
        ).about(partitions: names)
    }

    /// Reports leaders and in-sync followers that do not respond, but that the controller has not replaced yet.
    var unresponsiveReplicaFindings: [HealthFinding] {
        let unresponsive = unresponsiveBrokers
        return brokers.filter { !$0.isFenced && unresponsive.contains($0.id) }.flatMap { broker in
            let id = broker.id
            let members = partitions.filter { $0.inSyncReplicas.contains(id) && $0.leader != .none }
            let led = members.filter { $0.leader == id }.map(\.name)
            let followed = members.filter { $0.leader != id }.map(\.name)
            // Advise waiting only if a controller is active, because only the controller can elect another leader or
            // remove the broker from the ISR.
            func restore(orWait wait: Remedy) -> [Remedy] {
                remedies(toRestore: [id]) + (quorum.isLost ? [] : [wait])
            }
            return [
                HealthFinding(
                    .error, .leaderUnreachable,
                    "Broker \(id.rawValue) leads \(counted(led.count, "partition")) but does not respond.",
                    evidence: abbreviatedList(led), remedies: restore(orWait: .waitForElection)
                ).about(partitions: led),
                HealthFinding(
                    .warning, .stalledFollower,
                    "Broker \(id.rawValue) does not respond but is still in the ISR, so consumers and writes with "
                        + "acks=all may be waiting for it.", evidence: abbreviatedList(followed),
                    remedies: restore(orWait: .waitForISRShrink)
                ).about(partitions: followed),
            ].filter { !$0.partitions.isEmpty }
        }
    }

    // MARK: Replicas

    /// Reports the brokers that are slow to write to a log directory or slow to fetch from the leaders. Each problem is
    /// reported once, even if several leaders have observed it.
    ///
    /// A finding about slow writes does not blame the disk, because a lack of CPU time has the same symptom.
    var slowReplicaFindings: [HealthFinding] {
        var subjects: Set<String> = []
        return observedNodes.flatMap { node in
            node.slowReplicas.compactMap { slow -> HealthFinding? in
                let id = slow.broker.rawValue
                let subject =
                    slow.path.map { "Broker \(id) is slow to write to \($0)" }
                    ?? "Broker \(id) is slow to fetch from the partition leaders"
                guard subjects.insert(subject).inserted else { return nil }
                return HealthFinding(
                    .warning, .slowReplica, "\(subject).",
                    evidence:
                        "its replicas acknowledge the records of broker \(node.id.rawValue) in "
                        + "\(slow.latency.inMilliseconds) ms, and the other replicas in "
                        + "\(slow.reference.inMilliseconds) ms",
                    remedies: [slow.path == nil ? .checkSlowLink : .checkSlowDisk]
                ).about(broker: slow.broker)
            }
        }
    }

    /// Reports the out-of-sync replicas of each broker, and the partitions that reject writes because too few replicas
    /// are in sync.
    var underReplicationFindings: [HealthFinding] {
        let serving = Set(brokers.filter { !$0.isFenced }.map(\.id))
        var outOfSync: [BrokerID: [PartitionHealthData]] = [:]
        var (belowMinimum, awaitingCopy): ([TopicPartition], [TopicPartition]) = ([], [])
        var missing: Set<BrokerID> = []
        for partition in partitions
        where partition.leader != .none && partition.inSyncReplicas.count < partition.replicas.count
        {
            // Do not report a running replica that a reassignment is still adding, because such a replica is expected
            // to lag.
            let absent = partition.replicas.filter {
                !partition.inSyncReplicas.contains($0)
                    && !(partition.addingReplicas.contains($0) && serving.contains($0))
            }
            for replica in absent { outOfSync[replica, default: []].append(partition) }
            guard partition.inSyncReplicas.count < partition.requiredInSync else { continue }
            // A reassignment that adds replicas can raise the required ISR size before the new replicas are in sync.
            if absent.isEmpty {
                awaitingCopy.append(partition.name)
            } else {
                belowMinimum.append(partition.name)
            }
            missing.formUnion(absent)
        }
        let stopped = missing.filter(mayBeLost).sorted()
        let replace: [Remedy] = stopped.isEmpty ? [] : [.replaceBrokers(stopped)]
        return outOfSync.sorted { $0.key < $1.key }.map { underReplicationFinding($1, on: $0) }
            + belowMinISRFindings(belowMinimum, remedies(toRestore: missing.sorted()) + replace)
            + belowMinISRFindings(awaitingCopy, [.waitForReassignment])
    }

    private func belowMinISRFindings(_ names: [TopicPartition], _ remedies: [Remedy])
        -> [HealthFinding]
    {
        guard !names.isEmpty else { return [] }
        let groups =
            " Consumer groups on the affected partitions of __consumer_offsets can neither rebalance nor commit "
            + "offsets."
        return [
            HealthFinding(
                .error, .belowMinISR,
                "\(counted(names.count, "partition", "rejects", "reject")) writes with acks=all."
                    + (names.contains { $0.topic == "__consumer_offsets" } ? groups : ""),
                evidence:
                    "\(abbreviatedList(names)): fewer replicas in sync than min.insync.replicas",
                remedies: remedies + [.lowerMinInSync]
            ).about(partitions: names)
        ]
    }

    private func underReplicationFinding(_ affected: [PartitionHealthData], on id: BrokerID)
        -> HealthFinding
    {
        let directories = observedNodes.first { $0.id == id }?.directories ?? []
        let cause: String
        var remedies = remedies(toRestore: [id])
        if broker(id) == nil {
            cause = "broker \(id.rawValue) is not in the cluster"
            remedies += self.remedies(toReplace: id)
        } else if let broker = broker(id), broker.isFenced {
            let state = broker.reachability == .reachable ? "fenced" : "down or starting"
            cause = "broker \(id.rawValue) is \(state)"
        } else if directories.contains(where: { $0.state == .offline }),
            affected.contains(where: { $0.offlineReplicas.contains(id) })
        {
            cause = "a log directory of broker \(id.rawValue) has failed"
            remedies = [.repairDirectory(of: id), .replaceDirectory]
        } else if let slow = observedNodes.flatMap(\.slowReplicas).first(where: { $0.broker == id })
        {
            cause = "the partition leaders have removed the slow replicas of broker \(id.rawValue)"
            remedies = [slow.path == nil ? .checkSlowLink : .checkSlowDisk]
        } else {
            cause = "broker \(id.rawValue) is running but lags behind the partition leaders"
            remedies = [.waitForFollower(id)]
        }
        let names = affected.map(\.name)
        return HealthFinding(
            .warning, .underReplicated,
            "\(counted(names.count, "partition", "is", "are")) under-replicated because \(cause).",
            evidence: abbreviatedList(names), remedies: remedies
        ).about(partitions: names)
    }
}
