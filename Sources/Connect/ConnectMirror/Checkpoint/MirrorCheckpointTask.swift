internal import ClientRuntime
internal import ConnectAPI
internal import ConnectWorker
internal import InternalRecords
internal import Model

/// The task that writes checkpoints for its assigned groups, and optionally commits the offsets in the target cluster.
final class MirrorCheckpointTask: SourceTask {
    private typealias Offsets = [TopicPartition: CommittedOffset]

    private let flow: ReplicationFlow
    private let context: any SourceTaskContext
    private let (source, target): (MirrorCluster, MirrorCluster)
    private let topicFilter: NameFilter
    private let syncReader: InternalTopicReader<OffsetSync>
    /// The offset syncs by target partition.
    private var histories: [TopicPartition: OffsetSyncHistory] = [:]
    /// The last checkpoint of each of the task's groups, by target partition.
    private var checkpoints: [Identifier: [TopicPartition: MirrorCheckpoint]]
    /// The end offsets of the target partitions. An offset sync beyond its partition's end offset is outdated.
    private var targetEnds: [TopicPartition: Offset] = [:]
    private var latencies: [SourcePartition: PluginMetric] = [:]
    private var hasNewLatencies = false
    private var (emission, groupSync): (PeriodicTimer, PeriodicTimer)

    init(_ flow: ReplicationFlow, groups: [Identifier], context: any SourceTaskContext)
        throws(ConnectError)
    {
        (self.flow, self.context, topicFilter) = (flow, context, flow.makeTopicFilter())
        source = try MirrorCluster(.source, of: flow, context: context)
        target = try MirrorCluster(.target, of: flow, context: context)
        checkpoints = Dictionary(groups.map { ($0, [:]) }) { $1 }
        emission = PeriodicTimer(
            "checkpoint", every: MirrorSetting.emitCheckpoints.interval(in: flow.config),
            firstAt: context.uptime)
        groupSync = PeriodicTimer(
            "groupOffsetSync", every: MirrorSetting.syncGroupOffsets.interval(in: flow.config),
            firstAt: context.uptime)
        syncReader = try InternalTopicReader(
            flow.offsetSyncsTopic, in: flow.offsetSyncsSide == .source ? source : target,
            context: context)
        try loadCheckpoints()
    }

    /// Loads the stored checkpoints, which keep translations precise after compaction has removed old offset syncs.
    private func loadCheckpoints() throws(ConnectError) {
        let reader = try InternalTopicReader<MirrorCheckpoint>(
            flow.checkpointsTopic, in: target, context: context)
        do { try reader.readToEnd { checkpoints[$0.group]?[$0.partition] = $0 } } catch {
            // Only log a retriable error, because the task also works without the stored checkpoints.
            guard error.isRetriable else { throw error }
            context.log.warn(
                "checkpointsNotLoaded", ["topic": flow.checkpointsTopic, "cause": error])
        }
    }

    func poll() throws(ConnectError) -> [SourceRecord] {
        if exchange(&hasNewLatencies, with: false) {
            try context.workerServices().publish(Array(latencies.values))
        }
        var records: [SourceRecord] = []
        try emission.runIfDue(context) { () throws(ConnectError) in
            try emitCheckpoints(into: &records)
        }
        // Return the new records now. `checkpoints` already contains them, so an error below would lose them.
        guard records.isEmpty else { return records }
        try groupSync.runIfDue(context, commitOffsetsInTarget)
        try syncReader.poll(for: flow.pollTimeout, addOffsetSync)
        return []
    }

    private func addOffsetSync(_ sync: OffsetSync) {
        histories[flow.remotePartition(sync.partition), default: OffsetSyncHistory()]
            .add(upstream: sync.upstream, downstream: sync.downstream)
    }

    /// Returns true if a checkpoint is invalid because its target partition has since been truncated or recreated.
    private func isOutdated(_ checkpoint: MirrorCheckpoint) -> Bool {
        if let end = targetEnds[checkpoint.partition], checkpoint.downstream > end.rawValue {
            return true
        }
        return histories[checkpoint.partition]?
            .contradicts(upstream: checkpoint.upstream, downstream: checkpoint.downstream) ?? false
    }

    /// Updates `targetEnds`, and discards the offset syncs beyond those end offsets. A recreated target partition that
    /// has no new offset sync yet can be detected only by its lower end offset.
    private func readTargetEndOffsets(of partitions: Set<TopicPartition>) throws(ConnectError) {
        targetEnds = partitions.isEmpty ? [:] : try target.endOffsets(of: partitions.sorted())
        for (partition, end) in targetEnds {
            histories[partition]?.truncate(toTargetEnd: end.rawValue)
        }
    }

