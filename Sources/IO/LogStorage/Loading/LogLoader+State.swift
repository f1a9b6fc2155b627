internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState
internal import Records
internal import Replication

/// The last step of loading a log, after recovery has decided which segments to keep. This step restores the log's
/// state, such as its leader epochs and offsets, from these segments.
extension LogLoader {
    func restoreState(
        _ examined: [Examined], _ evidence: RecoveryEvidence, recoveryPoint: Offset
    ) throws(LogError) {
        // Collect the scanned segments at the end of the log. Go backward from the last segment, and stop at the first
        // segment that the loader has opened without a scan.
        let tail = examined.reversed().prefix { $0.scannedFrom != nil }
        let tailStart = min(tail.last?.scannedFrom ?? log.logEndOffset, log.logEndOffset)
        let checkpointed = try restoreEpochs(
            from: tail.isEmpty ? nil : tailStart, recoveryPoint: recoveryPoint)
        if log.recoveryReport.wasRecovered {
            let listedEnd =
                evidence.manifest?.spans.last { $0.kind != .unverified }?.end.offset ?? .zero
            log.unconfirmedEpochs = log.epochEntries.filter { entry in
                entry.startOffset >= listedEnd
                    && !checkpointed.entries.contains { $0.epoch == entry.epoch }
            }
        }
        log.logStartOffset = max(evidence.startOffset, local.segments[0].baseOffset)
        guard log.logStartOffset <= log.logEndOffset else {
            // All remaining records lie below the log start offset, so the log restarts empty at that offset.
            decideRemoval(
                of: min(local.segments[0].baseOffset, log.logEndOffset)..<log.logEndOffset,
                .interruptedDeletion(below: log.logStartOffset))
            return try log.truncateFully(andStartAt: log.logStartOffset, now: now)
        }
        try restoreOffsets(evidence, recoveryPoint: recoveryPoint)
        // The log's manifest file normally stores checksums of the transaction indexes. An index without a checksum can
        // be verified only by reading the log.
        //
        // Skip that verification if the log has never had a manifest, which means that Apache Kafka wrote the log. No
        // index of such a log has a checksum, so startup would have to read the whole log.
        let verifiesUnclaimedIndexes =
            evidence.manifest != nil || log.recoveryReport.manifestDamage != nil
        try restoreProducers(
            examined, from: tailStart, verifiesUnclaimedIndexes: verifiesUnclaimedIndexes)
        let isLowered = lowerRecoveryPointToCorruption()
        try storeManifest(replacing: evidence.manifest)
        // If the recovery point was lowered, the checkpoint file still has the old value. The broker rewrites that file
        // only after it has registered with the controller, and it could crash before then. So record in the log's
        // manifest file now that the checkpointed recovery point is outdated.
        if isLowered {
            local.manifest.edit { $0.isRecoveryPointStale = true }
            try local.storeManifestIfPossible(by: .now)
        }
    }

    // MARK: Leader epochs

    /// Returns the contents of the leader epoch checkpoint, or nil if the file is missing or corrupt.
    func readEpochCheckpoint() throws(LogError) -> LeaderEpochCache? {
        do throws(LogError) {
            return try LeaderEpochFile(in: log.directory, on: fileSystem).read().map {
                LeaderEpochCache($0)
            }
        } catch .corruptFile(let path, _) {
            if !log.recoveryReport.repairedFiles.contains(path) {
                log.recoveryReport.repairedFiles.append(path)
            }
            return nil
        } catch {
            throw error
        }
    }

    /// Restores the log's leader epochs. The epochs below the offset `tailStart` come from the leader epoch checkpoint
    /// file, and the later epochs come from the segments.
    ///
    /// This method reads all epochs from the segments if the checkpoint file is missing or corrupt. It does the same if
    /// the checkpoint file contradicts the log's batches or the log's manifest file.
    ///
    /// - Returns: The epochs that the checkpoint file contained.
    private func restoreEpochs(from tailStart: Offset?, recoveryPoint: Offset) throws(LogError)
        -> LeaderEpochCache
    {
        let stored = try readEpochCheckpoint()
        log.epochs = stored ?? LeaderEpochCache()
        let before = log.epochs
        let isContradicted = try isContradicted(before, below: tailStart ?? log.logEndOffset)
        let firstRebuilt = isContradicted ? local.segments[0].baseOffset : tailStart
        if let start = stored == nil ? .zero : firstRebuilt {
            log.epochs.truncateEnd(at: start)
            for segment in local.segments[local.segmentIndex(for: start)...] {
                // If a segment's records are missing, the leader epochs that start in that segment cannot be read from
                // its batches. Take these epochs from the checkpoint file instead.
                for entry in before.entries
                where segment.isMissing && segment.offsets.contains(entry.startOffset)
                    && entry.startOffset < recoveryPoint
                {
                    log.epochs.assign(entry.epoch, at: entry.startOffset)
                }
                try segment.withTemporarilyOpenFiles { () throws(LogError) in
                    try assignEpochs(of: segment, from: start)
                }
            }
            try log.restoreCompactedEpochStarts(from: before)
        }
        log.epochs.truncateEnd(at: log.logEndOffset)
        if log.epochs != before { log.flushState.epochsChanged += 1 }
        return before
    }

