internal import Bytes
public import Model
public import Ports
internal import ProducerState
internal import Records

/// Opening a log: sweep what an interrupted change left, open or check the segments, then learn the
/// epochs and the producers.
extension PartitionLog {
    /// Opens the log in `directory`, or prepares one that does not exist yet and is made by its
    /// first append.
    ///
    /// Blocks on the disk; after an unclean stop it reads everything above the recovery point.
    /// - Parameters:
    ///   - topicID: what `partition.metadata` must say; nil takes what it says.
    ///   - progress: hears how many segments are still to be opened or checked.
    /// - Throws: `topicIDMismatch`, `oldFormat`, or `.file`. Damage in the files is mended, not thrown:
    ///   see `opening`.
    public static func open(
        _ partition: TopicPartition, topicID: TopicID?, in directory: String,
        configuration: LogConfiguration = LogConfiguration(), history: LogHistory = LogHistory(),
        on fileSystem: any FileSystem, now: Timestamp, progress: ((Int) -> Void)? = nil
    ) throws(LogError) -> PartitionLog {
        let log = PartitionLog(
            partition, topicID: topicID, directory: directory, configuration: configuration,
            on: fileSystem, startingAt: .zero, state: .absent, now: now)
        log.recoveryPointWritten(history.recoveryPoint)
        log.cleanedUpTo = history.cleanedUpTo
        let entries: [DirectoryEntry]
        do throws(FileError) {
            entries = try fileSystem.list(directory)
        } catch {
            if error.kind == .notFound { return log }
            throw .file(error)
        }
        log.openingProgress = progress
        defer { log.openingProgress = nil }
        let names = entries.filter { !$0.isDirectory }.map(\.name)
        try log.checkTopicID()
        try log.refuseOldFormat(names)
        try log.load(names, history, now)
        // A directory says whose it is from now on: the next topic of that name would take it for its own too.
        if topicID != nil { try log.materialize() }
        // The next start may not believe in the gaps, but it looks at nothing below the recovery point.
        if log.opening.hasGaps { try log.flush() }
        // Thousands are opened at a start, and after a kill each keeps a descriptor until it is synced.
        if fileSystem.descriptorSupply > .ample { try log.complete(log.prepareFlush()) }
        log.releaseFiles()
        return log
    }

    /// Old records lie at the beginning of a log, if anywhere. They are looked for before anything is mended, for they
    /// would count as damage.
    private func refuseOldFormat(_ names: [String]) throws(LogError) {
        let logs = names.compactMap { SegmentFileName($0) }.filter { $0.kind == .log }
        for name in logs.sorted(by: { $0.offset < $1.offset }) {
            let path = PathName.join(directory, name.description)
            let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
            file.watchDisk()
            guard try file.sizeOnDisk() > 0 else { continue }
            return try OldMessage.refuse(in: file, at: 0)
        }
    }

    private func checkTopicID() throws(LogError) {
        state = .present(hasMetadata: false)
        let file = PartitionMetadataFile(in: directory, on: fileSystem)
        do throws(LogError) {
            guard let found = try file.read() else { return }
            if let topicID, topicID != .zero, topicID != found {
                throw .topicIDMismatch(path: file.file.path, found: found, expected: topicID)
            }
            topicID = found
            state = .present(hasMetadata: true)
        } catch .corruptFile(let path, _) {
            // The owner knows the id from the metadata, and the file is written anew.
            opening.filesMended.append(path)
        } catch {
            throw error
        }
    }

    private func load(
        _ names: [String], _ history: LogHistory, _ now: Timestamp
    ) throws(LogError) {
        isCutMarked = names.contains(Self.cutMark)
        copiedUpTo = Self.copiedEnd(in: names)
        let files = try sweep(names)
        try loadEpochs()
        let bases = files.filter { $0.kind == .log }.map(\.offset).sorted()
        guard !bases.isEmpty else {
            try startEmpty(at: history.logStartOffset, now)
            return
        }
        segments = bases.map { base in
            Segment(
                at: base, in: directory, on: fileSystem, isOnDisk: true,
                hasTransactionIndex: files.contains(SegmentFileName(base, .transactionIndex)),
                now: now)
        }
        snapshots = files.filter { $0.kind == .producerSnapshot }.map(\.offset).sorted()
        let checkedFrom = try openSegments(history)
        try rebuildEpochs()
        try settle(history, now)
        cleanedUpTo = min(cleanedUpTo, logEndOffset)
        try loadProducers(upTo: min(checkedFrom ?? logEndOffset, logEndOffset), now: now)
        // The replay may have told sealed segments' transaction indexes anew.
        for segment in segments.dropLast() {
            if let file = try segment.transactionIndex.write() { flushing.noteForCheckpoint(file) }
        }
    }

    /// No segment: a directory that was made and never written.
    private func startEmpty(at start: Offset, _ now: Timestamp) throws(LogError) {
        opening.hasLostSynced = recoveryPointSaved > start && !isCutMarked
        segments = [
            Segment(at: start, in: directory, on: fileSystem, isOnDisk: false, now: now)
        ]
        logStartOffset = start
        cleanedUpTo = min(cleanedUpTo, start)
        durableOffset = start
        recoveryPoint = start
        if epochs.truncateEnd(at: start) { flushing.epochsChanged += 1 }
        try removeSnapshots()
        producers?.truncateFully(at: start)
    }

    /// Where the log begins and ends, once its segments are known.
    private func settle(_ history: LogHistory, _ now: Timestamp) throws(LogError) {
        let wasCut = isCutMarked && opening.bytesCutOff == 0
        opening.hasLostSynced = logEndOffset < history.recoveryPoint && !wasCut
        logStartOffset = max(history.logStartOffset, segments[0].baseOffset)
        if logStartOffset > logEndOffset {
            // The start was moved, and the log behind it lost: nothing of what is left counts.
            try truncateFully(andStartAt: logStartOffset, now: now)
            return
        }
        if opening.wasRecovered {
            durableOffset = min(max(history.recoveryPoint, logStartOffset), logEndOffset)
            flushing.isCutUnsynced = true
            flushing.directoryChanges += 1
            flushing.parentChanges += 1
            // A killed process has written, not synced, them.
            for segment in segments.dropLast() where segment.nextOffset > durableOffset {
                try keepForCommit([try segment.file()], of: segment)
            }
            // Nor has it synced whose the log is, if it was killed before the first sync.
            if history.recoveryPoint == .zero, case .present(hasMetadata: true) = state {
                flushing.isTopicIDUnsynced = true
            }
            // Where an empty log begins is told by names alone, which a killed process need not have synced.
            if size == 0 { durableOffset = min(history.recoveryPoint, logEndOffset) }
        } else {
            durableOffset = logEndOffset
        }
        recoveryPoint = durableOffset
        if epochs.truncateEnd(at: logEndOffset) { flushing.epochsChanged += 1 }
        if epochs.truncateStart(at: logStartOffset) { flushing.epochsChanged += 1 }
    }
}
