public import Model
internal import Ports
internal import ProducerState
internal import Records

/// Cutting the log at its end: a follower whose history parts from the leader's, and a snapshot in
/// place of the log.
///
/// A truncation lowers the recovery point. Until the lower one is in the checkpoint file, a crash
/// could take bytes appended later for checked ones. So the owner writes the checkpoint before it
/// appends again (`isRecoveryPointLowered`); many partitions that are truncated together share one
/// write. Until then a mark in the log's directory tells a start why the log ends below its recovery
/// point: else that is damage, and the broker no longer counts as having what it promised.
extension PartitionLog {
    static let cutMark = ".martlet_cut"

    /// Removes everything at and above `offset`. In the middle of a batch the whole batch goes.
    ///
    /// Answers whether anything was removed. Blocks on the disk for a moment where segments go.
    @discardableResult
    public func truncate(to offset: Offset, now: Timestamp) throws(LogError) -> Bool {
        try checkOpen()
        precondition(offset >= .zero, "a place in a log")
        guard offset < logEndOffset else {
            // An epoch that began here and wrote nothing may still be of the other history.
            if epochs.truncateEnd(at: offset) { flushing.epochsChanged += 1 }
            return false
        }
        guard offset >= segments[0].baseOffset else {
            try truncateFully(andStartAt: offset, now: now)
            return true
        }
        try endCleaning()
        try markCut(from: offset)
        // Segments go from the last on, so that a crash on the way leaves no gap.
        let last = segmentIndex(for: offset)
        let removed = segments.count - 1 > last
        while segments.count - 1 > last {
            try removeFiles(of: active)
            segments.removeLast()
        }
        if removed { try syncDirectory() }
        try active.truncate(to: offset)
        cutBookkeeping(to: logEndOffset)
        if let file = active.openLogFile { flushing.note([file], upTo: logEndOffset) }
        try truncateProducers(to: logEndOffset, now: now)
        return true
    }

    /// Removes everything; the next offset is `offset`. Blocks on the disk for a moment; but where the log's directory
    /// is new, the next commit makes it durable, and until then nothing counts as that.
    public func truncateFully(andStartAt offset: Offset, now: Timestamp) throws(LogError) {
        try checkOpen()
        precondition(offset >= .zero, "a place in a log")
        try endCleaning()
        try settleRemovals()
        try markCut(from: min(offset, logStartOffset))
        let segment = Segment(
            at: offset, in: directory, on: fileSystem, isOnDisk: false, now: now)
        // The empty segment's name is what tells a restart where the log begins: it is there before the others go, but
        // for one that has it.
        let hasNamesake = segments.contains { $0.isOnDisk && $0.baseOffset == offset }
        let wasOnDisk = isOnDisk
        let isWanted = wasOnDisk || offset > .zero
        if isWanted, !hasNamesake { try make(segment) }
        for old in segments.reversed() where old.isOnDisk { try removeFiles(of: old) }
        if hasNamesake { try make(segment) }
        segments = [segment]
        logStartOffset = offset
        cleanedUpTo = .zero
        durableOffset = isDirectoryDurable ? offset : .zero
        recoveryPoint = durableOffset
        epochs.removeAll()
        flushing.generation += 1
        if wasOnDisk { flushing.forgetAll() }
        flushing.epochsChanged += 1
        try removeSnapshots()
        producers?.truncateFully(at: offset)
        guard isOnDisk, isDirectoryDurable else { return }
        _ = try writeEpochs(isDurable: true)
        try syncDirectory()
    }

    private func markCut(from offset: Offset) throws(LogError) {
        guard isOnDisk, offset < recoveryPointSaved else { return }
        isCutMarked = true
        do throws(FileError) {
            try fileSystem.leaveMark(Self.cutMark, in: directory)
        } catch {
            // A full disk must let a log be cut; a false alarm is the worst that comes of it.
            guard error.kind == .noSpace else { throw .file(error) }
        }
    }

    /// Takes the mark of a truncation away, if there is one and the checkpoint file has the lower recovery point.
    public func unmarkCut() throws(LogError) {
        guard isCutMarked, isOnDisk, !isRecoveryPointLowered else { return }
        try removeIfPresent(PathName.join(directory, Self.cutMark))
        isCutMarked = false
        flushing.directoryChanges += 1
    }

    private func cutBookkeeping(to end: Offset) {
        logStartOffset = min(logStartOffset, end)
        cleanedUpTo = min(cleanedUpTo, end)
        durableOffset = min(durableOffset, end)
        if recoveryPoint > end { recoveryPoint = end }
        flushing.generation += 1
        flushing.isCutUnsynced = true
        flushing.clip(to: end)
        if epochs.truncateEnd(at: end) { flushing.epochsChanged += 1 }
    }

    func syncDirectory() throws(LogError) {
        let directory = directory
        try syncing { () throws(FileError) in try fileSystem.syncDirectory(directory) }
        flushing.directorySynced = flushing.directoryChanges
    }

    /// Removes a segment's files; those that do not exist are fine.
    func removeFiles(of segment: Segment) throws(LogError) {
        segment.release()
        flushing.directoryChanges += 1
        // The log goes last: indexes without a log are swept at the next start, a log without is
        // rebuilt.
        for kind in segment.fileKinds.reversed() { try removeIfPresent(segment.path(kind)) }
    }

    func removeIfPresent(_ path: String) throws(LogError) {
        do throws(FileError) {
            try fileSystem.remove(path)
        } catch {
            guard error.kind == .notFound else { throw .file(error) }
        }
    }
}

extension Segment {
    /// Cuts everything from the batch that reaches `offset` on; the segment is open again.
    func truncate(to offset: Offset) throws(LogError) {
        guard isOnDisk else { return }
        let position = try position(of: offset)
        let end = try header(at: position).map { min(offset, $0.baseOffset) } ?? offset
        recents.removeAll()
        hints.removeAll()
        try offsetIndex.truncate(to: end)
        try timeIndex.truncate(to: end)
        try transactionIndex.truncate(to: end)
        try truncateFile(to: position)
        size = position
        nextOffset = end
        bytesSinceIndexEntry = 0
        if position == 0 { firstTimestamp = nil }
        try measureTail()
        nextOffset = end
        recents.note(end, at: position)
    }
}