    /// Returns true if the leader epoch checkpoint file disagrees with the part of the log below `limit`. `epochs` is
    /// the content of that file.
    ///
    /// The method first compares `epochs` with the leader epochs that the log's manifest file lists for each segment.
    ///
    /// The manifest lists no epochs for a segment that was compacted, or that was recovered without a manifest. If such
    /// a segment exists and the checkpoint file has no checksum, the method also compares `epochs` with a sample of
    /// batch headers. The sample consists of the headers near each epoch's start offset, and the last headers below
    /// `limit`.
    private func isContradicted(_ epochs: LeaderEpochCache, below limit: Offset) throws(LogError)
        -> Bool
    {
        let segments = local.segments.filter { $0.baseOffset < limit }
        if segments.contains(where: { contradicts(epochs, $0, below: limit) }) { return true }
        guard segments.contains(where: hasUnknownEpochs),
            try LeaderEpochFile(in: log.directory, on: fileSystem).lacksChecksum()
        else { return false }
        for boundary in epochs.entries.map(\.startOffset).filter({ $0 < limit }) + [limit] {
            let index = local.segmentIndex(for: boundary)
            var headers: [RecordBatchHeader] = []
            for segment in local.segments[max(0, index - 1)...index] {
                headers += try segment.withTemporarilyOpenFiles { () throws(LogError) in
                    try segment.headers(around: boundary)
                }
            }
            // Leader epochs never decrease in a valid log. If they decrease here, one of the headers is corrupt, so do
            // not use these headers to judge the leader epoch checkpoint. The background scan of the log reports the
            // corrupt batch later.
            let batchEpochs = headers.map(\.partitionLeaderEpoch)
            if batchEpochs == batchEpochs.sorted(),
                headers.contains(where: { $0.baseOffset < limit && !matchesEpochCache($0, epochs) })
            {
                return true
            }
        }
        return false
    }

    /// Returns true if the leader epoch cache `epochs` and the log's manifest file have different leader epochs for the
    /// same offset. Only the offsets of `segment` below `limit` are compared.
    private func contradicts(_ epochs: LeaderEpochCache, _ segment: Segment, below limit: Offset)
        -> Bool
    {
        var position = 0
        while let span = segment.spans.span(at: position) {
            position = span.end.position
            let end = min(span.end.offset, limit)
            guard let epoch = span.epoch, epoch >= .zero, span.start.offset < end else { continue }
            if [span.start.offset, end - 1].contains(where: {
                epochs.epoch(at: $0) ?? epoch != epoch
            }) {
                return true
            }
        }
        return false
    }

    /// Returns true if `segment` has at least one batch whose leader epoch is not recorded in the log's manifest file.
    private func hasUnknownEpochs(_ segment: Segment) -> Bool {
        var position = 0
        while let span = segment.spans.span(at: position), span.epoch != nil {
            position = span.end.position
        }
        return position < segment.size
    }

    private func assignEpochs(of segment: Segment, from start: Offset) throws(LogError) {
        var position = 0
        while let span = segment.spans.span(at: position) {
            position = span.end.position
            guard span.end.offset > start else { continue }
            if let epoch = span.epoch {
                if log.latestEpoch != epoch { log.epochs.assign(epoch, at: span.start.offset) }
                continue
            }
            let first = max(span.start.position, try segment.position(of: start))
            try segment.forEachHeader(in: first..<max(first, span.end.position)) { header, _ in
                log.epochs.assign(header.partitionLeaderEpoch, at: header.baseOffset)
            }
        }
    }

    // MARK: Offsets

    private func restoreOffsets(_ evidence: RecoveryEvidence, recoveryPoint: Offset)
        throws(LogError)
    {
        let end = log.logEndOffset
        if log.isTiered, evidence.startOffset < log.logStartOffset {
            log.remoteStartOffset = evidence.startOffset
        }
        if log.epochs.truncateStart(at: log.earliestOffset) { log.flushState.epochsChanged += 1 }
        log.cleanedUpTo = min(log.cleanedUpTo, end)
        (log.durableOffset, log.recoveryPoint) = (end, end)
        guard log.recoveryReport.wasRecovered else { return log.limitGapsToLogEnd() }
        // Count the log as durable only up to the stored recovery point. If the broker was killed, the data after that
        // point may be only in the page cache.
        log.durableOffset = min(max(recoveryPoint, log.size == 0 ? .zero : log.logStartOffset), end)
        log.recoveryPoint = log.durableOffset
        log.flushState.isTruncationUnsynced = true
        log.flushState.directoryChanges += 1
        log.flushState.parentChanges += 1
        for segment in local.segments.dropLast()
        where segment.nextOffset > log.durableOffset && segment.isOnDisk {
            try log.addToNextFlush([try segment.file()], of: segment)
        }
        // Open the active segment's file, because the first flush syncs that file through its descriptor.
        if log.active.isOnDisk { _ = try log.active.file() }
        if recoveryPoint == .zero, case .present(hasMetadata: true) = log.state {
            log.flushState.isTopicIDUnsynced = true
        }
    }

