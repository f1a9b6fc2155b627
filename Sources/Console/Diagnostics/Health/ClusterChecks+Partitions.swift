internal import ClientCore
internal import ClientRuntime
internal import Model

/// The checks of partition health. Findings are grouped by root cause rather than reported per partition.
extension ClusterChecks {
    /// The maximum number of partitions that a health finding lists by name. Further partitions are only counted.
    private static let maxNamesPerFinding = 5

    /// Returns a list of the first few partitions or topics, followed by the number of omitted items.
    static func abbreviatedList(_ items: [some CustomStringConvertible]) -> String {
        let named = items.prefix(maxNamesPerFinding).map(\.description).joined(separator: ", ")
        let rest = items.count - maxNamesPerFinding
        return rest > 0 ? "\(named) and \(rest) more" : named
    }

    static func brokerIDList(_ brokers: some Sequence<BrokerID>) -> String {
        brokers.sorted().map { String($0.rawValue) }.joined(separator: ", ")
    }

    /// Returns the start of a sentence, such as `1 partition has` or `2 partitions have`.
    private static func partitionCountPhrase(
        _ partitions: [TopicPartition], _ singular: String, _ plural: String
    ) -> String {
        partitions.count == 1
            ? "1 partition \(singular)" : "\(partitions.count) partitions \(plural)"
    }

    // MARK: Leaderless

    /// The reason why a partition has no leader, which determines the remedy.
    private struct LeaderlessCause: Hashable {
        /// The unavailable brokers that are eligible to become the partition's leader.
        let awaited: [BrokerID]
        /// True if another replica exists, which an unclean election could choose.
        let hasOtherReplica: Bool

        func precedes(_ other: Self) -> Bool {
            guard awaited != other.awaited else { return hasOtherReplica && !other.hasOtherReplica }
            return other.awaited.isEmpty
                || !awaited.isEmpty && awaited.lexicographicallyPrecedes(other.awaited)
        }

        var remedy: String {
            let (brokers, election) = (
                brokerIDList(awaited), "martlet leader-election --election-type unclean"
            )
            let lastResort =
                "if the data is permanently lost, delete the topic, or assign the partition to a running "
                + "broker with martlet reassign-partitions and then elect that empty replica"
            return switch (awaited.isEmpty, hasOtherReplica) {
            case (false, true):
                "start broker \(brokers); if the broker is permanently lost, run \(election), which loses records"
            case (false, false):
                "start broker \(brokers), because no other broker has a replica; \(lastResort)"
            case (true, true):
                "check the log directories of these partitions' replicas; \(election) elects any available "
                    + "replica and may lose records"
            case (true, false):
                "repair the log directory of the only replica and restart its broker; \(lastResort)"
            }
        }
    }

    /// Reports offline partitions, grouped by the unavailable brokers that are eligible to lead them.
    static func checkOfflinePartitions(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let serving = Set(snapshot.unfencedBrokers.map(\.id))
        var causes: [LeaderlessCause: [TopicPartition]] = [:]
        var comparisons: [[BrokerID]: [TopicPartition]] = [:]
        for (topic, partition) in snapshot.partitions where partition.leader == .none {
            let id = TopicPartition(topic.description.name, partition.partition)
            let able = Set(partition.inSyncReplicas).union(partition.eligibleLeaders ?? [])
            let candidates = able.isEmpty ? partition.lastKnownEligibleLeaders ?? [] : Array(able)
            let awaited = candidates.filter { !serving.contains($0) }.sorted()
            let absent = partition.replicas.filter { !serving.contains($0) }.sorted()
            let hasRunningCandidate = candidates.contains {
                serving.contains($0) && !partition.offlineReplicas.contains($0)
            }
            if hasRunningCandidate, !absent.isEmpty {
                comparisons[absent, default: []].append(id)
                continue
            }
            let cause = LeaderlessCause(
                awaited: awaited, hasOtherReplica: partition.replicas.count > max(1, awaited.count))
            causes[cause, default: []].append(id)
        }
        let waiting = comparisons.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            .map { logComparisonFinding($0.value, awaiting: $0.key) }
        return waiting + offlineFindings(causes)
    }

