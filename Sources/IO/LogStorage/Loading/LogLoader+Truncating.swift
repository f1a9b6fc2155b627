internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import Records
internal import Replication

/// The steps of log recovery that remove bytes from the end of a log or a segment.
extension LogLoader {
    /// Applies the `RemovalPolicy` to records that log recovery is about to remove. Returns true if the caller must set
    /// the records aside. Call this method before changing the log.
    ///
    /// - Parameter offsets: The offsets of the records, or nil for bytes that contain no valid batch.
    @discardableResult
    func decideRemoval(of offsets: Range<Offset>?, _ reason: RemovalReason) -> Bool {
        RemovalPolicy.decideInRecovery(on: offsets, in: log.partition, reason) {
            salvage?.reportRemoval($0)
        }
    }

    /// Truncates the log at `point`, which is in the active segment, and removes the `later` segments.
    ///
    /// - Parameter committedEnd: All records below this offset are known to be committed.
    func cutLog(
        at point: LogPoint, removing later: [Segment], isLoss: Bool, committedEnd: Offset
    ) throws(LogError) {
        let segment = log.active
        let search = try segment.isOnDisk ? Self.search(in: segment) : nil
        var end = try search?.firstValidBatch(from: point.position).flatMap {
            position throws(LogError) in
            try search?.chain(from: position).nextOffset
        }
        var moved: [Segment] = []
        for segment in later where segment.isOnDisk {
            defer { segment.release() }
            let search = try Self.search(in: segment)
            guard search.end > 0 else { continue }
            moved.append(segment)
            end = try search.chain(from: 0).nextOffset ?? segment.baseOffset
        }
        let removed = point.position..<max(point.position, search?.end ?? 0)
        let offsets = end.flatMap { $0 > point.offset ? point.offset..<$0 : nil }
        let reason: RemovalReason = isLoss ? .corruption : .tornWrite(hasValidBatches: end != nil)
        if !removed.isEmpty || !moved.isEmpty, decideRemoval(of: offsets, reason) {
            // Set the removed data aside. The truncated bytes of this segment are copied to a new file in the set-aside
            // entry, and the later segment files are moved there.
            //
            // `first` is the offset in the new file's name, and is normally the truncation offset. The name must not
            // collide with the name of a moved segment. In a corrupt log, segments can overlap, so keep `first` below
            // the base offset of the first moved segment.
            let first = max(
                point.segment,
                min(point.offset, moved.first.map { $0.baseOffset - 1 } ?? point.offset))
            let tail = log.tail(
                first..<max(first, end ?? first), copying: removed, of: segment, moving: moved)
            // Decide whether to report the truncated records as a loss of committed data. If `policy` is `.keep`, this
            // replica can fetch the records again from the leader, so they are not lost yet. The replica then reports a
            // loss only if it becomes the leader before it has fetched the records.
            let wasCommitted = policy != .keep && (isLoss || point.offset < committedEnd)
            let destination = try salvage?.setAside(
                tail, of: log, wasCommitted ? .committed : .possiblyCommitted, now: now)
            for segment in moved.reversed() { try log.moveLogFile(of: segment, to: destination) }
            if !moved.isEmpty { try log.syncDestination(destination) }
        }
        for segment in later.reversed() { try log.removeFiles(of: segment) }
        if !later.isEmpty { try log.syncDirectory() }
        try segment.truncate(to: point)
        log.recoveryReport.wasRecovered = true
        log.recoveryReport.truncatedBytes += removed.count
        log.recoveryReport.segmentsRemoved += later.count(where: \.isOnDisk)
    }

    /// Removes the invalid bytes after the last batch of a sealed segment.
    func removeRemainder(of segment: Segment) throws(LogError) {
        let search = try Self.search(in: segment)
        if decideRemoval(of: nil, .corruption) {
            try keepForDiagnosis(segment.size..<search.end, of: segment, at: segment.recordsEnd)
        }
        try segment.truncateFile(to: segment.size)
        try syncing { () throws(FileError) in try search.file.sync() }
    }

    private static func search(in segment: Segment) throws(LogError) -> BatchSearch {
        let file = try segment.file()
        return BatchSearch(file: file, end: Int(try file.sizeOnDisk()))
    }

    /// Saves a copy of the damaged `bytes` of the batch at `offset`, for later diagnosis. The copy goes into the
    /// set-aside store.
    private func keepForDiagnosis(_ bytes: Range<Int>, of segment: Segment, at offset: Offset)
        throws(LogError)
    {
        do throws(LogError) {
            let tail = log.tail(offset..<offset, copying: bytes, of: segment, moving: [])
            try salvage?.setAside(tail, of: log, .noLoss, now: now)
        } catch {
            // The copy is only for diagnosis, so a full disk must not prevent the recovery.
            guard error.isNoSpace else { throw error }
        }
    }
}
