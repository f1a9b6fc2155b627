package import Model
internal import TextFormats

extension ClusterHealthData {
    var diskFindings: [HealthFinding] {
        observedNodes.flatMap { node in
            guard node.directories.contains(where: { $0.needsAttention(logBytes: node.logBytes) })
            else { return [HealthFinding]() }
            return node.diskFindings(
                leading: partitions.filter { $0.leader == node.id }.map(\.name),
                uploadedTopic: topicWithMostUploadedBytes(on: node.id),
                isRedundant: node.isBroker && acceptsWrites(inPartitionsOf: node.id)
            ).map { adjustedToClients($0, of: node.id) }
        }
    }

    /// Returns a milder version of a finding about low disk space or inodes, if the shortage does not affect clients.
    /// The milder version is only a warning. It does not advise the operator to discard data, because there is still
    /// time to add space. Any other finding is returned unchanged.
    private func adjustedToClients(_ finding: HealthFinding, of id: BrokerID) -> HealthFinding {
        guard finding.isOf(.diskSpace, .diskInodes),
            finding.severity != .error || hasFailedOver(from: id)
        else { return finding }
        return HealthFinding(
            .warning, finding.check, finding.problem, evidence: finding.evidence,
            remedies: finding.remedies.filter { !$0.discardsData }
        ).about(broker: id).due(at: finding.deadline)
    }

    /// Returns true if other brokers have taken over the leadership of the partitions of broker `id`, and these
    /// partitions accept writes. A fault of that broker then only reduces the redundancy.
    func hasFailedOver(from id: BrokerID) -> Bool {
        let partitions = partitions
        return hasAllTopics && partitions.contains { $0.replicas.first == id }
            && !partitions.contains { $0.leader == id } && acceptsWrites(inPartitionsOf: id)
    }

    /// Returns true if every known partition with a replica on this broker has a leader and enough in-sync replicas.
    private func acceptsWrites(inPartitionsOf id: BrokerID) -> Bool {
        partitions.filter { $0.replicas.contains(id) }.allSatisfy {
            $0.leader != .none && $0.inSyncReplicas.count >= $0.requiredInSync
        }
    }

    /// Returns the topic for which broker `id` has the most local bytes that are already uploaded to tiered storage.
    /// Returns nil if no topic has such bytes.
    private func topicWithMostUploadedBytes(on id: BrokerID) -> Identifier? {
        let hosted = Set(partitions.filter { $0.replicas.contains(id) }.map(\.name))
        var bytes: [Identifier: Double] = [:]
        for status in observedNodes.flatMap(\.tieredPartitions)
        where hosted.contains(status.partition) {
            let local = Double(status.localSize) - Double(status.uploadLagBytes)
            bytes[status.partition.topic, default: 0] += min(local, Double(status.remoteSize))
        }
        return bytes.filter { $1 > 0 }.max { ($0.value, $0.key) < ($1.value, $1.key) }?.key
    }
}

extension NodeHealthData {
    /// Reports the log directories that have failed, and the log directories whose disk space or inodes are exhausted
    /// or will be exhausted.
    ///
    /// - Parameter leading: The partitions that the node leads.
    /// - Parameter uploadedTopic: A topic whose local segments are also in tiered storage. The findings suggest
    ///   deleting these local segments to free space.
    /// - Parameter isRedundant: True if the node's partitions stay available when one of its log directories fails.
    ///   Such a failure is then reported as a warning instead of an error.
    package func diskFindings(
        leading: [TopicPartition] = [], uploadedTopic: Identifier? = nil, isRedundant: Bool = false
    ) -> [HealthFinding] {
        // If every log directory is offline or full, all of the node's partitions are affected, and the findings can
        // name them. Otherwise the findings name no partitions, because the node's health data does not show which
        // partitions are in the failing directories.
        let rejectsAllWrites = directories.allSatisfy { $0.state == .offline || $0.isExhausted }
        let release = uploadedTopic.map { [Remedy.releaseUploadedSegments(of: $0)] } ?? []
        // Choose how the operator should free disk space. If the node has segments that are already in tiered storage,
        // suggest deleting the local copies of these segments. In that case, do not suggest lowering the topic's
        // retention, because that would also delete the records in tiered storage.
        let deletions: [Remedy] = [.purgeDeletedTopics] + (release.isEmpty ? [.lowerRetention] : [])
        return directories.flatMap { directory -> [HealthFinding] in
            guard directory.state != .offline else {
                return [
                    HealthFinding(
                        isRedundant ? .warning : .error, .failedDirectory,
                        "A log directory of \(isBroker ? "broker" : "controller") \(id.rawValue) is offline.",
                        evidence: "\(directory.path): KAFKA_STORAGE_ERROR",
                        remedies: [
                            .repairDirectory(of: id),
                            isRedundant ? .replaceRedundantDirectory : .replaceDirectory,
                        ]
                    ).about(broker: id)
                ]
            }
            // A directory without replicas has no partition data to move or delete, so the only remedy is a larger
            // disk.
            let hasReplicas = isBroker && !directory.isMetadataOnly
            let remedies: [Remedy] =
                hasReplicas
                ? release + [.enlargeDisk, .moveReplicasAway] + deletions : [.enlargeDisk]
            let inodeRemedies: [Remedy] = hasReplicas ? [.enlargeSegments] + remedies : remedies
            let findings = [
                finding(.diskSpace, directory.byteLevel(logBytes: logBytes), directory, remedies),
                finding(
                    .diskInodes, directory.inodeLevel, directory, inodeRemedies),
            ]
            return findings.compactMap { finding in
                let isBlocking = rejectsAllWrites && finding?.severity == .error
                return finding?.about(broker: id, partitions: isBlocking ? leading : [])
            }
        }
    }

