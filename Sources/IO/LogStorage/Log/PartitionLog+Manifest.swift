public import Model
internal import Ports

/// The health of the log, and the other values that its manifest stores (decision 0300).
extension PartitionLog {
    /// The name of the manifest file in a log's directory.
    public static let manifestName = ManifestFile.name

    /// The in-memory copy of the fixed-size first part of the log's manifest file. This part contains, for example, the
    /// log's ID and the number of times that the log was truncated (`generation`).
    public var manifestHead: ManifestHead { local.manifest.head }

    // MARK: Health

    /// The known problems of this replica's log: lost records, and offset ranges that are missing or corrupt.
    public var health: ReplicaHealth {
        var ranges: [DamagedRange] = []
        for segment in segments {
            if segment.isMissing {
                ranges.append(
                    DamagedRange(
                        .missing, offsets: segment.offsets,
                        firstUndecidedOffset: segment.firstUndecidedOffset))
            }
            for damage in segment.damage {
                ranges.append(
                    DamagedRange(
                        .corrupt, offsets: damage.offsets,
                        firstUndecidedOffset: damage.firstUndecidedOffset))
            }
        }
        var health = ReplicaHealth(
            loss: loss, damagedRanges: ranges.filter { $0.offsets.upperBound > logStartOffset },
            corruptRanges: corruptRanges.filter { $0.to > logStartOffset },
            unconfirmedGaps: unconfirmedGaps)
        (health.hasMissedCompaction, health.isRepairedByRebuild) = (
            needsRebuild, isRepairedByRebuild
        )
        return health
    }

    /// True if this log is damaged and will be replaced with a new copy of the leader's log. The log scrubber, which
    /// checks logs for corruption, makes this decision. The log itself only stores the value and reports it in
    /// `health`.
    public var isRepairedByRebuild: Bool {
        get { local.isRepairedByRebuild }
        set { local.isRepairedByRebuild = newValue }
    }

    /// The corrupt offset ranges that the log scrubber (the background task that verifies logs) is checking or
    /// repairing. The broker sets this property, and the log never adds a range by itself.
    ///
    /// Reading this property is cheaper than reading `health`, which examines the log's segments.
    public var corruptRanges: [CorruptRange] {
        get { local.corruptRanges }
        set { local.corruptRanges = newValue }
    }

    /// The evidence that the log may lack acknowledged records, or nil. The value equals `health.loss`, but reading it
    /// does not examine the segments.
    public internal(set) var loss: ReplicaHealth.Loss? {
        get { local.loss }
        set { local.loss = newValue }
    }

    /// Durably marks the records at `offsets` as unreliable, which means that they may differ from the leader's
    /// records. If this replica is a follower, it then rebuilds its log from the leader.
    public func markUnreliable(_ offsets: Range<Offset>) throws(LogError) {
        try record(
            ReplicaHealth.Loss(provenEnd: offsets.upperBound, unreliableOffset: offsets.lowerBound))
    }

    /// Durably records that the log may lack acknowledged records at its end.
    public func markIncomplete() throws(LogError) {
        try record(ReplicaHealth.Loss(provenEnd: logEndOffset))
    }

    private func record(_ found: ReplicaHealth.Loss) throws(LogError) {
        loss = found.merged(with: loss)
        try local.storeManifestIfPossible(by: .now)
    }

    /// Copies the health state (`loss` and `needsRebuild`) from `source`, the log that this log replaces. Call this
    /// method only after all records have been copied into this log. The next flush makes the change durable.
    ///
    /// - Parameter isRebuilt: True if the records were fetched from the leader, and false if they were copied from
    ///   `source`. The leader's records need no repair, so if the value is true, `needsRebuild` and
    ///   `loss.unreliableOffset` are cleared instead of copied. The value is stored in the manifest file, so that the
    ///   broker can finish replacing `source` after a restart.
    public func inheritHealth(of source: PartitionLog, isRebuilt: Bool) throws(LogError) {
        try setNeedsRebuild(source.needsRebuild && !isRebuilt)
        var inherited = source.loss
        if isRebuilt { inherited?.unreliableOffset = nil }
        guard loss != inherited || manifestHead.isRebuilt != isRebuilt else { return }
        loss = inherited
        local.manifest.edit { $0.isRebuilt = isRebuilt }
        if isOnDisk { try local.storeManifest(by: .nextFlush) }
    }

