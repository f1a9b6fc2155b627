internal import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
internal import ProducerState
internal import Records
internal import Replication

/// The offline procedure that makes a damaged log readable again, for `martlet storage accept-loss`. The broker never
/// runs it. The procedure blocks on disk I/O, and can be repeated after a crash at any step:
///
/// 1. Restore the headers of the corrupt batches whose records are intact.
/// 2. Set the other corrupt bytes aside, and write abort markers and empty batches in their place.
/// 3. Fill the offsets of the missing records in the same way.
///
/// The log is verified again after each of the first two steps, because the step can change its transactions.
public struct LogSalvage {
    private let log: PartitionLog
    private let policy: SalvagePolicy
    private let now: Timestamp

    /// Returns the open log, which has no damage, and the offsets of the lost records in ascending order.
    ///
    /// - Parameter open: Opens the log with the given policy.
    public static func run(
        _ policy: SalvagePolicy, now: Timestamp,
        open: (SalvagePolicy) throws(LogError) -> PartitionLog
    ) throws(LogError) -> (log: PartitionLog, lost: [Range<Offset>]) {
        var policy = policy
        policy.verifiesAllBatches = true
        var log = try open(policy)
        func reopen() throws(LogError) {
            let entries = log.recoveryReport.setAside
            log.closeWithoutSync()
            log = try open(policy)
            log.recoveryReport.setAside += entries
        }
        if try Self(log: log, policy: policy, now: now).restoreHeaders() { try reopen() }
        var lost = try Self(log: log, policy: policy, now: now).replaceCorruptBatches()
        if !lost.isEmpty { try reopen() }
        lost += log.health.missingRanges.map(\.offsets)
        try log.acceptMissingRecords(now: now)
        try log.confirmGaps()
        if let left = log.health.damagedRanges.first { throw .missingRecords(left.offsets) }
        return (log, lost.sorted { $0.lowerBound < $1.lowerBound })
    }

    private func damage(in segment: Segment) -> [SegmentDamage] {
        segment.damage.filter { $0.end.offset > log.logStartOffset }
    }

    /// Reports the change of `offsets`. Returns true if the records must be set aside.
    @discardableResult
    private func decideRemoval(of offsets: Range<Offset>, _ reason: RemovalReason) -> Bool {
        RemovalPolicy.decideInRecovery(on: offsets, in: log.partition, reason) {
            policy.reportRemoval($0)
        }
    }

    // MARK: Restoring headers

    /// Returns true if a file has changed.
    private func restoreHeaders() throws(LogError) -> Bool {
        var hasChanged = false
        for segment in log.segments {
            for damage in damage(in: segment) where try restoreHeaders(in: damage, of: segment) {
                hasChanged = true
            }
        }
        return hasChanged
    }

    /// Restores the batches at the start of a corrupt range, up to the first batch whose records are damaged.
    private func restoreHeaders(in damage: SegmentDamage, of segment: Segment) throws(LogError)
        -> Bool
    {
        let search = BatchSearch(file: try segment.file(), end: damage.end.position)
        var (batches, end) = ([RecordBatchView](), damage.start)
        while let batch = try search.restoredBatch(at: end.position, upTo: search.end),
            Int64(batch.lastOffsetDelta) < damage.end.offset - end.offset
        {
            batches.append(batch)
            end.position += batch.sizeInBytes
            end.offset = end.offset + Int64(batch.lastOffsetDelta) + 1
        }
        var (point, hasChanged) = (damage.start, false)
        for var batch in batches {
            let stored = try search.file.readExactly(
                at: Int64(point.position),
                count: min(batch.sizeInBytes, CorruptBatch.restorableBytes))
            // The stamps change these bytes in place.
            let header = batch.bytes[0..<stored.count]
            // A base offset is known only if there is no offset gap. The manifest can show that, and so can batches
            // that fill the range exactly.
            let spanEpoch = segment.spans.span(at: point.position)?.epoch
            if spanEpoch != nil || end == damage.end { batch.stamp(baseOffset: point.offset) }
            guard batch.nextOffset <= damage.end.offset else { break }
            // Without the manifest, suspect the leader epoch only if no other field was corrupt.
            if spanEpoch != nil || header == stored {
                batch.stamp(partitionLeaderEpoch: spanEpoch ?? epochInOrder(of: batch, in: damage))
            }
            if header != stored {
                decideRemoval(of: batch.baseOffset..<batch.nextOffset, .headerRepair)
                try segment.overwrite(header, at: point.position)
                hasChanged = true
            }
            (point.position, point.offset) = (point.position + batch.sizeInBytes, batch.nextOffset)
        }
        return hasChanged
    }

    /// Returns the batch's leader epoch if it lies between the epochs on both sides of `damage`. Otherwise returns the
    /// earlier of these epochs.
    private func epochInOrder(of batch: RecordBatchView, in damage: SegmentDamage) -> LeaderEpoch {
        let (epochs, stored) = (log.epochs, batch.partitionLeaderEpoch)
        let lowest = epochs.epoch(at: damage.start.offset) ?? epochs.entries.first?.epoch ?? .none
        let highest = epochs.epoch(at: damage.end.offset) ?? lowest
        return lowest <= stored && stored <= highest ? stored : lowest
    }

    // MARK: Replacing batches

    /// Returns the offsets of the replaced batches.
    private func replaceCorruptBatches() throws(LogError) -> [Range<Offset>] {
        var replacements:
            [(segment: Segment, parts: [(damage: SegmentDamage, batches: [SharedBytes])])] = []
        for segment in log.segments {
            let parts = try damage(in: segment).map { damage throws(LogError) in
                (damage: damage, batches: try substitutes(for: damage, in: segment).map(\.bytes))
            }
            if !parts.isEmpty { replacements.append((segment, parts)) }
        }
        for (segment, parts) in replacements {
            for (damage, _) in parts where decideRemoval(of: damage.offsets, .acceptedLoss) {
                let tail = log.tail(damage.offsets, copying: damage.bytes, of: segment, moving: [])
                try policy.setAside(tail, of: log, .committed, now: now)
            }
            try replace(parts, in: segment)
        }
        return replacements.flatMap(\.parts).map(\.damage.offsets)
    }

    /// Returns the empty batches and abort markers that replace the corrupt range `damage`.
    private func substitutes(for damage: SegmentDamage, in segment: Segment) throws(LogError)
        -> [RecordBatchView]
    {
        let producers = try log.producerState(before: damage, now: now)
        let header = try segment.header(at: damage.start.position)
        // The corrupt bytes may have contained the abort marker of any open transaction, unless they are exactly one
        // data batch. Without that marker, consumers could read aborted records as committed.
        let isDataBatch = header?.sizeInBytes == damage.bytes.count && header?.isControl == false
        return try RecordBatchBuilder.substitutes(
            for: damage.offsets, aborting: isDataBatch ? [] : Array(producers.open), of: producers,
            epochs: log.epochs, timestamp: max(segment.maxTimestamp, Timestamp(0)))
    }

    /// Atomically replaces the segment file with a copy in which each corrupt range in `parts` is replaced by the given
    /// batches.
    private func replace(
        _ parts: [(damage: SegmentDamage, batches: [SharedBytes])], in segment: Segment
    ) throws(LogError) {
        let (source, path, fileSystem) = (try segment.file(), segment.path(.log), log.fileSystem)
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
        for part in parts {
            log.local.manifest.raiseTombstoneRemovalEnd(to: part.damage.end.offset)
        }
        try log.local.manifest.beginSwap(of: segment.offsets)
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
}