    private static func offlineFindings(_ causes: [LeaderlessCause: [TopicPartition]])
        -> [HealthFinding]
    {
        causes.sorted { $0.key.precedes($1.key) }.map { cause, partitions in
            let start = "\(partitionCountPhrase(partitions, "has", "have")) no leader"
            guard !cause.awaited.isEmpty else {
                return HealthFinding(
                    .error, "leaderless", "\(start) and no eligible replica.",
                    evidence: abbreviatedList(partitions), remedy: cause.remedy)
            }
            return HealthFinding(
                .error, "leaderless", "\(start): all in-sync replicas are offline.",
                evidence:
                    "\(abbreviatedList(partitions)) wait for broker \(brokerIDList(cause.awaited))",
                remedy: cause.remedy)
        }
    }

    /// Reports partitions that have no leader although an eligible replica is running. The controller delays the
    /// election until it has compared that replica's log with the logs of the `absent` brokers (decision 0138).
    private static func logComparisonFinding(
        _ partitions: [TopicPartition], awaiting absent: [BrokerID]
    ) -> HealthFinding {
        HealthFinding(
            .error, "leaderless",
            "\(partitionCountPhrase(partitions, "has", "have")) no leader: the running replica restarted "
                + "uncleanly and may lack records.",
            evidence: "\(abbreviatedList(partitions)) wait for broker \(brokerIDList(absent))",
            remedy:
                "start broker \(brokerIDList(absent)); otherwise the controller elects the longest "
                + "available log after election.log.comparison.timeout.ms")
    }

    // MARK: Under-replicated

    /// The reason why a replica is not in the ISR.
    private enum OutOfSyncReason: Hashable {
        case fenced(BrokerID)
        case unregistered(BrokerID)
        case offlineDirectory(BrokerID)
        case behind(BrokerID)

        /// A sort key that makes the order of health findings deterministic.
        var key: (BrokerID, Int) {
            switch self {
            case .fenced(let id): (id, 0)
            case .unregistered(let id): (id, 1)
            case .offlineDirectory(let id): (id, 2)
            case .behind(let id): (id, 3)
            }
        }
    }

    static func checkUnderReplicatedPartitions(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let known = Dictionary(uniqueKeysWithValues: snapshot.cluster.nodes.map { ($0.id, $0) })
        let failed = Set(snapshot.directories.filter(\.hasFailures).map(\.broker))
        var causes: [OutOfSyncReason: [TopicPartition]] = [:]
        var belowMinimum: [TopicPartition] = []
        var missing: Set<BrokerID> = []
        var awaitingCopy: [TopicPartition] = []
        for (topic, partition) in snapshot.partitions where partition.leader != .none {
            let id = TopicPartition(topic.description.name, partition.partition)
            let inSync = Set(partition.inSyncReplicas)
            let addingReplicas = snapshot.addingReplicas[id] ?? []
            for replica in partition.replicas where !inSync.contains(replica) {
                let isOffline = partition.offlineReplicas.contains(replica)
                let cause: OutOfSyncReason =
                    known[replica].map { node in
                        node.isFenced
                            ? .fenced(replica)
                            : isOffline && failed.contains(replica)
                                ? .offlineDirectory(replica) : .behind(replica)
                    } ?? .unregistered(replica)
                // A replica that a reassignment is adding is expected to lag.
                if case .behind = cause, addingReplicas.contains(replica) { continue }
                causes[cause, default: []].append(id)
            }
            let needed = min(topic.minInSync ?? 1, partition.replicas.count)
            guard inSync.count < needed else { continue }
            // A reassignment that adds replicas can raise the required ISR size before the new replicas are in sync.
            let absent = Set(partition.replicas).subtracting(inSync)
            if absent.allSatisfy({ addingReplicas.contains($0) && known[$0]?.isFenced == false }) {
                awaitingCopy.append(id)
            } else {
                belowMinimum.append(id)
                missing.formUnion(absent)
            }
        }
        let findings = causes.sorted { $0.key.key < $1.key.key }.map { cause, partitions in
            underReplicationFinding(cause, partitions, snapshot)
        }
        return findings
            + belowMinISRFindings(
                belowMinimum,
                remedy:
                    "start broker \(brokerIDList(missing)); if it is running, read its log to see why "
                    + "its replicas are out of sync; if it is permanently lost, start a replacement with the same "
                    + "node ID, or lower min.insync.replicas and accept fewer copies of new records"
            )
            + belowMinISRFindings(
                awaitingCopy,
                remedy: "wait until the reassignment has copied the new replica, or lower "
                    + "min.insync.replicas of the topic to its previous replication factor")
    }