    /// Clears `loss.unreliableOffset`, the offset from which the records may differ from the leader's log. Call this
    /// when the log no longer has these records, or when this replica has become the leader. Blocks briefly on disk
    /// I/O.
    public func clearUnreliableOffset() throws(LogError) {
        guard loss?.unreliableOffset != nil else { return }
        // The records from `unreliableOffset` on may differ from the leader's records. If a truncation has removed
        // them, that truncation must be durable before `unreliableOffset` is cleared, so flush first. Otherwise a power
        // failure could bring the records back, and nothing would mark them as unreliable.
        try complete(prepareFlush())
        loss?.unreliableOffset = nil
        try local.storeWithdrawal(by: .now)
    }

    /// Clears `loss`, the evidence that the log may lack acknowledged records. Call this method when the replica has
    /// caught up with its leader or has become the leader. The next flush makes the change durable.
    public func clearLoss() throws(LogError) {
        try clearUnreliableOffset()
        guard loss != nil else { return }
        loss = nil
        if isOnDisk { try local.storeManifestIfPossible(by: .nextFlush) }
    }

    /// Records in the manifest whether the partition has other replicas. If it has, log recovery does not try to
    /// correct a corrupt batch, because another replica can supply an intact copy.
    public func setHasOtherReplicas(_ hasOtherReplicas: Bool) throws(LogError) {
        guard local.manifest.head.hasOtherReplicas != hasOtherReplicas else { return }
        local.manifest.edit { $0.hasOtherReplicas = hasOtherReplicas }
        if isOnDisk { try local.storeManifestIfPossible(by: .nextCheckpoint) }
    }

    /// Records in the log's manifest that this log uses the write-ahead journal of `directory`. With this record, a
    /// later startup can detect that the log was moved to another log directory without its journal.
    ///
    /// The record becomes durable with the log's next sync.
    public func setJournalDirectory(_ directory: DirectoryID) throws(LogError) {
        guard local.manifest.head.journalDirectory != directory else { return }
        local.manifest.edit { $0.journalDirectory = directory }
        if isOnDisk { try local.storeManifestIfPossible(by: .nextFlush) }
    }

    // MARK: The start offset

    /// The log start offset that would survive a power failure: `earliestOffset` without the changes that no flush has
    /// synced yet.
    public var durableLogStartOffset: Offset {
        guard !flushState.logStartChanges.isEmpty else { return earliestOffset }
        let synced = local.manifest.syncedWrite
        let unsynced = flushState.logStartChanges.first { $0.write > synced }
        return min(earliestOffset, unsynced?.previous ?? earliestOffset)
    }

    /// Writes the log start offset to the manifest file. The next flush makes that write durable
    /// (docs/design/storage.md).
    ///
    /// If the disk is too full for the write, this method does not throw, because deleting records must work on a full
    /// disk. A later checkpoint then stores the offset.
    ///
    /// - Parameter previous: The log start offset before its last change.
    public func persistLogStart(after previous: Offset) throws(LogError) {
        guard earliestOffset > min(previous, local.manifest.head.startOffset) else { return }
        local.manifest.edit { $0.startOffset = earliestOffset }
        guard isOnDisk else { return }
        let write: UInt64?
        do throws(LogError) {
            write = try local.storeManifestIfPossible(by: .nextFlush)
        } catch {
            // The write has failed, and the error will soon take the log directory offline. Until then, the replica
            // must not report the new log start offset as durable. A change counts as durable once the manifest write
            // with its sequence number is synced. So record this change with the sequence number `.max`, which no write
            // reaches.
            flushState.logStartChanges.append((.max, previous))
            throw error
        }
        guard let write else { return }
        let synced = local.manifest.syncedWrite
        flushState.logStartChanges.removeAll { $0.write <= synced }
        flushState.logStartChanges.append((write, previous))
    }

    /// Advances this log's start offset to the start offset of `source`. This log must be a complete copy of `source`.
    /// Returns true if the offset has advanced. The next flush makes the new offset durable.
    public func inheritStartOffset(of source: PartitionLog) throws(LogError) -> Bool {
        guard try advanceLogStart(to: source.earliestOffset) else { return false }
        local.manifest.edit { $0.startOffset = earliestOffset }
        if isOnDisk { try local.storeManifest(by: .nextFlush) }
        return true
    }

    // MARK: Offset gaps

