internal import Model
internal import Ports
internal import Records

/// Log recovery at startup: deciding which files are valid and which segments must be verified.
extension PartitionLog {
    /// Opens all segments. Segments below the recovery point, and all segments after a clean shutdown, are opened
    /// without verification. The others are verified batch by batch.
    ///
    /// A torn write above the recovery point ends the log. `SalvagePolicy` determines what happens at other damage.
    /// Verification begins at an index entry, which may lie far below the recovery point. A batch there was
    /// synced, so a CRC mismatch is not a torn write: recovery keeps the batch for the scrubber to repair.
    ///
    /// Returns the offset at which verification started, or nil if no segment was verified.
    func openSegments(_ history: LogCheckpointState, now: Timestamp) throws(LogError) -> Offset? {
        var index = 0
        var checkedFrom: Offset?
        while index < segments.count {
            openingProgress?(segments.count - index)
            let segment = segments[index]
            let next = index + 1 < segments.count ? segments[index + 1].baseOffset : nil
            // A segment that ends exactly at the recovery point is verified, because its indexes may have been written
            // after that checkpoint.
            let isTrusted =
                history.wasCleanShutdown || next.map { $0 < history.recoveryPoint } ?? false
            if isTrusted, try openTrusted(segment, next: next, history, now) {
                index += 1
                continue
            }
            let from = history.wasCleanShutdown ? segment.baseOffset : history.recoveryPoint
            recoveryReport.wasRecovered = true
            let fileSize = try segment.resume(at: from)
            checkedFrom = min(checkedFrom ?? segment.nextOffset, segment.nextOffset)
            let (epochsBefore, gapsBefore) = (epochs, gaps)
            switch try recover(segment, upTo: fileSize, next: next, history, now: now) {
            case .logContinues: index += 1
            case .logEnds:
                try removeSegments(after: index)
                return checkedFrom
            case .fileChanged:
                (epochs, gaps) = (epochsBefore, gapsBefore)
                segments[index] = Segment(
                    at: segment.baseOffset, in: directory, on: fileSystem, isOnDisk: true,
                    hasTransactionIndex: fileSystem.exists(segment.path(.transactionIndex)),
                    now: now)
            }
        }
        return checkedFrom
    }

    /// The result of verifying one segment.
    private enum SegmentOutcome {
        case logContinues
        /// The log ends in this segment, so the later segments must be removed.
        case logEnds
        /// Recovery has repaired the segment file, and must verify it again.
        case fileChanged
    }

    private func openTrusted(
        _ segment: Segment, next: Offset?, _ history: LogCheckpointState, _ now: Timestamp
    )
        throws(LogError) -> Bool
    {
        if let next {
            try segment.openSealed(nextOffset: next, configuration)
            try locateRecordsEnd(of: segment, now: now)
            return true
        }
        guard try segment.openLast() else { return false }
        // A clean shutdown checkpoints the log end offset. A higher end may come from a corrupt base offset.
        return salvagePolicy?.repairsSegments != true || history.recoveryPoint == .zero
            || segment.nextOffset <= history.recoveryPoint
    }

    /// Verifies a segment's batches during log recovery, from the position set by `resume`.
    private func recover(
        _ segment: Segment, upTo fileSize: Int, next: Offset?, _ history: LogCheckpointState,
        now: Timestamp
    ) throws(LogError) -> SegmentOutcome {
        if epochs.truncateEnd(at: segment.nextOffset) { flushState.epochsChanged += 1 }
        let start = (position: segment.size, offset: segment.nextOffset)
        var (checked, repair) = try verify(segment, upTo: fileSize, next: next)
        var failure: VerificationFailure {
            VerificationFailure(
                segment: segment, repair: repair, history: history, now: now,
                wasTruncated: hasTruncationMarker)
        }
        if checked.isIrregular, try repairSequence(from: start, failure) { return .fileChanged }
        while checked.bytesToTruncate > 0 || segment.nextOffset > next ?? segment.nextOffset {
            if try repairHeader(failure) { return .fileChanged }
            // After a truncation, the checkpoint file may hold a recovery point above the end of the active segment.
            guard case .crcMismatch? = checked.batchError, next != nil || !hasTruncationMarker,
                let kept = try segment.skipCorruptBatch(
                    upTo: fileSize, next: next, synced: history.recoveryPoint)
            else { break }
            updateEpochCache(of: kept)
            recoveryReport.firstRetainedCorruptOffset =
                recoveryReport.firstRetainedCorruptOffset ?? kept.baseOffset
            (checked, repair) = try verify(segment, upTo: fileSize, next: next)
        }
        if let next, lacksRecords(segment, below: next),
            try repair.isAtEndOrCutOff(checked.batchError)
        {
            try removePartialBatch(segment.size..<fileSize, of: segment, now: now)
            restoreEpochs(in: segment.nextOffset..<next, below: history.recoveryPoint)
            return try seal(segment, next: next)
        }
        if checked.bytesToTruncate > 0 || next.map({ segment.nextOffset < $0 }) ?? false {
            try rejectMidLogCorruption(behind: segment, upTo: fileSize)
        }
        if checked.bytesToTruncate > 0 {
            recoveryReport.firstCorruption =
                recoveryReport.firstCorruption ?? checked.batchError.map { "\($0)" }
            if try skipCorruptBytes(failure) { return .fileChanged }
            try setAsideRemainder(failure)
            try segment.truncateFile(to: segment.size)
            recoveryReport.truncatedBytes += checked.bytesToTruncate
            return next == nil ? .logContinues : .logEnds
        }
        guard let next else { return .logContinues }
        guard segment.nextOffset <= next,
            gaps.isValid(betweenSegments: segment.nextOffset..<next, cleanedUpTo: cleanedUpTo)
        else {
            try setAsideRemainder(failure)
            return .logEnds
        }
        return try seal(segment, next: next)
    }