    private static func belowMinISRFindings(_ partitions: [TopicPartition], remedy: String)
        -> [HealthFinding]
    {
        guard !partitions.isEmpty else { return [] }
        let blocksGroups = partitions.contains { $0.topic == "__consumer_offsets" }
        return [
            HealthFinding(
                .error, "below-min-isr",
                "\(partitionCountPhrase(partitions, "rejects", "reject")) writes with acks=all."
                    + (blocksGroups
                        ? " Consumer groups on the affected partitions of __consumer_offsets can neither "
                            + "rebalance nor commit offsets." : ""),
                evidence:
                    "\(abbreviatedList(partitions)): fewer replicas in sync than min.insync.replicas",
                remedy: remedy)
        ]
    }

    private static func underReplicationFinding(
        _ cause: OutOfSyncReason, _ partitions: [TopicPartition], _ snapshot: ClusterSnapshot
    ) -> HealthFinding {
        let what: String
        let remedy: String
        switch cause {
        case .fenced(let id):
            what = "because broker \(id.rawValue) is down or starting"
            remedy = "start broker \(id.rawValue), or read its log"
        case .unregistered(let id):
            what = "because broker \(id.rawValue) is not in the cluster"
            remedy =
                "start broker \(id.rawValue), or move its replicas with martlet cluster "
                + "decommission --id \(id.rawValue)"
        case .offlineDirectory(let id):
            what = "because a log directory of broker \(id.rawValue) has failed"
            remedy =
                "repair the disk and restart broker \(id.rawValue), or remove the directory from "
                + "log.dirs"
        case .behind(let id):
            what = "because broker \(id.rawValue) is running but lags behind the partition leaders"
            remedy =
                "check that broker \(id.rawValue) can reach the leaders' inter-broker listeners, and "
                + "that its disk and network are not saturated"
        }
        return HealthFinding(
            .warning, "under-replicated",
            "\(partitionCountPhrase(partitions, "is", "are")) under-replicated \(what).",
            evidence: abbreviatedList(partitions), remedy: remedy)
    }

    // MARK: Replication factors

    static func checkReplicationSettings(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        // Count fenced brokers too, because a temporary outage does not justify a lower replication factor.
        let count = snapshot.cluster.nodes.count
        return checkExcessiveReplicationConfigs(snapshot, count)
            + topicReplicationFindings(snapshot)
            + uncleanElectionFindings(snapshot)
    }

    /// Reports configs that require more replicas than there are brokers.
    static func checkExcessiveReplicationConfigs(_ snapshot: ClusterSnapshot, _ count: Int)
        -> [HealthFinding]
    {
        var found: [String: [(broker: BrokerID, value: Int)]] = [:]
        for numbers in snapshot.replicationConfigs {
            for name in ClusterSnapshot.replicaSettings {
                guard let value = numbers.settings[name], value > count else { continue }
                found[name, default: []].append((numbers.broker, value))
            }
        }
        return found.sorted { $0.key < $1.key }.map { name, brokers in
            let value = brokers.map(\.value).max() ?? 0
            return HealthFinding(
                .error, "replication-factor",
                "\(name) requires \(value) brokers, but only \(count) are registered.",
                evidence: "as set on broker \(brokerIDList(brokers.map(\.broker)))",
                remedy: "set \(name) to at most \(count), or run more brokers")
        }
    }

    private static func uncleanElectionFindings(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let names = snapshot.topics.filter(\.allowsUncleanElection).map(\.description.name)
        return findingsListingTopics(
            names, .warning, "unclean-election",
            ("allows", "allow"), "unclean leader election, which can lose acknowledged records.",
            "set unclean.leader.election.enable=false; if an unclean election is needed, run "
                + "martlet leader-election --election-type unclean")
    }

    private static func findingsListingTopics(
        _ topics: [Identifier], _ severity: HealthFinding.Severity, _ check: String,
        _ verb: (singular: String, plural: String), _ what: String, _ remedy: String
    ) -> [HealthFinding] {
        guard !topics.isEmpty else { return [] }
        let subject =
            topics.count == 1 ? "1 topic \(verb.singular)" : "\(topics.count) topics \(verb.plural)"
        return [
            HealthFinding(
                severity, check, "\(subject) \(what)", evidence: abbreviatedList(topics),
                remedy: remedy)
        ]
    }