    /// Appends a record for each checkpoint that has changed. Returns a warning for each group that cannot be read.
    private func emitCheckpoints(into records: inout [SourceRecord]) throws(ConnectError)
        -> [String]
    {
        let results = try source.performEach("read group offsets", for: Array(checkpoints.keys)) {
            try await $0.listGroupOffsets($1)
        }
        // Read the offset-syncs topic to its end, because a later sync can invalidate earlier syncs.
        try syncReader.readToEnd(addOffsetSync)
        var consumed: Set<TopicPartition> = []
        for case (_, .success(let offsets)) in results {
            consumed.formUnion(offsets.keys.map(flow.remotePartition))
        }
        try readTargetEndOffsets(of: consumed.filter { histories[$0] != nil })
        var warnings: [String] = []
        for (group, result) in results {
            switch result {
            case .success(let offsets):
                for checkpoint in try newCheckpoints(of: group, offsets) {
                    let key: SourcePartition = [
                        "group": .string(group.text),
                        "topic": .string(checkpoint.partition.topic.text),
                        "partition": .int32(checkpoint.partition.partition),
                    ]
                    records.append(
                        try checkpoint.sourceRecord(
                            in: flow.checkpointsTopic, of: key, at: context.currentTimeMillis))
                    checkpoints[group]?[checkpoint.partition] = checkpoint
                }
            case .failure(let error):
                warnings.append(
                    "Group \(group) gets no checkpoints, because its offsets cannot be read: \(error)"
                )
                context.log.warn("groupOffsetsNotRead", ["group": group, "cause": "\(error)"])
            }
        }
        return warnings
    }

    /// Translates a group's offsets into checkpoints. A checkpoint moves backwards only if the group's offset has moved
    /// backwards, or if the previous checkpoint is outdated.
    private func newCheckpoints(of group: Identifier, _ offsets: Offsets) throws(ConnectError)
        -> [MirrorCheckpoint]
    {
        var found: [MirrorCheckpoint] = []
        for (partition, committed) in offsets.sorted(by: { $0.key < $1.key })
        where try topicFilter.accepts(partition.topic.text) {
            let upstream = committed.offset.rawValue
            let remote = flow.remotePartition(partition)
            let last = checkpoints[group]?[remote]
            let mustReplace = last.map(isOutdated) ?? false
            // Without an offset sync, offset 0 is the only translation that certainly skips no record.
            guard let downstream = histories[remote]?.translate(upstream) ?? (mustReplace ? 0 : nil)
            else { continue }
            if let last, !mustReplace, upstream >= last.upstream, downstream <= last.downstream {
                continue
            }
            found.append(
                MirrorCheckpoint(
                    group: group, remote, upstream: upstream, downstream: downstream,
                    metadata: committed.metadata))
        }
        return found
    }

    /// Commits the checkpoints of groups that have no members in the target cluster. An offset never moves backwards,
    /// because the group may have made progress there (KIP-545).
    private func commitOffsetsInTarget() throws(ConnectError) -> [String] {
        try readTargetEndOffsets(of: Set(checkpoints.values.flatMap(\.keys)))
        // Read the latest offset syncs. If a recreated partition has grown past a checkpoint, only the syncs show it.
        try syncReader.readToEnd(addOffsetSync)
        let valid = checkpoints.mapValues {
            $0.filter { targetEnds[$0.key] != nil && !isOutdated($0.value) }
        }
        let groups = Array(valid.filter { !$0.value.isEmpty })
        let results = try target.performEach("commit group offsets", for: groups) { admin, group in
            do {
                guard try await admin.describeGroup(group.key).members.isEmpty else { return }
            } catch ClientError.rejected(.groupIdNotFound, _) {
                // The group does not exist in the target cluster yet. The offset commit will create it.
            }
            let current = try await admin.listGroupOffsets(group.key)
            let offsets: Offsets = group.value
                .filter { $0.value.downstream > current[$0.key]?.offset.rawValue ?? -1 }
                .mapValues { CommittedOffset(Offset($0.downstream), metadata: $0.metadata) }
            let failures = try await admin.alterGroupOffsets(group.key, offsets).compactMap(
                \.failure)
            // UNKNOWN_MEMBER_ID means that a member has joined since the group was described.
            for failure in failures {
                guard case .rejected(.unknownMemberId, _) = failure else { throw failure }
            }
        }
        var warnings: [String] = []
        for case (let group, .failure(let error)) in results {
            warnings.append(
                "The offsets of group \(group.key) cannot be committed in cluster \(target.alias): \(error)"
            )
            context.log.warn("groupOffsetsNotCommitted", ["group": group.key, "cause": "\(error)"])
        }
        return warnings
    }

    var needsRecordCommits: Bool { true }

    func commitRecord(_ record: SourceRecord, position: RecordPosition?) {
        let key = record.sourcePartition
        guard let time = record.record?.timestamp, let group = key["group"]?.string,
            let topic = key["topic"]?.string, let partition = key["partition"]?.integer
        else { return }
        let labels = flow.metricLabels(topic: topic, partition: Int32(clamping: partition))
        latencies[key] = PluginMetric(
            .checkpointLatency, labels: labels + [("group", group)],
            value: context.currentTimeMillis - time)
        hasNewLatencies = true
    }

    func stop() {}
}
