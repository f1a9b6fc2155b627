internal import BackupCore
internal import Bytes
package import Configuration
package import InternalRecords
package import Metadata
package import Model

/// The decisions that change a mirror. Each method derives a `ClusterMirrorChange` from one metadata image and from the
/// responses of the source cluster or of the destination's leaders. The controller rejects the change if the mirror has
/// changed since that image.
package struct MirrorPlanner {
    typealias TopicChange = ClusterMirrorChange.TopicChange

    /// The minimum distance by which the destination's leader epochs must exceed the source topic's highest leader
    /// epoch. If the distance is smaller, the mirror raises the destination's epochs until the distance is
    /// `epochMargin`.
    static let epochMarginMin: Int64 = 10
    static let epochMargin: Int64 = 100

    package let image: MetadataImage
    package let mirror: ClusterMirror
    package let settings: MirrorSettings
    /// The ID of the destination cluster.
    let clusterID: String
    /// The settings of this broker, which supply the defaults of the destination's topic configs.
    let broker: BrokerSettings

    package init(
        _ mirror: ClusterMirror, in image: MetadataImage, settings: MirrorSettings,
        clusterID: String, broker: BrokerSettings
    ) {
        (self.mirror, self.image, self.settings) = (mirror, image, settings)
        (self.clusterID, self.broker) = (clusterID, broker)
    }

    /// Returns a `ClusterMirrorChange` with the changes in `topics`. `detached` lists the topics whose failover begins
    /// with this change. If no mirrored topic remains, the change also clears the mirror's topic patterns. The mirror
    /// then adds no new topics, even if an unreachable source cluster becomes reachable again.
    func change(_ topics: [TopicChange], detaching detached: [MirroredTopic] = [])
        -> ClusterMirrorChange
    {
        var change = ClusterMirrorChange(
            mirrorName: mirror.name, expectedRevision: mirror.revision,
            followedConfigs: settings.followedConfigs, topics: topics)
        let ids = Set(detached.map(\.id))
        if !ids.isEmpty,
            mirror.topics.allSatisfy({ $0.state.phase.isDetached || ids.contains($0.id) })
        {
            var definition = mirror.definition
            definition.includedTopics = []
            change.definition = definition.encoded()
        }
        return change
    }

    /// Returns the metadata change that moves a topic to another phase. A topic that is no longer copied keeps the time
    /// of its last failover cut.
    func change(_ topic: MirroredTopic, to phase: MirrorPhase, failure: String = "") -> TopicChange
    {
        var state = topic.state
        // When copying stops, store the time of the topic's last failover cut in its state, because the mirror's later
        // cuts omit the topic. Skip this for `logTruncation`, which an existing empty topic enters before copying
        // begins.
        if !phase.isCopying, phase != .logTruncation {
            (state.cutTimeMs, state.isInCut) = (mirror.cutTime(of: state).rawValue, false)
        }
        (state.phase, state.failure) = (phase, failure.truncated(toBytes: 2_000))
        return TopicChange(name: topic.name, topicID: topic.id.uuid, state: state.encoded())
    }

    // MARK: Progress of the destination

    /// Returns the metadata change that moves topics to their next mirror phase once their partition leaders in this
    /// cluster are ready, or nil if no topic is ready. These phase changes work even if the source cluster is
    /// unreachable.
    package func advance(_ progress: MirrorProgress) -> ClusterMirrorChange? {
        let ready = mirror.topics.filter { advance($0, progress) != nil }
        let hashes = aclHashes(of: ready.filter { $0.state.phase == .stopping }.map(\.name))
        let changes = ready.compactMap { topic in
            var topic = topic
            topic.state.failoverAclHashes = hashes[topic.name] ?? []
            return advance(topic, progress)
        }
        return changes.isEmpty ? nil : change(cancellingSwitchAfterFailure(changes))
    }

    /// Returns `changes`, extended to cancel the whole planned failover (`--switch`) if one of its topics enters the
    /// phase `failed`. Otherwise the failed topic would stay in the source cluster, while the other topics would move
    /// to this cluster.
    private func cancellingSwitchAfterFailure(_ changes: [TopicChange]) -> [TopicChange] {
        let failed = Set(
            changes.filter { MirroredTopicState(configValues: [$0.state.base64])?.phase == .failed }
                .map(\.name))
        let switching = mirror.topics.filter { $0.state.phase == .switching }
        guard switching.contains(where: { failed.contains($0.name) }) else { return changes }
        let cancelled = switching.filter { !failed.contains($0.name) }
        let names = Set(cancelled.map(\.name))
        return changes.filter { !names.contains($0.name) }
            + cancelled.map { change($0, to: .mirroring) }
    }

    private func advance(_ topic: MirroredTopic, _ progress: MirrorProgress) -> TopicChange? {
        var topic = topic
        let indexes = topic.state.partitions.indices
        if topic.state.phase.isCopying || topic.state.phase == .logAlignment,
            let failed = indexes.compactMap({ progress[topic.id, $0] }).first(where: \.isFailed)
        {
            return change(
                topic, to: .failed, failure: "Partition \(failed.index): \(failed.problem)")
        }
        guard let reports = progress.all(of: topic.id, count: indexes.count) else { return nil }
        if topic.state.phase == .logTruncation || topic.state.phase == .stopping {
            guard isShareStateTruncated(progress) else { return nil }
        }
        switch topic.state.phase {
        case .logAlignment where reports.allSatisfy({ $0.sharedEndOffset >= 0 }):
            for index in indexes {
                topic.state.partitions[index].endOffset = reports[index].sharedEndOffset
                // The records that both clusters share can end inside a transaction. Hide all records from
                // `read_committed` consumers until the mirror has found offsets that split no transaction.
                topic.state.partitions[index].stableOffset = 0
            }
            return change(topic, to: .logTruncation)
        case .logTruncation where reports.allSatisfy(\.isAligned) && areAllOffsetsLowered(progress):
            return change(topic, to: .mirroring)
        case .stopping
        where reports.allSatisfy(\.isAligned) && unfinishedGroups(of: topic, progress).isEmpty:
            return finishFailover(of: topic, reports)
        case .logAlignment, .logTruncation, .mirroring, .paused, .switching, .stopping, .stopped,
            .failed:
            return nil
        }
    }

    /// Returns the groups whose copied offsets this cluster's group coordinators have not committed yet, for a topic
    /// that is failing over (phase `stopping`).
    package func unfinishedGroups(of topic: MirroredTopic, _ progress: MirrorProgress)
        -> [Identifier]
    {
        let groups = image.mirroredGroupOffsets(of: topic.id).groups.map(\.groupID)
        guard let count = image.topic(named: TopicSelection.offsetsTopic)?.partitionCount else {
            return groups
        }
        let finished = finishedOffsetsPartitions(progress)
        return groups.filter {
            !finished.contains(CoordinatorPartitioner.partition(of: $0, among: count))
        }
    }

    /// Returns true if all group coordinators have moved back the committed offsets that pointed beyond the truncated
    /// logs.
    private func areAllOffsetsLowered(_ progress: MirrorProgress) -> Bool {
        let count = image.topic(named: TopicSelection.offsetsTopic)?.partitionCount ?? 0
        return finishedOffsetsPartitions(progress).isSuperset(of: 0..<Int32(count))
    }

    /// Returns true if all share coordinators have discarded the delivery state of the records that the mirror has
    /// truncated.
    package func isShareStateTruncated(_ progress: MirrorProgress) -> Bool {
        let count = image.topic(named: TopicSelection.shareStateTopic)?.partitionCount ?? 0
        let finished = progress.reports.filter { $0.revision >= mirror.revision }
            .flatMap(\.finishedShareStatePartitions)
        return Set(finished).isSuperset(of: 0..<Int32(count))
    }

    private func finishedOffsetsPartitions(_ progress: MirrorProgress) -> Set<Int32> {
        // Ignore the reports of brokers that have an older revision of the mirror's metadata, because these brokers may
        // not know the topic's current phase.
        Set(
            progress.reports.filter { $0.revision >= mirror.revision }
                .flatMap(\.finishedOffsetsPartitions))
    }

    /// Returns the metadata change that completes a topic's failover and makes the topic writable. The change records,
    /// for each partition, the offset at which the records that were copied from the source end.
    private func finishFailover(of topic: MirroredTopic, _ reports: [ClusterMirrorReport.Partition])
        -> TopicChange
    {
        var (topic, failure) = (topic, topic.state.failure)
        // Store no failover epoch if the operator has cancelled a failback, because the topic then lacks the source
        // cluster's newer records. Without that epoch, the source cluster does not treat this topic as the result of a
        // failover, and the operator can start the failback again.
        if topic.state.partitions.contains(where: \.keepsOwnRecords) {
            topic.state.failoverEpoch = -1
        }
        for (index, report) in reports.enumerated() {
            var cut = topic.state.partitions[index]
            let end = report.sharedEndOffset
            guard end >= 0 else { continue }
            if end < cut.endOffset, !cut.keepsOwnRecords {
                failure =
                    "Partition \(index) ended at offset \(end), before the cut at offset "
                    + "\(cut.endOffset). Transactions with records in that range are incomplete."
            }
            // `end` can be greater than the planned end offset `cut.endOffset`, because the truncation does not split a
            // record batch that spans that offset.
            cut.stableOffset = cut.stableOffset < cut.endOffset ? min(cut.stableOffset, end) : end
            (cut.endOffset, cut.failoverMarkerCount) = (end, max(0, report.logEndOffset - end))
            cut.logStartOffset = min(cut.logStartOffset, end)
            topic.state.partitions[index] = cut
        }
        var result = change(topic, to: .stopped, failure: failure)
        result.groupOffsets = MirroredGroupOffsets().encoded()
        return result
    }

    // MARK: Changes of the source

    /// Returns the metadata change that adapts the mirrored topics to the source cluster's topics, partition counts,
    /// leader epochs and configs, or nil if nothing differs. Before it submits the change, the caller must verify that
    /// all source brokers return the metadata in `source`.
    ///
    /// - Parameter configs: The source cluster's configs of the topics that are due for a config comparison.
    package func follow(
        _ source: [Identifier: SourceTopic], configs: [Identifier: SourceTopicConfigs]
    )
        -> ClusterMirrorChange?
    {
        let changes = mirror.topics.compactMap { topic -> TopicChange? in
            guard topic.state.phase.isCopying || topic.state.phase == .logAlignment else {
                return nil
            }
            guard let found = source[topic.name] else {
                let cause =
                    "The source no longer has the topic, or no longer grants DESCRIBE on it."
                return change(topic, to: .failed, failure: cause)
            }
            guard found.id.uuid == topic.state.sourceTopicID,
                found.partitionCount >= topic.state.partitions.count
            else {
                let cause = "The source's topic has been deleted and created again."
                return change(topic, to: .failed, failure: cause)
            }
            return follow(found, configs[topic.name], in: topic)
        }
        return changes.isEmpty ? nil : change(cancellingSwitchAfterFailure(changes))
    }

    private func follow(
        _ source: SourceTopic, _ configs: SourceTopicConfigs?, in topic: MirroredTopic
    )
        -> TopicChange?
    {
        var state = topic.state
        let added = source.partitionCount - state.partitions.count
        state.partitions += repeatElement(.init(), count: added)
        var result = TopicChange(name: topic.name, topicID: topic.id.uuid, state: state.encoded())
        var lowest = Int64.max
        image.topic(topic.id)?.forEachPartition {
            lowest = min(lowest, Int64($1.leaderEpoch.rawValue))
        }
        if added > 0 || lowest < Int64(source.highestLeaderEpoch.rawValue) + Self.epochMarginMin {
            result.minLeaderEpoch = Self.leaderEpoch(above: source)
        }
        // Copy the configs only while the topic's records are being copied. A failback must not change the retention or
        // compaction settings before the partition leaders have verified the records that both clusters share.
        if let configs, state.phase.isCopying {
            result.configs = configChanges(of: topic.name, to: configs).changes
        }
        return result.minLeaderEpoch > 0 || !result.configs.isEmpty ? result : nil
    }

    static func leaderEpoch(above source: SourceTopic) -> Int32 {
        Int32(clamping: Int64(source.highestLeaderEpoch.rawValue) + epochMargin)
    }

    /// The topics whose planned failover (`--switch`) was cancelled or has failed. These topics may still be read-only
    /// in the source cluster, so the mirror must restore their configs there.
    package var topicsToUnfence: [MirroredTopic] {
        mirror.topics.filter {
            !$0.state.replacedConfigs.isEmpty && $0.state.phase != .switching
                && !$0.state.phase.isDetached
        }
    }

    /// Returns a problem message for each source topic that an earlier planned failover (`--switch`) has left
    /// read-only, if the mirror cannot restore the topic's former configs. The former configs are lost if the mirrored
    /// topic's state was deleted during the planned failover.
    package func problems(withFencesOf configs: [Identifier: SourceTopicConfigs]) -> [String] {
        mirror.topics.filter {
            $0.state.phase == .mirroring && $0.state.replacedConfigs.isEmpty
                && configs[$0.name]?.isFenced == true
        }.map {
            "The source's topic \($0.name) is read-only because of an earlier switch. Repeat the switch, or "
                + "delete max.message.bytes and compression.type from that topic in the source."
        }
    }

    /// Returns the metadata change that records that the source cluster's topics are writable again after a cancelled
    /// planned failover (`--switch`).
    package func finishUnfencing() -> ClusterMirrorChange {
        change(
            topicsToUnfence.map { topic in
                var state = topic.state
                state.replacedConfigs = []
                return TopicChange(name: topic.name, topicID: topic.id.uuid, state: state.encoded())
            })
    }
}