    private static func topicReplicationFindings(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        var single: [Identifier] = []
        var impossible: [Identifier] = []
        var tight: [Identifier] = []
        for topic in snapshot.topics {
            guard let factor = topic.description.partitions.map(\.replicas.count).min() else {
                continue
            }
            let name = topic.description.name
            let least = topic.minInSync ?? 1
            if factor == 1, snapshot.cluster.nodes.count > 1 { single.append(name) }
            if least > factor { impossible.append(name) }
            if factor > 1, least == factor { tight.append(name) }
        }
        return findingsListingTopics(
            single, .warning, "replication-factor",
            ("has", "have"), "a single replica: one broker failure causes an outage or loses data.",
            "add replicas with martlet topics --alter --replication-factor")
            + findingsListingTopics(
                impossible, .warning, "min-insync-replicas",
                ("has", "have"), "a min.insync.replicas above the replication factor.",
                "lower min.insync.replicas, or add replicas")
            + findingsListingTopics(
                tight, .warning, "min-insync-replicas",
                ("rejects", "reject"), "writes with acks=all as soon as one broker is down.",
                "set min.insync.replicas below the number of replicas")
    }

    // MARK: Disks

    /// The fraction of free disk space below which the health check reports a warning. Below `lowSpaceErrorRatio`, the
    /// check reports an error.
    private static let lowSpaceWarningRatio = 0.10
    private static let lowSpaceErrorRatio = 0.03
    /// The free space that is sufficient for a node whose logs are smaller than the free space, whatever the disk's
    /// size. Such a disk is mostly used by other files, as on a laptop, and a shorter retention would not free it.
    private static let sufficientFreeBytes: Int64 = 10 << 30

    /// Returns true if the free space is below the warning ratio, but is at least `sufficientFreeBytes`.
    /// The check reports such a disk only if the node's logs are larger than the free space.
    package static func needsLogSize(_ usable: Int64, of total: Int64) -> Bool {
        usable >= sufficientFreeBytes && Double(usable) < Double(total) * lowSpaceWarningRatio
    }

    static func checkLogDirectories(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        snapshot.directories.flatMap { entry -> [HealthFinding] in
            let id = entry.broker.rawValue
            switch entry.result {
            // A broker that does not respond is reported by `checkListeners`.
            case .failure: return []
            case .success(let directories):
                return directories.compactMap { checkLogDirectory($0, among: directories, of: id) }
            }
        }
    }

    private static func checkLogDirectory(
        _ directory: LogDirectoryDescription, among all: [LogDirectoryDescription], of id: Int32
    ) -> HealthFinding? {
        guard directory.error == .none else {
            return HealthFinding(
                .error, "failed-directory", "A log directory of broker \(id) is offline.",
                evidence: "\(directory.path): \(directory.error.name)",
                remedy: "repair the disk and restart broker \(id), or remove the directory from "
                    + "log.dirs")
        }
        guard let total = directory.totalBytes, let usable = directory.usableBytes, total > 0 else {
            return nil
        }
        // Several log directories can share a file system, so the logs of all directories count.
        let logBytes = all.lazy.flatMap(\.replicas).reduce(0) { $0 + Double($1.size) }
        return lowDiskSpaceFinding(
            usable, of: total, logBytes: logBytes, at: directory.path, "broker \(id)")
    }

    /// Returns a finding if the file system is nearly full. `logBytes` is the size of the node's logs.
    package static func lowDiskSpaceFinding(
        _ usable: Int64, of total: Int64, logBytes: Double, at path: String, _ owner: String
    ) -> HealthFinding? {
        let share = Double(usable) / Double(max(total, 1))
        guard share < lowSpaceWarningRatio else { return nil }
        if needsLogSize(usable, of: total), logBytes <= Double(usable) { return nil }
        return HealthFinding(
            share < lowSpaceErrorRatio ? .error : .warning, "disk-space",
            "A disk of \(owner) is nearly full.",
            evidence: "\(path): \(usable) of \(total) bytes are free, "
                + "\((share * 1000).rounded() / 10) %",
            remedy:
                "lower retention.bytes or retention.ms, move replicas away, or add disk space")
    }
}

extension Admin {
    /// Describes a broker's log directories. The replicas are requested only if the disk check needs their sizes,
    /// because the response is large on a broker with many partitions.
    func describeDiskSpace(of broker: BrokerID) async throws(ClientError)
        -> [LogDirectoryDescription]
    {
        let directories = try await describeLogDirectories(of: broker, topics: [])
        let needsLogSize = directories.contains { directory in
            guard let usable = directory.usableBytes, let total = directory.totalBytes else {
                return false
            }
            return ClusterChecks.needsLogSize(usable, of: total)
        }
        return needsLogSize ? try await describeLogDirectories(of: broker) : directories
    }
}

extension ClusterSnapshot.BrokerLogDirectories {
    var hasFailures: Bool {
        guard case .success(let directories) = result else { return false }
        return directories.contains { $0.error != .none }
    }
}