    private func finding(
        _ check: HealthCheck, _ level: DirectoryHealthData.Level,
        _ directory: DirectoryHealthData,
        _ remedies: [Remedy]
    ) -> HealthFinding? {
        let isInodes = check == .diskInodes
        let capacity = isInodes ? directory.inodes : directory.bytes
        let state: String
        switch level {
        case .ample: return nil
        case .exhausted: state = (isInodes ? "has no free inodes" : "is full") + ", so writes fail"
        case .low: state = isInodes ? "is nearly out of inodes" : "is nearly full"
        case .runningOut: state = isInodes ? "will run out of inodes" : "will be full"
        }
        let timeLeft = level == .exhausted ? nil : capacity?.timeLeft
        let amount = capacity.map {
            "\($0.free) of \($0.total) \(isInodes ? "inodes" : "bytes") are free, "
                + "\(($0.freeShare * 1000).rounded() / 10) %"
        }
        let estimate = timeLeft.map {
            "; at the recent rate they last for \($0.rounded), until \((now + $0).iso8601)"
        }
        return HealthFinding(
            level == .exhausted ? .error : .warning, check,
            "A disk of node \(id.rawValue) \(state).",
            evidence: "\(directory.path): \(amount ?? "a write ran out of space")\(estimate ?? "")",
            remedies: remedies
        ).due(at: timeLeft.map { now + $0 })
    }
}

extension DirectoryHealthData {
    fileprivate enum Level {
        case ample, runningOut, low, exhausted
    }

    /// The share of free bytes or inodes below which a disk is reported.
    private static let lowShare = 0.10
    /// The minimum free bytes and inodes that a broker needs to accept appends and to roll a segment.
    private static let freeMin: (bytes: Int64, inodes: Int64) = (1 << 20, 8)
    /// The number of free bytes that counts as sufficient, even if it is only a small percentage of the disk.
    ///
    /// This threshold applies only if the node's partition logs are no larger than the free space. It prevents false
    /// alarms on a large disk that is mostly filled with unrelated files, where a shorter retention would not help.
    private static let sufficientFreeBytes: Int64 = 10 << 30

    /// True if the disk check needs the total size of the node's logs. That is the case if the free space is a small
    /// share of the disk (below `lowShare`), but a large number of bytes (at least `sufficientFreeBytes`). The check
    /// reports such a disk as nearly full only if the logs are larger than the free space.
    package var needsLogSize: Bool {
        bytes.map { $0.free >= Self.sufficientFreeBytes && $0.freeShare < Self.lowShare } ?? false
    }

    var isExhausted: Bool {
        inodeLevel == .exhausted || byteLevel(logBytes: 0) == .exhausted
    }

    fileprivate func needsAttention(logBytes: Int64) -> Bool {
        state == .offline || inodeLevel != .ample || byteLevel(logBytes: logBytes) != .ample
    }

    /// True if a "no space" error is probably caused by a lack of inodes rather than a lack of bytes. The file system
    /// returns the same error for both causes, so this property compares the percentage of free inodes with the
    /// percentage of free bytes.
    private var lacksInodes: Bool {
        guard let inodes, let bytes else { return false }
        return inodes.freeShare < min(Self.lowShare, bytes.freeShare)
    }

    fileprivate var inodeLevel: Level {
        guard let inodes, inodes.total > 0 else { return .ample }
        if inodes.free < Self.freeMin.inodes || state == .full && lacksInodes { return .exhausted }
        return inodes.freeShare < Self.lowShare ? .low : Self.trend(of: inodes)
    }

    fileprivate func byteLevel(logBytes: Int64) -> Level {
        if state == .full, !lacksInodes { return .exhausted }
        guard let bytes, bytes.total > 0 else { return .ample }
        if bytes.free < Self.freeMin.bytes { return .exhausted }
        let isSufficient = needsLogSize && logBytes <= bytes.free
        return bytes.freeShare < Self.lowShare && !isSufficient ? .low : Self.trend(of: bytes)
    }

    private static func trend(of capacity: Capacity) -> Level {
        capacity.timeLeft.map { $0 < LogGrowth.period } == true ? .runningOut : .ample
    }
}
