internal import LogStorage
internal import Model
internal import Ports
internal import Telemetry

extension Shard {
    /// Returns the offsets of the given checkpoint kind for every log of this shard, by directory.
    func offsets(_ kind: OffsetCheckpoint.Kind) -> [DirectoryID: [TopicPartition: Offset]] {
        var offsets: [DirectoryID: [TopicPartition: Offset]] = [:]
        for partition in partitions.values + duplicateLogs {
            let offset: Offset
            switch kind {
            case .highWatermark: offset = partition.highWatermark
            case .recoveryPoint: offset = partition.log.beginRecoveryPointCheckpoint()
            case .logStart: offset = partition.log.logStartOffset
            case .cleaner:
                guard partition.log.cleanedUpTo > .zero else { continue }
                offset = partition.log.cleanedUpTo
            }
            offsets[partition.directory.id, default: [:]][partition.name] = offset
        }
        return offsets
    }

    /// Unblocks logs that were waiting for the directory's checkpoint files, which now contain the `points` of `round`.
    func recoveryPointsWritten(
        _ points: [TopicPartition: Offset], in directory: DirectoryID, of round: Int
    ) {
        // Ignore an outdated round. A later round may write higher recovery points than these.
        guard round == recoveryRound else { return }
        for partition in partitionsInOrder where partition.directory.id == directory {
            guard let point = points[partition.name] else { continue }
            let waited = partition.log.isRecoveryPointLowered
            // The entries are not valid while the files may still list an earlier partition of the same name.
            guard !partition.directory.hasStaleCheckpoints(partition.name) else { continue }
            partition.log.recoveryPointWritten(point)
            if waited, !partition.log.isRecoveryPointLowered { followerOffsetsChanged(partition) }
            do throws(LogError) {
                try partition.log.removeTruncationMarker()
                try partition.log.removeCopyMarker()
            } catch {
                partition.storageFailed(error)
            }
        }
    }

    /// A maintenance pass over all logs, which processes a few logs per loop iteration.
    enum MaintenanceRound {
        /// Deletes segments that exceed the retention limits or are below the log start offset.
        case retention
        /// Syncs everything that recovery would otherwise have to validate.
        case checkpoints
    }

    /// Starts a round unless one of the same kind is in progress.
    func begin(_ round: MaintenanceRound) {
        if rounds.insert(round).inserted { continueRound(round, with: partitionsInOrder[...]) }
    }

    /// The longest time that a round may occupy the loop at once. Also the retry delay when the round is blocked.
    private static let maintenanceTimeSlice = Duration.milliseconds(2)
    /// The limit on checkpoints in flight when descriptors are scarce. Each may open three files before it closes any.
    private static let checkpointsMaxWhenScarce = 4

    private func continueRound(_ round: MaintenanceRound, with waiting: ArraySlice<Partition>) {
        var waiting = waiting
        let began = loop.clock
        while let partition = waiting.first, !isClosed {
            guard loop.clock - began <= Self.maintenanceTimeSlice else {
                let bound = LoopBound((self, waiting), on: loop)
                return bound.post { shard, waiting in shard.continueRound(round, with: waiting) }
            }
            guard partitions[partition.key] !== partition || visit(partition, in: round) else {
                loop.scheduleTimer(at: loop.clock + Self.maintenanceTimeSlice) { [waiting] in
                    self.continueRound(round, with: waiting)
                }
                return
            }
            waiting.removeFirst()
        }
        rounds.remove(round)
    }

    /// Processes one partition. Returns false if the round must wait for file descriptors.
    private func visit(_ partition: Partition, in round: MaintenanceRound) -> Bool {
        switch round {
        case .retention:
            guard descriptors.mayOpenFiles() else { return false }
            removeOldSegments(of: partition)
        case .checkpoints:
            // If a disk hangs, the round waits here until its directory goes offline.
            let count = groupCommit.checkpointCounts[partition.directory.id, default: 0]
            if count >= Self.checkpointsMaxWhenScarce, descriptors.isUrgent, !partition.isOffline {
                return false
            }
            groupCommit.checkpoint(partition)
        }
        return true
    }

    func removeOldSegments(of partition: Partition) {
        guard partition.role != .idle else { return }
        do throws(LogError) {
            removeSegmentsBelowStart(of: partition)
            let removal = try partition.log.deleteOldSegments(
                highWatermark: partition.highWatermark, now: loop.wallTime)
            if let removal { deleted(removal, of: partition) }
        } catch {
            partition.storageFailed(error)
        }
    }

    /// Removes segments all of whose records were deleted.
    func removeSegmentsBelowStart(of partition: Partition) {
        do throws(LogError) {
            guard let removal = try partition.log.deleteSegmentsBelowStart() else { return }
            deleted(removal, of: partition)
        } catch {
            partition.storageFailed(error)
        }
    }

    /// Removes the state of producers that have been idle for longer than `producer.id.expiration.ms`.
    func removeExpiredProducers() {
        for partition in partitionsInOrder where partition.role != .idle {
            partition.log.removeExpiredProducers(now: loop.wallTime)
        }
    }

    private func deleted(_ removal: SegmentRemoval, of partition: Partition) {
        node.log.info(
            "segmentsDeleted",
            [
                "partition": partition.name, "files": removal.count,
                "logStart": partition.log.logStartOffset.rawValue,
            ])
        partition.fetchWatches.recordChange()
        // Send the new log start offset to the leader, which uses it to choose preferred read replicas (KIP-392).
        followerOffsetsChanged(partition)
        remove(removal, of: partition)
    }

    /// Renames a log's old files now, and removes them after `file.delete.delay.ms`.
    func remove(_ removal: SegmentRemoval, of partition: Partition) {
        let (fileSystem, log) = (node.world.fileSystem, node.log)
        let (directory, name, me) = (partition.directory, partition.name, LoopBound(self, on: loop))
        func run(_ step: @escaping @Sendable () throws(FileError) -> Void) {
            directory.background.perform {
                // Skip a failed directory. A sync error is reported only once, so another sync would appear to succeed.
                guard !directory.isOffline else { return }
                do throws(FileError) {
                    try step()
                } catch {
                    guard error.kind == .noSpace || error.kind == .notFound else {
                        let failure = LogError.file(error)
                        return me.post { $0.failDirectory(directory, failure, name) }
                    }
                    log.warn("segmentDeleteFailed", ["cause": error])
                }
            }
        }
        guard !directory.isFull else {
            // The disk is full, so delete the files without the delay.
            run { () throws(FileError) in try removal.perform(on: fileSystem) }
            return
        }
        run { () throws(FileError) in try removal.rename(on: fileSystem) }
        loop.scheduleTimer(at: loop.now + partition.settings.deleteDelay) {
            run { () throws(FileError) in try removal.perform(on: fileSystem) }
        }
    }
}
