internal import Bytes
internal import Model
internal import Ports
internal import ProducerState
internal import Records
internal import Replication

/// The steps of log recovery that change or remove batches. Each step first sets aside a copy of the original bytes.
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

    // MARK: Cutting the log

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
            let destination = try setAside(tail, wasCommitted ? .committed : .possiblyCommitted)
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

    // MARK: Logs without another replica

    /// Repairs corrupt batch headers. Returns true if a file has changed.
    ///
    /// The correct bytes normally come from the log's manifest file or from the neighboring batches. They can also be
    /// guessed, by flipping single bits until the batch passes its CRC check. This method applies a guessed repair only
    /// if an operator has accepted data loss.
    func correctHeaders(_ examined: [Examined]) throws(LogError) -> Bool {
        guard mayCorrect, policy == .keepAll else { return false }
        for item in examined where !item.corrections.isEmpty {
            defer { item.segment.release() }
            for (patch, offset) in item.corrections {
                decideRemoval(of: offset..<offset.next, .headerRepair)
                try keepForDiagnosis(patch.batch, of: item.segment, at: offset)
                try patch.write(to: try item.segment.file())
                log.recoveryReport.repairedHeaders.append(offset)
            }
        }
        return examined.contains { !$0.corrections.isEmpty }
    }

    /// Replaces corrupt batches with empty batches or abort markers, so that the later records stay readable. Returns
    /// true if a file has changed.
    func skipCorruptBatches() throws(LogError) -> Bool {
        guard mayCorrect, policy == .keepAll, let salvage else { return false }
        var replacements:
            [(segment: Segment, parts: [(damage: SegmentDamage, batches: [SharedBytes])])] = []
        for segment in log.segments {
            var parts: [(damage: SegmentDamage, batches: [SharedBytes])] = []
            for damage in segment.damage where damage.end.offset > log.logStartOffset {
                guard let batches = try substitutes(for: damage, in: segment) else { continue }
                parts.append((damage, batches.map(\.bytes)))
            }
            if !parts.isEmpty { replacements.append((segment, parts)) }
        }
        for (segment, parts) in replacements {
            for (damage, _) in parts {
                if decideRemoval(
                    of: damage.offsets, salvage.acceptsLoss ? .acceptedLoss : .corruption)
                {
                    try setAside(
                        log.tail(damage.offsets, copying: damage.bytes, of: segment, moving: []),
                        .committed)
                }
                log.recoveryReport.skippedOffsets.append(damage.offsets)
            }
            if !salvage.acceptsLoss {
                try log.markUnreliable(parts[0].damage.start.offset..<log.logEndOffset)
            }
            try replace(parts, in: segment)
        }
        return !replacements.isEmpty
    }

    /// Returns the empty batches and abort markers that replace the corrupt range `damage`. Returns nil if the
    /// replacement needs an operator's consent to the data loss, and the operator has not given that consent.
    private func substitutes(for damage: SegmentDamage, in segment: Segment) throws(LogError)
        -> [RecordBatchView]?
    {
        let search = try Self.search(in: segment)
        let producers = try log.producerState(before: damage, now: now)
        let header = try search.header(at: damage.start.position)
        // Find the transactions whose outcome is unknown. The corrupt bytes may have contained the abort marker of any
        // open transaction. Without that marker, consumers could read aborted records as committed. If the corrupt
        // bytes are exactly one data batch, they contain no marker, so no transaction is affected.
        let isDataBatch = header?.sizeInBytes == damage.bytes.count && header?.isControl == false
        let undecided = isDataBatch ? [] : Array(producers.open)
        if salvage?.acceptsLoss != true {
            guard undecided.isEmpty, damage.end.offset > history.recoveryPoint,
                try search.validHeader(at: damage.start.position) == nil
            else { return nil }
        }
        return try RecordBatchBuilder.substitutes(
            for: damage.offsets, aborting: undecided, of: producers, epochs: log.epochs,
            timestamp: max(segment.maxTimestamp, Timestamp(0)))
    }

    /// Atomically replaces the segment file with a copy in which each corrupt range in `parts` is replaced by the given
    /// batches.
    private func replace(
        _ parts: [(damage: SegmentDamage, batches: [SharedBytes])], in segment: Segment
    ) throws(LogError) {
        let (source, path) = (try segment.file(), segment.path(.log))
        let temporary = path + SegmentRewriter.cleanedSuffix
        let target = try onDisk { () throws(FileError) in try fileSystem.open(temporary, .replace) }
        defer { target.close() }
        var (read, written) = (0, Int64(0))
        for (bytes, batches) in parts.map({ ($0.damage.bytes, $0.batches) }) + [
            (segment.size..<segment.size, [])
        ] {
            func write(_ bytes: SharedBytes) throws(LogError) {
                try onDisk { () throws(FileError) in try target.write([bytes], at: written) }
                written += Int64(bytes.count)
            }
            for start in stride(from: read, to: bytes.lowerBound, by: LogLimits.scanWindow) {
                let count = min(LogLimits.scanWindow, bytes.lowerBound - start)
                try write(try source.readExactly(at: Int64(start), count: count))
            }
            for batch in batches { try write(batch) }
            read = bytes.upperBound
        }
        try syncing { () throws(FileError) in try target.sync() }
        for part in parts { local.manifest.raiseTombstoneRemovalEnd(to: part.damage.end.offset) }
        try local.manifest.beginSwap(of: segment.offsets)
        // Remove the offset index, because its byte positions are not valid for the rewritten segment file.
        try log.removeIfPresent(segment.path(.offsetIndex))
        // The new batches may abort transactions, so the transaction index is outdated. Replace the index with a
        // one-byte file. That size is invalid, which makes the loader rebuild the index. The file is on disk, so the
        // rebuild also happens if the broker crashes first.
        let index = AtomicFile(fileSystem: fileSystem, path: segment.path(.transactionIndex))
        try onDisk { () throws(FileError) in try index.replace(with: [0]).close() }
        try syncing { () throws(FileError) in try fileSystem.rename(temporary, to: path) }
        try log.syncDirectory()
    }

    // MARK: Setting bytes aside

    /// Saves a copy of the damaged `bytes` of the batch at `offset`, for later diagnosis. The copy goes into the
    /// set-aside store.
    private func keepForDiagnosis(_ bytes: Range<Int>, of segment: Segment, at offset: Offset)
        throws(LogError)
    {
        do throws(LogError) {
            try setAside(
                log.tail(offset..<offset, copying: bytes, of: segment, moving: []), .noLoss)
        } catch {
            // The copy is only for diagnosis, so a full disk must not prevent the repair.
            guard error.isNoSpace else { throw error }
        }
    }

    /// Durably saves a copy of the records that log recovery is about to remove (`tail`). The copy goes to the
    /// set-aside store. Returns the directory for the copy's segment files.
    @discardableResult
    private func setAside(_ tail: LogTail?, _ impact: SetAsideImpact) throws(LogError) -> String? {
        guard let tail, let salvage else { return nil }
        // The saved copy of the removed records needs a unique ID. A timestamp is not enough, because several logs are
        // recovered in parallel with the same timestamp. The ID therefore includes a hash of the partition's name.
        let name = SharedBytes(utf8: log.partition.description)
        var entry = SetAsideEntry(
            .corruption, of: log.partition, topicID: log.topicID, offsets: tail.offsets, at: now,
            uniqueID: UInt64(name.crc32c(0..<name.count)) << 32
                | UInt64(log.recoveryReport.setAside.count))
        entry.impact = impact
        let task = SetAsideCopyTask(tail, as: entry, in: salvage.store)
        try onDisk { () throws(FileError) in try task.run() }
        log.recoveryReport.setAside.append(entry)
        return task.destination
    }
}
