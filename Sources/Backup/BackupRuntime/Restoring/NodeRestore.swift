package import BackupCore
internal import Bytes
internal import InternalRecords
internal import LogDirectories
package import LogStorage
internal import Model
internal import Ports
internal import ProducerState
internal import Records
internal import TextFormats

/// Restores one node's partition logs from a backup (docs/design/backup.md).
///
/// Disk I/O is synchronous and blocks the restore's event loop. Downloads continue in the meantime, because the object
/// store client has its own threads.
///
/// After the logs are restored, the caller must format the log directories with the cluster metadata from the
/// `RestorePlan`. A node cannot use unformatted directories.
package final class NodeRestore {
    /// A log that the node stores.
    private struct Replica {
        let partition: RestorePlan.Partition
        let directory: String
        let log: PartitionLog
    }

    /// The number of bytes that are read between two updates of the progress file. A resumed restore repeats at most
    /// this much work.
    package var checkpointBytes: Int64 = 1 << 30
    /// Called with a range of offsets that cannot be restored because backup objects are damaged. Returns true if the
    /// restore may continue without these offsets.
    package var acceptsLoss: (LostRange) -> Bool = { _ in false }
    /// The partitions that this node stores.
    package let partitions: [RestorePlan.Partition]
    private let plan: RestorePlan
    private let source: LocatedPoint
    private let location: BackupLocation
    private let directories: RestoreDirectories
    private let localStarts: [LogID: LogContinuation]
    private var progress: RestoreProgress
    private var replicas: [LogID: Replica] = [:]
    private var locks: [any DirectoryLock] = []
    private var bytesSinceCheckpoint: Int64 = 0
    /// The sequence number of the first backup object that has not been restored completely. If the restore is run
    /// again, it resumes at this object.
    ///
    /// An object is not restored completely if it is damaged, or if some of its batches are newer than the restore
    /// point.
    private var firstUnfinishedObject: Int64?
    /// For each log, the first offset that could not be restored because a backup object is damaged. If the operator
    /// runs the restore again, the new run starts at this offset, in case the object has been repaired.
    private var firstLostOffsets: [LogID: Offset] = [:]
    /// The time of the newest restore point in the backup objects that have been written to disk so far. If the disk
    /// fills up before the restore is complete, the error message suggests this earlier restore point, because its data
    /// is known to fit.
    private var writtenPointTime = Timestamp.none

    /// Checks the log directories and reads the progress of an earlier restore. The initializer does not write to disk.
    ///
    /// - Parameter localStarts: For each partition whose older records stay in tiered storage, the offset at which the
    ///   local log starts, and the log's state at that offset.
    package init(
        _ plan: RestorePlan, from source: LocatedPoint, in location: BackupLocation,
        into directories: RestoreDirectories, localStarts: [LogID: LogContinuation] = [:]
    ) throws(BackupError) {
        self.plan = plan
        self.source = source
        self.location = location
        self.directories = directories
        self.localStarts = localStarts
        partitions = plan.partitions.filter { $0.replicas.contains(directories.nodeID) }
        let sequence = plan.point.manifest.name.sequence
        let starts = localStarts.map { " \($0.key.rawValue):\($0.value.offset.rawValue)" }.sorted()
        let place = Array(
            "\(directories.nodeID.rawValue) \(directories.logDirectories)\(starts.joined())".utf8)
        let layout = "\(plan.layoutID)-\(CRC32C.checksum(place))"
        progress = RestoreProgress(layout: layout, pointSequence: sequence)
        let stored = try onDisk {
            try directories.checkUnused(for: plan.point.time)
            return try RestoreProgress.read(
                in: directories.metadataDirectory, on: directories.fileSystem)
        }
        guard let stored, stored.layout == layout, stored.pointSequence <= sequence else { return }
        progress.nextSequence = min(stored.nextSequence, sequence + 1)
        for partition in partitions {
            let name = partition.name.description
            if let log = stored.logs[name], log.id == partition.source?.id {
                progress.logs[name] = log
            } else if let id = partition.source?.id, id < stored.nextLogID {
                // The restore is resuming an earlier run, but the saved progress does not cover this partition. The
                // earlier run may thus have skipped the partition's batches in the backup objects that it read. Start
                // again at the first object, so that these batches are restored.
                progress.nextSequence = 0
            }
        }
    }

    private var fileSystem: any FileSystem { directories.fileSystem }
    private var now: Timestamp { location.loop.wallTime }

    /// The sequence numbers of the backup objects that the restore has to read.
    package var sequences: Range<Int64> {
        let end = source.sequences.upperBound
        return (partitions.isEmpty ? end : progress.nextSequence)..<end
    }

    /// The offsets that still have to be restored to this node's logs.
    package var selection: RestoreSelection {
        let sources = partitions.compactMap(\.source)
        var restored: [LogID: Offset] = [:]
        for source in sources {
            let end = progress.logs[source.log.partition.description]?.end ?? .zero
            restored[source.id] = max(end, localStarts[source.id]?.offset ?? .zero)
        }
        return RestoreSelection(sources, of: plan.point, restored: restored)
    }

    /// Restores the node's logs from the backup, and then unlocks the log directories.
    ///
    /// - Parameters:
    ///   - onProgress: Receives the size in bytes of each backup object that has been processed.
    ///   - format: Formats the log directories. It is called after a successful restore, before they are unlocked.
    package func run(
        onProgress: @escaping (Int64) -> Void, format: @escaping () throws(BackupError) -> Void,
        then: @escaping BackupLocation.Completion<Void>
    ) {
        let selection = selection
        let scan = ObjectScan(sequences, of: source.chain, in: location, selection: selection) {
            selection.needs($0)
        }
        scan.acceptsLoss = acceptsLoss
        func end(_ result: Result<Void, BackupError>) {
            for replica in replicas.values { replica.log.closeWithoutSync() }
            for lock in locks { lock.release() }
            then(result)
        }
        do { try onDisk(openLogs) } catch { return end(.failure(error)) }
        scan.forEach { [self] object throws(BackupError) in
            firstUnfinishedObject = firstUnfinishedObject ?? scan.damages.first?.object.sequence
            try onDisk { try append(object) }
            onProgress(object.size)
        } then: { [self] result in
            end(
                Result { () throws(BackupError) in
                    try result.get()
                    try onDisk(closeLogs)
                    try format()
                })
        }
    }

    /// Runs `body`, and converts a disk error to a `BackupError` that includes a remedy.
    private func onDisk<Value>(_ body: () throws -> Value) throws(BackupError) -> Value {
        do { return try body() } catch let error as BackupError {
            throw error
        } catch {
            let isFull =
                (error as? LogError)?.isNoSpace ?? ((error as? FileError)?.kind == .noSpace)
            throw BackupError("The restore has stopped: \(error). \(remedy(isDiskFull: isFull))")
        }
    }

    private func remedy(isDiskFull: Bool) -> String {
        let again = "run the command again with --time \(plan.point.time.iso8601)"
        guard isDiskFull else {
            return "Remove the cause and \(again), or empty the log directories."
        }
        let resume = "Free some space and \(again), which resumes the restore."
        guard writtenPointTime != .none, writtenPointTime < plan.point.time else { return resume }
        return "\(resume) The nearest point whose objects have fit on the disk is --time "
            + "\(writtenPointTime.iso8601). Empty the log directories before you restore that point."
    }

    // MARK: Steps

    private func openLogs() throws {
        progress.nextLogID = plan.point.state.nextLogID
        for partition in partitions {
            guard let source = partition.source else { continue }
            let name = partition.name.description
            progress.logs[name] = progress.logs[name] ?? .init(id: source.id, end: .zero)
        }
        locks = try directories.begin(progress)
        var segmentSizes: [Identifier: Int] = [:]
        for case .config(let config) in plan.point.settings where config.name == "segment.bytes" {
            segmentSizes[config.resourceName] = config.value.flatMap { Int32($0) }.map(Int.init)
        }
        for partition in partitions {
            guard let source = partition.source else { continue }
            let end = progress.logs[partition.name.description]?.end ?? .zero
            let replica = try open(partition, durableEnd: end, segmentSizes[partition.name.topic])
            replicas[source.id] = replica
            // An earlier run of the restore may have written to this log. Keep only the part that the progress file
            // records as restored. The rest may not have been synced to disk. It may also contain transaction markers
            // that are valid only for the restore point of the earlier run.
            try replica.log.truncate(to: end, now: now)
            let start = source.cut.offsets.lowerBound
            if let state = localStarts[source.id], replica.log.logEndOffset < state.offset {
                try replica.log.restart(from: state, remoteStart: start, now: now)
            } else if replica.log.logEndOffset < start {
                try replica.log.truncateFully(andStartAt: start, now: now)
            }
            try releaseFilesIfScarce(of: replica.log)
        }
    }

    private func open(
        _ partition: RestorePlan.Partition, durableEnd: Offset, _ segmentBytes: Int?
    ) throws -> Replica {
        let directory = plan.directory(of: partition.name, among: directories.logDirectories)
        let path = PathName.join(directory, partition.name.description)
        var configuration = LogConfiguration()
        configuration.reservesAhead = false
        if let segmentBytes, segmentBytes > 0 { configuration.segmentBytes = segmentBytes }
        let history = LogCheckpointState(recoveryPoint: durableEnd)
        let log = try PartitionLog.open(
            partition.name, topicID: partition.topicID, in: path, configuration: configuration,
            history: history, on: fileSystem, now: now)
        guard log.logEndOffset >= durableEnd else {
            throw BackupError(
                "\(path) has lost records since an earlier restore. Empty the log directories, and "
                    + "restore again.")
        }
        return Replica(partition: partition, directory: directory, log: log)
    }

    private func append(_ chunk: LogChunk) throws {
        guard let replica = replicas[chunk.log], let cut = replica.partition.source?.cut,
            replica.log.logEndOffset < cut.offsets.upperBound
        else { return }
        let batches = try chunk.batches(in: replica.log.logEndOffset..<cut.offsets.upperBound)
        _ = try replica.log.append(replicated: batches, now: now)
        try releaseFilesIfScarce(of: replica.log)
    }

    private func replace(_ lost: LostRange) throws {
        guard let log = replicas[lost.log]?.log else { return }
        firstLostOffsets[lost.log] = firstLostOffsets[lost.log] ?? lost.offsets.lowerBound
        let open = (log.producers?.sortedEntries ?? []).filter { $0.transactionFirstOffset != nil }
        let batches = try lost.replacementBatches(
            aborting: open.map { ($0.producerID, $0.epoch) }, leaderEpoch: log.latestEpoch ?? .zero)
        for batch in batches { _ = try log.append(replicated: batch, now: now) }
        try releaseFilesIfScarce(of: log)
    }

    private func append(_ object: ScannedObject) throws {
        for part in object.parts {
            switch part {
            case .records(let chunk): try append(chunk)
            case .lost(let range): try replace(range)
            }
        }
        let sequence = object.manifest.name.sequence
        let isUnfinished = object.manifest.chunks.contains { chunk in
            replicas[chunk.log]?.partition.source.map {
                chunk.offsets.upperBound > $0.cut.offsets.upperBound
            } ?? false
        }
        if isUnfinished { firstUnfinishedObject = firstUnfinishedObject ?? sequence }
        writtenPointTime = object.manifest.newestPointTime
        bytesSinceCheckpoint += object.size
        if bytesSinceCheckpoint >= checkpointBytes { try checkpoint(nextSequence: sequence + 1) }
    }

    /// Syncs a log and closes its files if file descriptors are running low. A log keeps its files open until the files
    /// are synced, and a node can have more logs than file descriptors.
    private func releaseFilesIfScarce(of log: PartitionLog) throws {
        guard fileSystem.descriptorPressure > .ample else { return }
        try log.flush()
        log.releaseFiles()
    }

    private func checkpoint(nextSequence: Int64) throws {
        for (id, replica) in replicas.sorted(by: { $0.key < $1.key }) {
            // An empty log needs a segment file, because only the file's name records the log's offset.
            if replica.log.size == 0 { try replica.log.createFiles() }
            try replica.log.flush()
            try releaseFilesIfScarce(of: replica.log)
            progress.logs[replica.partition.name.description] = .init(
                id: id, end: firstLostOffsets[id] ?? replica.log.logEndOffset)
        }
        progress.nextSequence = firstUnfinishedObject ?? nextSequence
        try progress.write(in: directories.metadataDirectory, on: fileSystem)
        bytesSinceCheckpoint = 0
    }

    /// Appends the final transaction markers and the group offsets, and closes the logs. Then writes the checkpoint
    /// files that a clean shutdown would write.
    private func closeLogs() throws {
        try checkpoint(nextSequence: source.sequences.upperBound)
        var starts: [String: [TopicPartition: Offset]] = [:]
        var ends: [String: [TopicPartition: Offset]] = [:]
        for partition in partitions {
            let replica =
                try partition.source.flatMap { replicas[$0.id] }
                ?? open(partition, durableEnd: .zero, nil)
            let (log, offsets) = (
                replica.log, partition.source?.cut.offsets ?? Offset.zero..<Offset.zero
            )
            guard log.logEndOffset >= offsets.upperBound else {
                throw BackupError(
                    "The backup lacks offsets of \(partition.name). Run `martlet backup verify`.")
            }
            for batch in try plan.closingBatches(of: partition, at: log.logEndOffset) {
                _ = try log.append(replicated: batch, now: now)
            }
            _ = try log.advanceLogStart(to: offsets.lowerBound)
            try log.createFiles()
            starts[replica.directory, default: [:]][partition.name] = log.earliestOffset
            ends[replica.directory, default: [:]][partition.name] = log.logEndOffset
            try log.flush()
            try log.close()
        }
        for directory in directories.logDirectories {
            for (kind, offsets) in [
                (OffsetCheckpoint.Kind.logStart, starts), (.recoveryPoint, ends),
                (.highWatermark, ends),
            ] {
                try OffsetCheckpoint(kind, in: directory, on: fileSystem).write(
                    offsets[directory] ?? [:])
            }
            try CleanShutdownFile(in: directory, on: fileSystem).write(brokerEpoch: .none)
        }
        try directories.markRestored()
    }
}