    private func seal(_ segment: Segment, next: Offset) throws(LogError) -> SegmentOutcome {
        try addToNextFlush(try segment.seal(), of: segment)
        segment.nextOffset = next
        return .logContinues
    }

    /// Verifies batches up to the first invalid batch. Returns the result, and the context for repairing that batch.
    private func verify(
        _ segment: Segment, upTo fileSize: Int, next: Offset?
    ) throws(LogError) -> (Segment.VerificationResult, BatchHeaderRepair) {
        var beforeLast: BatchHeaderRepair.VerifiedBatch?
        var last: BatchHeaderRepair.VerifiedBatch?
        var (position, expected) = (segment.size, segment.nextOffset)
        var isIrregular = false
        var checked = try segment.check(upTo: fileSize, configuration) { header in
            let epoch = last?.header.partitionLeaderEpoch ?? latestEpoch ?? .zero
            if header.baseOffset != expected || header.partitionLeaderEpoch != epoch {
                isIrregular = true
            }
            updateEpochCache(of: header)
            if header.baseOffset > expected { gaps.recoveredEnd = header.nextOffset }
            beforeLast = last
            last = BatchHeaderRepair.VerifiedBatch(
                position: position, header: header, expectedOffset: expected)
            (position, expected) = (position + header.sizeInBytes, header.nextOffset)
        }
        checked.isIrregular = isIrregular || checked.bytesToTruncate > 0
        let repair = BatchHeaderRepair(
            search: BatchSearch(file: try segment.file(), end: fileSize), position: position,
            expectedOffset: expected, preceding: [beforeLast, last].compactMap { $0 },
            nextSegmentOffset: next,
            isNearOffsetGap: isCompacted(from: expected)
                || last.map { $0.header.baseOffset > $0.expectedOffset } ?? false)
        return (checked, repair)
    }

    private func removeSegments(after index: Int) throws(LogError) {
        while segments.count - 1 > index {
            try removeFiles(of: active)
            segments.removeLast()
            recoveryReport.segmentsRemoved += 1
        }
        try syncDirectory()
    }

    // MARK: Epochs

    /// Loads the leader epoch checkpoint. If the file is corrupt, or missing because the log stopped before its first
    /// checkpoint, the epochs are later rebuilt from the batches.
    func loadEpochs() throws(LogError) {
        do throws(LogError) {
            if let entries = try LeaderEpochFile(in: directory, on: fileSystem).read() {
                epochs = LeaderEpochCache(entries)
                checkpointedEpochs = epochs
            } else {
                mustRebuildEpochs = true
            }
        } catch .corruptFile(let path, _) {
            recoveryReport.repairedFiles.append(path)
            mustRebuildEpochs = true
        } catch {
            throw error
        }
    }

    /// Restores the checkpointed leader epochs that start among missing records, which recovery cannot read.
    private func restoreEpochs(in offsets: Range<Offset>, below recoveryPoint: Offset) {
        for entry in checkpointedEpochs.entries
        where offsets.contains(entry.startOffset) && entry.startOffset < recoveryPoint {
            epochs.assign(entry.epoch, at: entry.startOffset)
        }
    }

    /// Rebuilds the leader epoch cache from all batch headers if the checkpoint file was missing or corrupt.
    func rebuildEpochs() throws(LogError) {
        guard mustRebuildEpochs else { return }
        mustRebuildEpochs = false
        epochs.removeAll()
        for segment in segments where segment.size > 0 {
            try segment.withTemporarilyOpenFiles { () throws(LogError) in
                var scanner = BatchScanner(
                    try segment.file(), from: 0, to: segment.size, window: LogLimits.scanWindow)
                while let header = try scanner.header() {
                    updateEpochCache(of: header)
                    scanner.skip(header)
                }
            }
        }
    }

