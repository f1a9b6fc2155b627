internal import Model
internal import Ports

/// The segments of a log, and the manifest file that describes them (Kafka's `LocalLog`).
///
/// The manifest file records which bytes of the segments are synced, so that recovery can detect the loss of these
/// bytes. Such an entry is called a *claim*. The claims never extend beyond the last synced batches (`syncedSpan`).
/// Before you change or remove claimed bytes, call one of the `withdraw` methods to remove the claim.
final class LocalLog {
    let directory: String
    let fileSystem: any FileSystem
    let manifest: ManifestFile

    /// The segments in ascending order of base offset. The list is never empty, and ends with the active segment.
    var segments: [Segment] {
        didSet { active = segments.last ?? active }
    }
    /// The last element of `segments`. Every request for the partition reads this segment. A separate property avoids
    /// the additional CPU cache miss of an access to the array.
    private(set) var active: Segment
    /// The span (a sequence of consecutive batches) that ends with the log's last synced batch. This value is a copy,
    /// so it does not change when later appends extend the span in the segment.
    var syncedSpan: LogSpan
    /// A description of the data that this log has lost, or nil if no loss is known. The manifest file stores this
    /// value.
    var loss: ReplicaHealth.Loss? {
        didSet { manifest.edit { $0.loss = loss } }
    }
    /// An offset range that covers all unconfirmed offset gaps in the log. A gap is unconfirmed until a comparison with
    /// another replica shows that no records were lost there. The manifest stores this value.
    var unconfirmedOffsets: Range<Offset>? {
        didSet { manifest.edit { $0.unconfirmedOffsets = unconfirmedOffsets } }
    }
    /// The corrupt offset ranges that the background log scrubber is checking or repairing.
    var corruptRanges: [CorruptRange] = []
    /// True if the log scrubber has decided to repair the `corruptRanges` by rebuilding the whole log from the leader.
    var isRepairedByRebuild = false

    init(in directory: String, id: LogIdentity, on fileSystem: any FileSystem, now: Timestamp) {
        self.directory = directory
        self.fileSystem = fileSystem
        manifest = ManifestFile(in: directory, id: id, on: fileSystem)
        active = Segment(at: .zero, in: directory, on: fileSystem, isOnDisk: false, now: now)
        segments = [active]
        syncedSpan = LogSpan(emptyAt: .zero)
    }

    /// True if the log has grown beyond the part that is synced (`syncedSpan`), either by more bytes or by a new
    /// segment.
    var hasUnclaimedBytes: Bool { syncedSpan.end.precedes(active.spans.end) }

    /// Returns the index of the last segment whose base offset is at or below `offset`, or 0 if there is none.
    func segmentIndex(for offset: Offset) -> Int {
        if offset >= active.baseOffset { return segments.count - 1 }
        return max(0, segments.firstIndexAfter { $0.baseOffset > offset } - 1)
    }

    /// Returns the runs of batches (`LogSpan`) whose end lies after `start` and before `end`.
    func spans(after start: LogPoint?, before end: LogPoint) -> [LogSpan] {
        segments[segmentIndex(for: start?.segment ?? .zero)...].flatMap { segment in
            segment.listedSpans.filter { start?.precedes($0.end) != false && $0.end.precedes(end) }
        }
    }

    // MARK: Claiming

    private func claim(in manifest: inout LogManifest) {
        manifest.withdraw(below: segments[0].baseOffset)
        manifest.claim(upTo: syncedSpan) { spans(after: $0, before: syncedSpan.end) }
    }

    /// Writes the fixed-size first part (the head) of the manifest file, with the log's current synced position and all
    /// pending edits. Returns the sequence number of the write.
    @discardableResult
    func storeManifest(by deadline: ManifestFile.Deadline) throws(LogError) -> UInt64 {
        try manifest.store(by: deadline, claim: claim)
    }

    /// Like `storeManifest`, but returns nil if the disk is full or no file descriptor is free. The next flush then
    /// repeats the write.
    @discardableResult
    func storeManifestIfPossible(by deadline: ManifestFile.Deadline) throws(LogError) -> UInt64? {
        do throws(LogError) {
            return try storeManifest(by: deadline)
        } catch {
            guard error.isResourceShortage else { throw error }
            return nil
        }
    }

    /// Prepares an update of the log's manifest file in memory. A later call of `ManifestFile.writeDeferredHead` writes
    /// the update to disk. Returns false if the write cannot be deferred. The caller must then store the manifest
    /// itself.
    func deferManifestWrite() -> Bool { manifest.deferStore(claim: claim) }

    /// Writes the manifest file, so that the next flush can sync it. The file's header is updated, and its body (the
    /// list of older batches) is rewritten only if necessary. If the disk is full, this method skips the writes instead
    /// of throwing.
    func prepareManifest() throws(LogError) {
        guard try storeManifestIfPossible(by: .nextCheckpoint) != nil else { return }
        let end = active.spans.end
        let recent = spans(after: manifest.manifest.bodyEnd, before: end)
        do throws(LogError) {
            try manifest.prepareBody(isHeadFull: recent.count >= ManifestHead.spansMax) {
                spans(after: nil, before: end)
            }
        } catch {
            guard error.isResourceShortage else { throw error }
        }
    }

