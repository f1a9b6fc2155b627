internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports

/// The logs of one log directory that `OfflineHandOver` has recovered and closed, so that Apache Kafka can take over
/// the directory. This type also collects the offsets that must be written to the directory's checkpoint files.
struct ClosedLogs {
    private let directory: LogDirectory
    private let contents: LogDirectory.Contents
    private let handOver: OfflineHandOver
    private var checkpoints: [OffsetCheckpoint.Kind: [TopicPartition: Offset]] = [:]
    private(set) var names: Set<TopicPartition> = []
    private(set) var obstacles: [HandOverObstacle] = []
    /// The logs that Kafka cannot assign to a topic, because they have no topic ID.
    private(set) var unusableLogs: [(partition: TopicPartition, path: String)] = []

    init(
        in directory: LogDirectory, with contents: LogDirectory.Contents,
        for handOver: OfflineHandOver
    ) {
        self.directory = directory
        self.contents = contents
        self.handOver = handOver
    }

    /// Recovers a log and closes it, which writes and syncs its indexes, its leader epochs and its producer state.
    mutating func recoverAndClose(_ name: TopicPartition, at path: String) throws(LogError) {
        var history = contents.checkpointState(of: name)
        history.replayedJournals = handOver.replayedJournals
        for journal in handOver.journals.values {
            journal.addEvidence(aboutLogAt: path, to: &history)
        }
        guard try !ReadOnlyLog(in: path, on: directory.fileSystem).usesLegacyFormat() else {
            return record(name, history, highWatermark: contents.highWatermarks[name] ?? .zero)
        }
        var salvage = SalvagePolicy(
            store: SetAsideStore(in: directory.path, on: directory.fileSystem),
            highWatermark: contents.highWatermarks[name] ?? .zero, keepsCorruptRanges: true)
        salvage.reportRemoval = handOver.reportRemoval
        var log = try open(name, at: path, history, salvage)
        guard log.topicID != nil else {
            log.closeWithoutSync()
            unusableLogs.append((name, path))
            // If the log was never synced, a missing topic ID is normal after a crash, because the ID becomes durable
            // only with the first sync. Otherwise, report the missing ID as a reason why Apache Kafka must not start on
            // this directory.
            if !contents.wasNeverSynced(name) { obstacles.append(.missingTopicID(name)) }
            return
        }
        if let obstacle = HandOverObstacle(log) { obstacles.append(obstacle) }
        if handOver.acceptsLoss, !log.health.damagedRanges.isEmpty {
            // Apache Kafka will use this log next, and would truncate it at the first corrupt record batch. To prevent
            // that truncation, reopen the log and discard the corrupt batches. The operator has agreed to lose these
            // batches.
            try log.close()
            try directory.forgetRegistration()
            history.wasCleanShutdown = false
            log = try LogSalvage.run(salvage, now: handOver.now) { policy throws(LogError) in
                try open(name, at: path, history, policy)
            }.log
        }
        try log.close()
        let closed = LogCheckpointState(
            recoveryPoint: log.recoveryPoint, logStartOffset: log.earliestOffset,
            cleanedUpTo: log.cleanedUpTo)
        let highWatermark = max(contents.highWatermarks[name] ?? .zero, log.earliestOffset)
        record(name, closed, highWatermark: min(highWatermark, log.logEndOffset))
    }

    private func open(
        _ name: TopicPartition, at path: String, _ history: LogCheckpointState,
        _ salvage: SalvagePolicy
    ) throws(LogError) -> PartitionLog {
        var configuration = LogConfiguration()
        configuration.adoptsRemoteSegments = handOver.adoptsRemoteSegments
        return try PartitionLog.open(
            name, topicID: nil, in: path, configuration: configuration, history: history,
            salvage: salvage, newID: LogIdentity(UUID.random(handOver.random)),
            on: directory.fileSystem, now: handOver.now)
    }

    private mutating func record(
        _ name: TopicPartition, _ state: LogCheckpointState, highWatermark: Offset
    ) {
        names.insert(name)
        checkpoints[.recoveryPoint, default: [:]][name] = state.recoveryPoint
        checkpoints[.logStart, default: [:]][name] = state.logStartOffset
        checkpoints[.highWatermark, default: [:]][name] = highWatermark
        if state.cleanedUpTo > .zero {
            checkpoints[.cleaner, default: [:]][name] = state.cleanedUpTo
        }
    }

    /// Durably rewrites the checkpoint files, so that they contain the offsets that were recorded for the closed logs.
    func writeCheckpoints() throws(LogError) {
        for kind in OffsetCheckpoint.Kind.allCases {
            var rows = checkpoints[kind] ?? [:]
            if kind == .highWatermark { rows[.metadata] = try checkpointedMetadataEnd() }
            try onDisk { () throws(FileError) in try directory.write(kind, rows) }
        }
    }

    /// Reads the metadata log's entry in the high watermark checkpoint file, and returns the entry's offset. Returns
    /// nil if the entry is missing or the file is corrupt. A controller uses this offset to detect that its metadata
    /// log is outdated (docs/design/quorum.md).
    private func checkpointedMetadataEnd() throws(LogError) -> Offset? {
        do throws(LogError) {
            return try OffsetCheckpoint(
                .highWatermark, in: directory.path, on: directory.fileSystem
            )
            .metadataOffset()
        } catch .corruptFile {
            return nil
        } catch {
            throw error
        }
    }
}