    // MARK: Leftovers

    /// Cleans up the files of interrupted operations and returns the valid segment files.
    ///
    /// - `.deleted` (pending deletion), `.tmp` (incomplete replacement) and `.cleaned` (incomplete compaction) files
    ///   are removed.
    /// - A `.swap` file is the output of a completed compaction and replaces its source segments. If a `.cleaned` file
    ///   exists at or below its offset, the compaction was incomplete or withdrawn, and the `.swap` file is removed.
    /// - An index without a log file is removed.
    func removeLeftoverFiles(_ names: [String]) throws(LogError) -> Set<SegmentFileName> {
        var files: Set<SegmentFileName> = []
        var (swaps, cleaned): ([SegmentFileName], [SegmentFileName]) = ([], [])
        for name in names {
            if let file = SegmentFileName(name) {
                files.insert(file)
            } else if let swap = Self.leftover(name, ".swap") {
                swaps.append(swap)
            } else if let partialOutput = Self.leftover(name, ".cleaned") {
                cleaned.append(partialOutput)
            } else if name.hasSuffix(".deleted") || name.hasSuffix(".cleaned")
                || name.hasSuffix(AtomicFile.temporarySuffix)
            {
                try removeLeftover(removing: name)
            }
        }
        let lowestCleaned = cleaned.map(\.offset).min() ?? Offset(.max)
        try removeIncompleteSwapFiles(swaps.filter { $0.offset >= lowestCleaned }, cleaned)
        try complete(swaps.filter { $0.offset < lowestCleaned }, &files)
        let bases = Set(files.filter { $0.kind == .log }.map(\.offset))
        let orphans = files.filter { $0.kind != .producerSnapshot && !bases.contains($0.offset) }
        for orphan in orphans.sorted(by: { $0.description < $1.description }) {
            try removeLeftover(removing: orphan.description)
            files.remove(orphan)
        }
        return files
    }

    private static func leftover(_ name: String, _ suffix: String) -> SegmentFileName? {
        name.hasSuffix(suffix) ? SegmentFileName(String(name.dropLast(suffix.count))) : nil
    }

    private func removeLeftover(removing name: String) throws(LogError) {
        try removeIfPresent(PathName.join(directory, name))
        recoveryReport.repairedFiles.append(name)
        flushState.directoryChanges += 1
    }

    /// Removes the files of an incomplete compaction. The `.cleaned` files are removed last, because without them the
    /// next startup would treat the `.swap` files as complete.
    private func removeIncompleteSwapFiles(
        _ swaps: [SegmentFileName], _ cleaned: [SegmentFileName]
    ) throws(LogError) {
        for swap in swaps { try removeLeftover(removing: "\(swap).swap") }
        if !swaps.isEmpty { try syncDirectory() }
        for name in cleaned { try removeLeftover(removing: "\(name).cleaned") }
    }

    /// Completes the segment swaps of interrupted compactions. Removes the source segments, renames the log files, and
    /// then renames the indexes, syncing the directory after each step.
    private func complete(
        _ swaps: [SegmentFileName], _ files: inout Set<SegmentFileName>
    ) throws(LogError) {
        let logs = swaps.filter { $0.kind == .log }
        for swap in logs {
            let end = try swapSegmentEndOffset(swap)
            let replaced = files.filter {
                $0.kind != .producerSnapshot && $0.offset >= swap.offset && $0.offset < end
            }
            for file in replaced.sorted(by: { $0.description < $1.description }) {
                try removeLeftover(removing: file.description)
                files.remove(file)
            }
        }
        if !logs.isEmpty { try syncDirectory() }
        try completeSwap(logs, &files)
        try completeSwap(swaps.filter { $0.kind != .log }, &files)
    }

    private func completeSwap(
        _ swaps: [SegmentFileName], _ files: inout Set<SegmentFileName>
    ) throws(LogError) {
        for swap in swaps {
            let target = PathName.join(directory, swap.description)
            try onDisk { () throws(FileError) in
                try fileSystem.rename(target + ".swap", to: target)
            }
            recoveryReport.repairedFiles.append(swap.description)
            files.insert(swap)
        }
        if !swaps.isEmpty { try syncDirectory() }
    }

    /// Returns the offset after the last batch of a compacted `.swap` segment.
    private func swapSegmentEndOffset(_ swap: SegmentFileName) throws(LogError) -> Offset {
        let path = PathName.join(directory, swap.description + ".swap")
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
        var scanner = BatchScanner(
            file, from: 0, to: Int(try file.sizeOnDisk()), window: LogLimits.headerWindow)
        var end = swap.offset.next
        while let header = try scanner.header() {
            end = max(end, header.nextOffset)
            scanner.skip(header)
        }
        return end
    }
}
