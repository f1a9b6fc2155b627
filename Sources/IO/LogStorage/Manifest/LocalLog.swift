internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports

/// The segments of a log, and the manifest file that describes them (Kafka's `LocalLog`).
///
/// The manifest file contains *claims*. A claim states that certain bytes of a segment have been synced, so that
/// recovery can detect if these bytes are lost. No claim extends beyond the last synced batches (`syncedSpan`).
///
/// Before you change or remove synced bytes, remove their claim by calling one of the `withdraw` methods.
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
    /// The last span that has been synced to disk. The log is synced up to the position `syncedSpan.end`.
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
    var suspectedRanges: [Range<Offset>] = []
    var repairState = RepairState.unneeded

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

    /// Returns the spans whose end lies after `start` and before `end`.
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

    /// Saves the position up to which the log is synced, and all pending manifest edits, in the manifest file. Only the
    /// head is written. Returns the sequence number of the write.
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

    /// Updates the log's manifest in memory only. A later call of `ManifestFile.writeDeferredHead` writes the update to
    /// the manifest file.
    ///
    /// - Returns: False if the write cannot be deferred. In that case, nothing was updated, and the caller must write
    ///   the manifest with `ManifestFile.store` instead.
    func deferManifestWrite() -> Bool { manifest.deferStore(claim: claim) }

    /// Writes the log's manifest file, so that the next flush can sync the file.
    ///
    /// This method updates the head, and rewrites the body only if necessary. If the disk is full, the method skips the
    /// writes instead of throwing.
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

    /// Records in memory that a flush has synced the log up to the last record batch in `span`. The caller must then
    /// write the new synced position to the log's manifest file, or schedule that write with `deferManifestWrite`.
    func flushCompleted(upTo span: LogSpan, _ request: ManifestFile.SyncRequest) {
        if syncedSpan.end.precedes(span.end) { syncedSpan = span }
        manifest.syncCompleted(request, claim: claim)
    }

    /// Updates the log's manifest in memory after a change to the segments. The next flush writes the manifest to its
    /// file.
    ///
    /// Call this method if a segment was replaced or lost, or if a segment's spans have changed.
    ///
    /// - Parameter offsets: The offset range of the segments whose files have changed, or nil if no file has changed.
    func spansChanged(in offsets: Range<Offset>? = nil) {
        if offsets?.contains(syncedSpan.end.segment) == true {
            // The log is synced up to the file position `syncedSpan.end`. The segment file with that position was
            // replaced or lost, so the position is no longer valid. Advance the position to the start of the next
            // segment, or to the end of the log if there is no next segment.
            //
            // It is safe to count the whole segment as synced. A replacement file is fully synced, and a lost file has
            // no bytes left to sync.
            let later = segments.first { $0.baseOffset > syncedSpan.end.segment && !$0.isMissing }
            syncedSpan = later.map { LogSpan(emptyAt: $0.baseOffset) } ?? active.spans.last
        }
        manifest.abandonBody(isOutdated: true)
        manifest.editSpans { manifest in
            // Update the manifest's claims.
            //
            // `claim` updates only the head. A segment that is listed in both the head and the body would thus be
            // updated only in part. To prevent that, first remove the spans of the body's last segment.
            let segment = manifest.bodyEnd?.segment
            manifest.removeBodySpans { $0.end.segment == segment }
            claim(in: &manifest)
        }
    }

    // MARK: Withdrawing

    /// Prepares the log's manifest file for a truncation of the log. This method makes two changes, which must both be
    /// durable before the truncation:
    ///
    /// - It withdraws the claims of the batches that will be truncated.
    /// - It increments the manifest's `generation`. This invalidates the log's existing entries in the journal.
    ///
    /// - Parameter span: The last span that the truncation keeps.
    /// - Parameter oldEnd: The log end offset before the truncation.
    func withdraw(after span: LogSpan, oldEnd: Offset, by deadline: ManifestFile.Deadline = .now)
        throws(LogError)
    {
        if !syncedSpan.end.precedes(span.end) { syncedSpan = span }
        let removed = segments[segmentIndex(for: span.end.segment)...]
        manifest.edit { head in
            head.generation += 1
            // Keep log recovery from reporting a false data loss if the broker crashes during this truncation.
            //
            // Recovery uses the manifest file to distinguish valid offset gaps from lost records. A truncation removes
            // batches first from the manifest, and then from the segments. After a crash between these steps, the
            // segments can have valid gaps that the manifest no longer lists. Raise `unlistedEnd`, because recovery
            // accepts all gaps below that offset.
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

    /// Writes the manifest file, so that the file no longer lists batches that are being removed from the log.
    ///
    /// The broker must be able to remove records even when the disk is full. If the write fails for lack of space, this
    /// method truncates the manifest file to zero bytes, which needs no disk space.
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