    /// Lowers the recovery point to the first corrupt batch, so that the next startup finds the corruption again. The
    /// broker does not store which batches are corrupt. Without this step, a broker that restarts before the repair
    /// would treat the log as intact and join the ISR.
    ///
    /// This method ignores corruption in segments whose end offset is below the current recovery point. These segments
    /// may have been compacted, and the recovery point must never move back into a compacted segment. Apache Kafka does
    /// not verify these segments at startup either.
    ///
    /// - Returns: True if this method has lowered the recovery point.
    private func lowerRecoveryPointToCorruption() -> Bool {
        guard policy == .keep else { return false }
        let corruption = local.segments.lazy.filter { $0.nextOffset >= log.recoveryPoint }
            .flatMap(\.damage).first { $0.end.offset > log.logStartOffset }
        guard let offset = corruption?.start.offset, offset < log.recoveryPoint else {
            return false
        }
        log.recoveryPoint = offset
        return true
    }

    // MARK: Producers and transaction indexes

    private func restoreProducers(
        _ examined: [Examined], from tailStart: Offset, verifiesUnclaimedIndexes: Bool
    ) throws(LogError) {
        guard log.configuration.tracksProducers else { return }
        let findings = Dictionary(
            uniqueKeysWithValues: examined.map { ($0.segment.baseOffset, $0) })
        // Choose `replayStart`, the offset from which batches are replayed to restore the producer state. The replay
        // starts after all segments that are missing or might be missing.
        //
        // Log recovery has removed the transaction index entries of the batches that it scanned. The replay restores
        // only the entries from `replayStart` on. So rebuild the transaction index of each segment whose scan began
        // below `replayStart`.
        let replayStart = max(
            tailStart, local.segments.last(where: \.isMissing)?.nextOffset ?? .zero,
            log.unconfirmedGaps.last?.upperBound ?? .zero)
        try log.rebuildTransactionIndexes(now: now) { segment in
            findings[segment.baseOffset]?.scannedFrom ?? replayStart < replayStart
        }
        try log.loadProducers(upTo: replayStart, now: now)
        try log.checkStartSnapshot(now: now)
        try log.rebuildTransactionIndexes(now: now) { segment throws(LogError) in
            let entries = try segment.transactionIndex.transactions()
            guard let claims = findings[segment.baseOffset]?.task.claims, claims.end.position > 0
            else {
                // The log's manifest file has no checksum for this segment's transaction index, for example because the
                // manifest was lost or a compaction was interrupted. Rebuild the index from the segment's batches,
                // unless the caller trusts indexes that have no checksum.
                return verifiesUnclaimedIndexes && canRebuildIndex(of: segment)
            }
            let claimed = entries.prefix { $0.lastOffset < claims.end.offset }
            return LogSpan.digest(of: claimed) != claims.abortedDigest && !log.lacksProducerState
        }
        for segment in local.segments where segment.isOnDisk {
            if segment.damage.isEmpty {
                segment.spans.setAborted(try segment.transactionIndex.transactions())
            }
            if segment !== log.active, let file = try segment.transactionIndex.write() {
                log.flushState.addUnsyncedForCheckpoint(file)
            }
        }
        try log.findUndecidedOffsets(now: now)
        try log.markIfTransactionsAreUnknown(snapshotLimit: replayStart)
    }

    /// Returns true if the transaction index of `segment` can be rebuilt. This is possible only if the log can
    /// determine which transactions were open at the start of the segment. Without that information, the new index
    /// could miss aborted transactions.
    private func canRebuildIndex(of segment: Segment) -> Bool {
        guard !log.lacksProducerState else { return false }
        return log.snapshots.contains(segment.baseOffset)
            || segment.baseOffset <= log.health.intactEnd ?? segment.baseOffset
    }

    // MARK: The manifest

    /// Writes the manifest file of the recovered log. If the disk is full, the write is left to the next flush.
    private func storeManifest(replacing stored: LogManifest?) throws(LogError) {
        if local.syncedSpan.end == log.active.spans.end { local.syncedSpan = log.active.spans.last }
        if let stored {
            let listed = local.spans(after: nil, before: log.active.spans.end)
            if stored.head.swapRange != nil
                || !listed.starts(with: stored.body[stored.head.body.claimed])
            {
                local.spansChanged()
            }
        }
        // Lower `lastSyncedSegment` if it is beyond the active segment. This can happen if the log rolled a new segment
        // but never created the segment's file.
        //
        // After a crash, the journal replay skips all segments before `lastSyncedSegment`. Without this correction, the
        // replay would not restore the active segment's batches.
        let isAhead = local.manifest.head.lastSyncedSegment > log.active.baseOffset
        if isAhead { local.manifest.edit { $0.lastSyncedSegment = log.active.baseOffset } }
        try local.storeManifestIfPossible(by: isAhead ? .nextFlush : .nextCheckpoint)
    }
}