    /// Returns true if compaction is known to have processed any offset at or above `offset`. The compaction may have
    /// run on this replica, or on a replica from which this replica has copied the batches. The result does not depend
    /// on the topic's current `cleanup.policy`.
    public func isCompacted(from offset: Offset) -> Bool {
        offset < max(cleanedUpTo, local.manifest.head.gapEnd)
            || segments[segmentIndex(for: offset)...].contains { segment in
                segment.spans.all.contains {
                    if case .sparse = $0.kind { $0.end.offset > offset } else { false }
                }
            }
    }

    /// The offset below which this log may contain offset gaps that it has copied from another log.
    ///
    /// For example, a follower copies the gaps that compaction has left in the leader's log. When a copied batch
    /// contains a gap or directly follows a gap, this value advances to the end offset of that batch.
    public var copiedGapEnd: Offset { local.manifest.head.gapEnd }

    /// True if the log may lack tombstones or transaction markers, because the leader's compaction removed them before
    /// this replica fetched them (decision 0350). Emptying the log clears the value.
    public var needsRebuild: Bool { local.manifest.head.needsRebuild }

    /// Durably records whether this replica must replace its log with a new copy of the leader's log. Blocks briefly on
    /// disk I/O.
    public func setNeedsRebuild(_ needsRebuild: Bool) throws(LogError) {
        guard self.needsRebuild != needsRebuild else { return }
        local.manifest.edit { $0.needsRebuild = needsRebuild }
        // Write `needsRebuild` to the manifest file. On a full disk, the write can fail without an error, which is
        // safe. The flag matters only after the follower has appended a batch that skips offsets, and that append
        // writes the whole manifest again, including the flag.
        if isOnDisk { try local.storeManifestIfPossible(by: .now) }
    }

    /// True if the log has an offset gap, or if this broker has not yet verified that all batches have consecutive
    /// offsets.
    public var mayHaveOffsetGaps: Bool { segments.contains(where: \.mayHaveGaps) }

    /// Records in the manifest file that the offset gap before a batch is valid, so that log recovery does not treat
    /// the gap as damage. Call this before the batch is written.
    ///
    /// If the manifest lists no gap at all, recovery treats every gap in the log as damage. For a log's first gap, this
    /// method therefore syncs the manifest file at once, and blocks on disk I/O. For later gaps, the file is synced
    /// with the log's next flush.
    ///
    /// - Parameter end: The end offset of the batch that follows the gap.
    func permitGap(beforeBatchEndingAt end: Offset) throws(LogError) {
        try ensureFilesExist()
        let previous = local.manifest.head.gapEnd
        local.manifest.edit { $0.gapEnd = max(previous, end) }
        do throws(LogError) {
            try local.storeManifest(by: previous == .zero ? .now : .nextFlush)
        } catch {
            local.manifest.edit { $0.gapEnd = previous }
            throw error
        }
    }

    /// Stops log recovery from accepting offset gaps beyond the current log end offset. Call this method after a
    /// truncation has become durable.
    ///
    /// The manifest stores two offsets, `gapEnd` and `unlistedEnd`, below which recovery accepts gaps as valid. This
    /// method lowers both to at most the log end offset. Otherwise, recovery could mistake damage in newly appended
    /// batches for a valid gap.
    func limitGapsToLogEnd() {
        local.manifest.edit { head in
            (head.gapEnd, head.unlistedEnd) = (
                min(head.gapEnd, logEndOffset), min(head.unlistedEnd, logEndOffset)
            )
        }
    }

    /// Stores the log's manifest file, if necessary, before the log rolls to a new segment at `base`. The manifest lets
    /// recovery determine whether an offset gap before the new segment is valid or means that batches were lost.
    ///
    /// Most rolls need no disk I/O here. The method blocks on disk I/O if, for example, the roll leaves an offset gap
    /// or the log has never been flushed.
    func storeManifestBeforeRoll(to base: Offset) throws(LogError) {
        let head = local.manifest.head
        guard
            base > logEndOffset || !local.manifest.isDurable
                || head.unlistedEnd >= base && active.size > 0
        else { return }
        // Sync the active segment if it lies entirely below `unlistedEnd`. Below that offset, recovery accepts every
        // offset gap as valid. Without the sync, a power failure could lose the segment's last batches, and recovery
        // would not notice the loss.
        if head.unlistedEnd >= base { try complete(prepareFlush()) }
        if base > logEndOffset { local.manifest.edit { $0.unlistedEnd = base } }
        try local.storeManifestIfPossible(by: .now)
    }
}