    /// Updates the in-memory state after a flush has synced the log up to the end of `span` (a sequence of batches).
    /// The caller must then store the manifest.
    func flushCompleted(upTo span: LogSpan, _ request: ManifestFile.SyncRequest) {
        if syncedSpan.end.precedes(span.end) { syncedSpan = span }
        manifest.syncCompleted(request, claim: claim)
    }

    /// Updates the list of synced batches that the log's manifest file stores. The next flush writes the list to disk.
    ///
    /// Call this method after segments were replaced or lost. Also call it after a change of `Segment.spans`, which
    /// describes the batches of a segment.
    ///
    /// - Parameter offsets: The offset range of the segments whose files have changed, or nil if no file has changed.
    func spansChanged(in offsets: Range<Offset>? = nil) {
        if offsets?.contains(syncedSpan.end.segment) == true {
            // `syncedSpan` marks the position up to which the log is synced. That position is in one of the changed
            // segments, so move the position forward to the start of the next segment. If there is no next segment,
            // move the position to the end of the log.
            //
            // The move skips no unsynced data: each changed segment is either fully synced, or has no bytes after the
            // old position.
            let later = segments.first { $0.baseOffset > syncedSpan.end.segment && !$0.isMissing }
            syncedSpan = later.map { LogSpan(emptyAt: $0.baseOffset) } ?? active.spans.last
        }
        manifest.abandonBody(isOutdated: true)
        manifest.editSpans { manifest in
            // The manifest's body lists the log's older batches, and this list can end in the middle of a segment.
            // Replace all entries for that segment with the segment's current entries, so that old and new entries are
            // not mixed.
            let segment = manifest.bodyEnd?.segment
            manifest.removeBodySpans { $0.end.segment == segment }
            claim(in: &manifest)
        }
    }

    // MARK: Withdrawing

    /// Prepares the manifest for a truncation of the log. This method lowers the end of the synced data that the
    /// manifest records. It also increments the manifest's `generation`, which invalidates the log's existing journal
    /// entries. Both changes must be durable before the log is truncated.
    ///
    /// - Parameter span: The last run of batches that the truncation keeps.
    /// - Parameter oldEnd: The log end offset before the truncation.
    func withdraw(after span: LogSpan, oldEnd: Offset, by deadline: ManifestFile.Deadline = .now)
        throws(LogError)
    {
        if !syncedSpan.end.precedes(span.end) { syncedSpan = span }
        let removed = segments[segmentIndex(for: span.end.segment)...]
        manifest.edit { head in
            head.generation += 1
            // If the broker crashes before the truncation is durable, the truncated batches still exist, but the
            // manifest no longer lists them. Recovery must still accept the offset gaps in these batches. Raise
            // `unlistedEnd`, the offset below which recovery accepts every gap.
            if removed.contains(where: \.mayHaveGaps) {
                head.unlistedEnd = max(head.unlistedEnd, oldEnd)
            }
        }
        try storeWithdrawal(by: deadline)
    }

    /// Replaces all segments with an empty segment at `offset`. The files of the old segments must have been removed.
    func restart(at offset: Offset, now: Timestamp) {
        segments = [Segment(at: offset, in: directory, on: fileSystem, isOnDisk: false, now: now)]
        (syncedSpan, unconfirmedOffsets) = (LogSpan(emptyAt: offset), nil)
        manifest.abandonBody()
        manifest.editSpans { manifest in
            manifest.head.generation += 1
            manifest.head.swapRange = nil
            manifest.removeBodySpans { _ in true }
            claim(in: &manifest)
        }
    }

    /// Drops the first `count` segments from the log and from the manifest. The manifest must be synced before their
    /// files are removed. If this method throws, the segments are still in the log.
    func removeFirstSegments(_ count: Int) throws(LogError) -> [Segment] {
        let removed = Array(segments.prefix(count))
        segments.removeFirst(count)
        let (first, synced) = (segments[0].baseOffset, syncedSpan)
        if synced.end.segment < first { syncedSpan = LogSpan(emptyAt: first) }
        do throws(LogError) {
            try storeWithdrawal(by: .nextFlush)
        } catch {
            (segments, syncedSpan) = (removed + segments, synced)
            throw error
        }
        return removed
    }

    /// Writes the manifest file after batches were removed from the manifest's list of synced batches. If the disk is
    /// too full for that write, this method empties the manifest file instead. The reason is that the broker must be
    /// able to remove records even when the disk is full.
    func storeWithdrawal(by deadline: ManifestFile.Deadline) throws(LogError) {
        manifest.abandonBody()
        do throws(LogError) {
            try storeManifest(by: deadline)
        } catch {
            guard error.isNoSpace else { throw error }
            try manifest.discard()
        }
    }
}
