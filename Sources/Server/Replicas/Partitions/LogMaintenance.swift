package import LogDirectories
package import LogManager
package import LogStorage
internal import Metadata
package import Model
internal import Ports
internal import ProducerState
internal import Replication
internal import ServerCore
internal import Telemetry

/// Performs the periodic work on a shard's logs: checkpoints, retention, producer expiration and ISR shrinking.
package final class LogMaintenance: LogMaintainer {
    unowned let replicaManager: ReplicaManager
    let context: ShardContext
    package var recoveryRounds: [DirectoryID: Int] = [:]
    private var isApplyingRetention = false
    /// The log directories in which a periodic flush of the logs is running. That flush advances the logs' recovery
    /// points.
    private var checkpointing: Set<DirectoryID> = []
    /// The log directories in which a background check for deleted active segment files is running.
    private var checkingSegments: Set<DirectoryID> = []
    private var idleLogs = IdleLogRotation()
    /// The partitions whose retention waits for a `TimestampCheck`.
    private var checkingTimestamps: Set<PartitionKey> = []
    /// The file removals that wait for `file.delete.delay.ms`, keyed by an ascending sequence number.
    private var delayedRemovals: [Int: (directory: LogDirectoryHandle, remove: () -> Void)] = [:]
    private var delayedRemovalCount = 0

    init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
    }

    /// Proposes removing followers that have lagged for longer than `maxLag` from their ISRs. Called periodically.
    package func shrinkLaggingISRs(maxLag: Duration) {
        let now = context.loop.now
        for partition in replicaManager.partitionsInOrder {
            if let change = partition.leader?.shrinkIfLagging(maxLag: maxLag, now: now)
                ?? partition.leader?.recoveryFinished()
            {
                replicaManager.propose(change, for: partition)
            }
        }
    }

    package func releaseDescriptorsIfDue() { replicaManager.descriptors.beginRoundsIfDue() }

    package func directoryFailed(_ directory: DirectoryID) {
        for peer in replicaManager.peers { peer.post { $0.goOffline(directory) } }
        context.controlPlane?.run { $0.directoryFailed(directory) }
    }

    /// Returns the offsets of the given checkpoint kind for every log of this shard, by directory.
    package func offsets(_ kind: OffsetCheckpoint.Kind) -> [DirectoryID: CheckpointEntries] {
        let directories = replicaManager.storage.directories
        var entries = directories.map { _ in [CheckpointEntries.Entry]() }
        for partition in [replicaManager.partitionsInOrder, replicaManager.placement.duplicateLogs]
            .joined()
        {
            let offset: Offset
            switch kind {
            case .highWatermark: offset = partition.beginHighWatermarkCheckpoint()
            case .recoveryPoint: offset = partition.log.beginRecoveryPointCheckpoint()
            case .logStart: offset = partition.log.earliestOffset
            case .cleaner:
                guard partition.log.cleanedUpTo > .zero else { continue }
                offset = partition.log.cleanedUpTo
            }
            guard let index = directories.firstIndex(where: { $0 === partition.directory }) else {
                preconditionFailure("a replica must be in one of the broker's log directories")
            }
            entries[index].append(.init(partition.name, offset))
        }
        var offsets: [DirectoryID: CheckpointEntries] = [:]
        for (index, directory) in directories.enumerated() {
            if kind == .highWatermark {
                entries[index] += unopenedEmptyLogs(in: directory).map { .init($0, .zero) }
            }
            if !entries[index].isEmpty { offsets[directory.id] = CheckpointEntries(entries[index]) }
        }
        return offsets
    }

    /// Returns the empty logs whose replicas cannot be opened yet, because the metadata has not arrived or another
    /// directory is offline. Their checkpoint entries must remain, because nothing else shows where they belong.
    private func unopenedEmptyLogs(in directory: LogDirectoryHandle) -> Set<TopicPartition> {
        let placement = replicaManager.placement
        if placement.isFirstImage { return directory.emptyLogs }
        guard replicaManager.storage.hasOffline else { return [] }
        let names = placement.replicasWithoutLog.compactMap { key in
            context.image.topic(key.topicID).map { TopicPartition($0.name, key.partition) }
        }
        return directory.emptyLogs.intersection(names)
    }

    /// Unblocks the logs that were waiting for their recovery points from checkpoint round `round` to be written to the
    /// directory's checkpoint file.
    package func recoveryPointsWritten(
        _ points: CheckpointEntries, in directory: DirectoryID, of round: Int
    ) {
        // Ignore an outdated round. A later round may write higher recovery points than these.
        guard round == recoveryRounds[directory, default: 0] else { return }
        var rest = points.sorted[...]
        for partition in replicaManager.partitionsInOrder where partition.directory.id == directory
        {
            rest = rest.drop { $0.name < partition.name }
            guard let point = rest.first?.offset, rest.first?.name == partition.name else {
                continue
            }
            let waited = partition.log.isRecoveryPointLowered
            // The entries are not valid while the files may still list an earlier partition of the same name, or a high
            // watermark above the log end offset.
            guard !partition.directory.hasStaleCheckpoints(partition.name) else { continue }
            partition.log.recoveryPointWritten(point)
            if waited, !partition.log.isRecoveryPointLowered {
                replicaManager.followerListener?.followerOffsetsChanged(partition)
            }
        }
    }

    /// Starts a maintenance pass over all logs, unless a pass of the same kind is in progress.
    package func begin(_ round: MaintenanceRound) {
        switch round {
        case .retention:
            guard !isApplyingRetention else { return }
            isApplyingRetention = true
            applyRetention(to: replicaManager.partitionsInOrder[...])
        case .checkpoints:
            let partitions = replicaManager.partitionsInOrder
            for directory in replicaManager.storage.directories
            where checkpointing.insert(directory.id).inserted {
                checkpoint(partitions, in: directory)
            }
        case .activeSegments:
            idleLogs.beginRound(
                logCount: replicaManager.partitions.count * replicaManager.peers.count)
            for directory in replicaManager.storage.directories where !directory.isOffline {
                checkActiveSegments(in: directory)
            }
        }
    }

    /// Checks whether the file of any active segment in `directory` has been deleted. Appends to a deleted file
    /// succeed, but a restart would lose their records. The check runs on the directory's background thread.
    private func checkActiveSegments(in directory: LogDirectoryHandle) {
        guard !context.isClosed, checkingSegments.insert(directory.id).inserted else { return }
        let files = replicaManager.partitionsInOrder.enumerated().compactMap {
            index, partition -> (key: PartitionKey, path: String)? in
            guard idleLogs.isDue(logAt: index) || partition.log.needsCheckpoint,
                partition.directory === directory, !partition.isOffline,
                !partition.replacement.isSwapping
            else { return nil }
            return partition.log.activeSegmentPath.map { (partition.key, $0) }
        }
        let (fileSystem, me) = (context.node.world.fileSystem, LoopBound(self, on: context.loop))
        directory.background.perform {
            let missing = Set(files.filter { !fileSystem.exists($0.path) }.map(\.key))
            me.post { $0.confirmDeletedSegments(of: missing, in: directory.id) }
        }
    }

    /// Checks on the event loop whether the active segment files of the partitions in `keys` are really missing. A
    /// background thread did not find these files, but a log may just have been truncated, moved or deleted during that
    /// thread's check.
    private func confirmDeletedSegments(of keys: Set<PartitionKey>, in directory: DirectoryID) {
        checkingSegments.remove(directory)
        guard !keys.isEmpty, !context.isClosed else { return }
        for partition in replicaManager.partitionsInOrder where keys.contains(partition.key) {
            partition.checkSegmentFiles()
        }
    }

    /// Flushes the logs of one log directory in the background, so that their recovery points can advance. Each
    /// directory is flushed separately, so a hung disk does not delay the other directories.
    private func checkpoint(_ partitions: [Partition], in directory: LogDirectoryHandle) {
        let began = context.loop.now
        let writeBack = replicaManager.groupCommit.writeBack(of: directory)
        writeBack.checkpoint(partitions.filter { $0.directory === directory }) { [self] in
            checkpointing.remove(directory.id)
            guard context.loop.now - began >= LogMaintenanceScheduler.recoveryPointDelay else {
                return
            }
            context.controlPlane?.run { $0.requestCheckpoints() }
        }
    }

    /// After a retention pass has run for this long, it yields the event loop before it continues with the next
    /// partition.
    private static let maintenanceTimeSlice = Duration.milliseconds(2)
    /// The initial and the maximum delay before the broker tries again to apply retention, if too few file descriptors
    /// are free.
    private static let descriptorBackoff = (
        initial: Duration.milliseconds(2), max: Duration.milliseconds(500)
    )

    /// Applies retention to the partitions in `waiting`. `retryCount` is the number of consecutive attempts that have
    /// found no free file descriptors.
    private func applyRetention(to waiting: ArraySlice<Partition>, retryCount: Int = 0) {
        var (waiting, retryCount) = (waiting, retryCount)
        let began = context.loop.clock
        while let partition = waiting.first, !context.isClosed {
            guard context.loop.clock - began <= Self.maintenanceTimeSlice else {
                let bound = LoopBound((self, waiting), on: context.loop)
                return bound.post { maintenance, waiting in maintenance.applyRetention(to: waiting)
                }
            }
            if replicaManager.partitions[partition.key] === partition {
                guard replicaManager.descriptors.mayOpenFiles() else {
                    let backoff = Self.descriptorBackoff
                    let delay = backoff.initial.doubled(retryCount, upTo: backoff.max)
                    context.loop.scheduleTimer(at: context.loop.clock + delay) {
                        [waiting, retryCount] in
                        self.applyRetention(to: waiting, retryCount: retryCount + 1)
                    }
                    return
                }
                retryCount = 0
                partition.checkSegmentFiles()
                removeOldSegments(of: partition)
                if partition.directory.isLowOnSpace, !partition.isOffline {
                    do throws(LogError) {
                        try partition.log.endPreallocation()
                    } catch {
                        partition.storageFailed(error)
                    }
                }
            }
            waiting.removeFirst()
        }
        isApplyingRetention = false
    }

    package func removeOldSegments(of partition: Partition) {
        guard partition.role != .idle else { return }
        do throws(LogError) {
            removeSegmentsBelowStart(of: partition)
            guard !context.isDeletionHeld else { return }
            partition.forgetRemoteSegmentsIfDisabled()
            // Retention skips a mirrored topic, because its log start offset follows the source cluster.
            if !partition.isMirrored,
                let removal = try partition.log.deleteOldSegments(
                    highWatermark: partition.highWatermark, now: context.loop.wallTime,
                    isPermitted: { partition.decideRemoval(of: $0, .retention).isPermitted })
            {
                handleDeletedSegments(removal, of: partition)
            }
            replicaManager.remoteLogs?.applyLocalRetention(to: partition)
            try checkTimestamps(of: partition)
        } catch {
            partition.storageFailed(error)
        }
    }

    /// Runs the check that retention needs for the partition's oldest segment, if any, and applies retention again.
    private func checkTimestamps(of partition: Partition) throws(LogError) {
        guard !checkingTimestamps.contains(partition.key),
            let check = try partition.log.pendingTimestampCheck(now: context.loop.wallTime)
        else { return }
        checkingTimestamps.insert(partition.key)
        let bound = LoopBound((self, partition, partition.log), on: context.loop)
        partition.runOnCleanerThread {
            let result = Result { () throws(LogError) in try check.run() }
            bound.post { maintenance, partition, log in
                maintenance.checkingTimestamps.remove(partition.key)
                guard !maintenance.context.isClosed, !partition.isOffline, partition.log === log,
                    !log.isClosed
                else { return }
                do throws(LogError) {
                    try log.complete(check, with: result)
                    maintenance.removeOldSegments(of: partition)
                } catch {
                    partition.storageFailed(error)
                }
            }
        }
    }

    /// Deletes the segments that lie entirely below the log start offset.
    func removeSegmentsBelowStart(of partition: Partition) {
        do throws(LogError) {
            guard let removal = try partition.log.deleteSegmentsBelowStart() else { return }
            handleDeletedSegments(removal, of: partition)
        } catch {
            partition.storageFailed(error)
        }
    }

    /// Removes the state of producers that have been idle for longer than `producer.id.expiration.ms`.
    package func removeExpiredProducers() {
        for partition in replicaManager.partitionsInOrder where partition.role != .idle {
            let count = partition.log.producers?.count
            partition.log.removeExpiredProducers(now: context.loop.wallTime)
            if partition.log.producers?.count != count { replicaManager.recount(partition) }
        }
    }

    /// Reports and removes the segments that the log of `partition` has dropped.
    package func handleDeletedSegments(_ removal: SegmentRemoval, of partition: Partition) {
        context.node.log.info(
            "segmentsDeleted",
            [
                "partition": partition.name, "files": removal.count,
                "logStart": partition.log.logStartOffset.rawValue,
            ])
        partition.fetchWatches.recordChange()
        // Send the new log start offset to the leader, which uses it to choose preferred read replicas (KIP-392).
        replicaManager.followerListener?.followerOffsetsChanged(partition)
        remove(removal, of: partition)
    }

    /// Renames the files of deleted segments now, and removes them after `file.delete.delay.ms`.
    package func remove(_ removal: SegmentRemoval, of partition: Partition) {
        let (fileSystem, log) = (context.node.world.fileSystem, context.node.log)
        let (directory, name, me) = (
            partition.directory, partition.name, LoopBound(self, on: context.loop)
        )
        func run(_ step: @escaping @Sendable () throws(FileError) -> Void) {
            directory.background.perform {
                // Skip a failed directory. A sync error is reported only once, so another sync would appear to succeed.
                guard !directory.isOffline else { return }
                do throws(FileError) {
                    try step()
                } catch {
                    guard error.kind == .noSpace || error.kind == .notFound else {
                        let failure = LogError.file(error)
                        return me.post { $0.replicaManager.failDirectory(directory, failure, name) }
                    }
                    log.warn("segmentDeleteFailed", ["cause": error])
                }
            }
        }
        guard !directory.isLowOnSpace else {
            run { () throws(FileError) in try removal.perform(on: fileSystem) }
            return
        }
        run { () throws(FileError) in try removal.rename(on: fileSystem) }
        delayRemoval(in: directory, by: partition.settings.deleteDelay) {
            run { () throws(FileError) in try removal.perform(on: fileSystem) }
        }
    }

    /// Runs `remove` after `delay`, or earlier if the directory becomes low on space.
    func delayRemoval(
        in directory: LogDirectoryHandle, by delay: Duration, _ remove: @escaping () -> Void
    ) {
        delayedRemovalCount += 1
        let number = delayedRemovalCount
        delayedRemovals[number] = (directory, remove)
        context.loop.scheduleTimer(at: context.loop.now + delay) {
            self.delayedRemovals.removeValue(forKey: number)?.remove()
        }
    }

    package func endDeleteDelays() {
        guard !context.isClosed else { return }
        for number in delayedRemovals.filter(\.value.directory.isLowOnSpace).keys.sorted() {
            delayedRemovals.removeValue(forKey: number)?.remove()
        }
    }
}
