internal import Bytes
public import LogDirectories
public import Model
internal import Ports
internal import Records

/// Segment rolling: deciding when to start a new active segment, and starting it.
extension PartitionLog {
    /// Returns true if `batch` needs a new segment. `runBytes` is the size of the unwritten batches that precede it.
    func mustRoll(
        before batch: RecordBatchHeader, after runBytes: Int, now: Timestamp
    ) throws(LogError) -> Bool {
        let segment = active
        if batch.lastOffset - segment.baseOffset > Int64(Int32.max) { return true }
        let size = segment.size + runBytes
        guard size > 0 else { return false }
        let limit = min(configuration.segmentBytes, Int(Int32.max))
        if size + batch.sizeInBytes > limit { return true }
        if segment.offsetIndex.isFull(limit: configuration.segmentIndexBytes) { return true }
        if segment.timeIndex.isFull(limit: configuration.segmentIndexBytes) { return true }
        return try age(of: segment, at: batch.maxTimestamp, now) > maxAge(of: segment)
    }

    /// Returns the segment's age in milliseconds, from record timestamps if available, else from its creation (KIP-33).
    private func age(
        of segment: Segment, at newest: Timestamp, _ now: Timestamp
    ) throws(LogError) -> Int64 {
        guard let first = try segment.rollingTimestamp() else {
            return now.rawValue - segment.createdAt.rawValue
        }
        let (age, overflow) = newest.rawValue.subtractingReportingOverflow(first.rawValue)
        return overflow ? 0 : age
    }

    /// Returns `segment.ms` minus this segment's jitter (up to `segment.jitter.ms`). The jitter is derived from the
    /// partition and the base offset, so it is the same after a restart.
    private func maxAge(of segment: Segment) -> Int64 {
        // The active segment is never compacted, so it must roll within `max.compaction.lag.ms`.
        let limit = configuration.compactionLagMax ?? configuration.segmentAge
        let age = min(configuration.segmentAge, limit).inMilliseconds
        let jitter = min(configuration.segmentJitter.inMilliseconds, age)
        guard jitter > 0 else { return age }
        var hash = FNV1a(seed: UInt64(bitPattern: segment.baseOffset.rawValue))
        hash.combine(bytes: partition.description.utf8)
        var generator = PRNG(seed: hash.value)
        return age - Int64(generator.next() % UInt64(jitter))
    }

    /// Rolls a new segment for `batch`. It starts at the log end offset, or at the batch's base offset if the batch's
    /// relative offsets would otherwise exceed 31 bits.
    func roll(before batch: RecordBatchHeader, now: Timestamp) throws(LogError) {
        let isTooFar = batch.lastOffset - logEndOffset > Int64(Int32.max)
        try startNewSegment(at: isTooFar ? batch.baseOffset : logEndOffset, now: now)
    }

    /// Seals the active segment and starts a new one at the log end offset. Does nothing if the active segment is
    /// empty.
    ///
    /// A producer snapshot is written, and the next flush syncs the sealed segment's files.
    public func roll(now: Timestamp) throws(LogError) {
        try checkOpen()
        guard active.size > 0 else { return }
        try startNewSegment(at: logEndOffset, now: now)
    }

    private func startNewSegment(at base: Offset, now: Timestamp) throws(LogError) {
        precondition(base >= logEndOffset, "a new segment must not start below the log end offset")
        let closed = active
        let next = Segment(
            at: base, in: directory, on: fileSystem, isOnDisk: false, now: now)
        if base > logEndOffset {
            // The roll leaves an offset gap before the new segment. Create the old segment's file even if that segment
            // is empty, because the file's name then shows the offset at which the gap starts.
            try createSegmentFile(closed)
            // Sync the old segment before the manifest records the offset gap after that segment as valid. Otherwise a
            // power failure could remove the segment's last batches, and recovery could mistake the missing offsets for
            // a part of the valid gap.
            try complete(prepareFlush())
        }
        try storeManifestBeforeRoll(to: base)
        // If the old segment was truncated and the truncation is not durable yet, sync the segment's file now.
        // Otherwise, a power failure could bring the removed batches back in the middle of the log.
        if let file = closed.openLogFile, flushState.isWaiting(file) {
            try syncing { () throws(FileError) in try file.sync() }
        }
        let files = try closed.seal()
        if closed.size > 0 { try takeProducerSnapshot(at: closed.nextOffset) }
        flushState.addUnsynced(files, upTo: closed.nextOffset)
        closed.nextOffset = base
        local.segments.append(next)
    }
}
