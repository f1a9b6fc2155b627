internal import LogStorage
internal import Model
internal import Ports
internal import Telemetry

extension Shard {
    /// One kind of offset of every log here, by directory.
    func offsets(_ kind: OffsetCheckpoint.Kind) -> [DirectoryID: [TopicPartition: Offset]] {
        var offsets: [DirectoryID: [TopicPartition: Offset]] = [:]
        for partition in partitions.values + twins {
            let offset: Offset
            switch kind {
            case .highWatermark: offset = partition.highWatermark
            case .recoveryPoint: offset = partition.log.recoveryPointTaken()
            case .logStart: offset = partition.log.logStartOffset
            case .cleaner:
                guard partition.log.cleanedUpTo > .zero else { continue }
                offset = partition.log.cleanedUpTo
            }
            offsets[partition.directory.id, default: [:]][partition.name] = offset
        }
        return offsets
    }

    /// The directory's checkpoint files say `points`, of that round: logs that waited for that may go on.
    func recoveryPointsWritten(
        _ points: [TopicPartition: Offset], in directory: DirectoryID, of round: Int
    ) {
        // What a later one brings to the files may be more than this.
        guard round == recoveryRound else { return }
        for partition in partitionsInOrder where partition.directory.id == directory {
            guard let point = points[partition.name] else { continue }
            let waited = partition.log.isRecoveryPointLowered
            // While an earlier namesake may be in the files, none of the rows counts.
            guard !partition.directory.mayInherit(partition.name) else { continue }
            partition.log.recoveryPointWritten(point)
            if waited, !partition.log.isRecoveryPointLowered { fetchAgain(partition) }
            do throws(LogError) {
                try partition.log.unmarkCut()
                try partition.log.unmarkCopy()
            } catch {
                partition.storageFailed(error)
            }
        }
    }

    /// What is done to all logs, a few in each turn.
    enum Round {
        /// Removes what retention no longer keeps, and what lies below the start of the log.
        case retention
        /// Makes everything durable that a recovery would have to check.
        case checkpoints
    }

    /// Begins a round, unless one of its kind is under way.
    func begin(_ round: Round) {
        if rounds.insert(round).inserted { goOn(round, with: partitionsInOrder[...]) }
    }

    /// How long a round may keep the loop at a time, and how long it waits where it cannot go on.
    private static let upkeepTurnMax = Duration.milliseconds(2)
    /// Each may open three files before it gives any back.
    private static let checkpointsMaxWhenScarce = 4

    private func goOn(_ round: Round, with waiting: ArraySlice<Partition>) {
        var waiting = waiting
        let began = loop.clock
        while let partition = waiting.first, !isClosed {
            guard loop.clock - began <= Self.upkeepTurnMax else {
                let bound = LoopBound((self, waiting), on: loop)
                return bound.post { shard, waiting in shard.goOn(round, with: waiting) }
            }
            guard partitions[partition.key] !== partition || visit(partition, in: round) else {
                loop.arm(at: loop.clock + Self.upkeepTurnMax) { [waiting] in
                    self.goOn(round, with: waiting)
                }
                return
            }
            waiting.removeFirst()
        }
        rounds.remove(round)
    }

    /// False if it has to wait for descriptors.
    private func visit(_ partition: Partition, in round: Round) -> Bool {
        switch round {
        case .retention:
            guard descriptors.mayOpenFiles() else { return false }
            removeOldSegments(of: partition)
        case .checkpoints:
            // A disk that hangs is waited for until it is offline.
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

    /// Forgets producers that have been silent for too long.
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
        partition.fetchWatches.noteChange()
        // A leader sends readers to a follower for what it believes that to have (KIP-392).
        fetchAgain(partition)
        remove(removal, of: partition)
    }

    /// Renames a log's old files now, and removes them after `file.delete.delay.ms`.
    func remove(_ removal: SegmentRemoval, of partition: Partition) {
        let (fileSystem, log) = (node.world.fileSystem, node.log)
        let (directory, name, me) = (partition.directory, partition.name, LoopBound(self, on: loop))
        func run(_ step: @escaping @Sendable () throws(FileError) -> Void) {
            directory.background.perform {
                // A sync that failed tells of it once: the next would succeed.
                guard !directory.isOffline else { return }
                do throws(FileError) {
                    try step()
                } catch {
                    guard error.kind == .noSpace || error.kind == .notFound else {
                        let failure = LogError.file(error)
                        return me.post { $0.failed(directory, failure, name) }
                    }
                    log.warn("segmentsNotRemoved", ["cause": error])
                }
            }
        }
        guard !directory.isFull else {
            // The room is wanted now.
            run { () throws(FileError) in try removal.perform(on: fileSystem) }
            return
        }
        run { () throws(FileError) in try removal.rename(on: fileSystem) }
        loop.arm(at: loop.now + partition.settings.deleteDelay) {
            run { () throws(FileError) in try removal.perform(on: fileSystem) }
        }
    }
}
