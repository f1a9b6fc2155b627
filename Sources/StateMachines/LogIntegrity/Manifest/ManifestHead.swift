public import Model

/// The head of a log manifest. The manifest is the file that lists the batches which a partition log must contain. The
/// head fits into one disk sector, so it can be overwritten atomically and without allocating disk space.
public struct ManifestHead: Hashable, Sendable {
    /// The maximum number of runs of batches (`LogSpan`) that fit into the manifest's head.
    public static let spansMax = 7

    /// The location of the manifest's body in the manifest file. The body lists the log's older spans (runs of
    /// batches), whereas the head lists the newest spans.
    public struct BodyReference: Hashable, Sendable {
        public var position = 0
        public var spanCount = 0
        public var checksum: UInt32 = 0
        /// The indexes of the entries in the manifest's body that are still valid. Each entry describes a run of
        /// batches that the log is required to contain. The entries outside this range describe batches that have since
        /// been deleted or truncated.
        public var claimed = 0..<0

        public init() {}

        /// The byte range in which the manifest file stores its body (the list of the log's older batches).
        public var bytes: Range<Int> { position..<position + spanCount * LogSpan.encodedSize }
    }

    public var logID: LogIdentity
    /// The number of times that the log was truncated, or was emptied and restarted at a new offset. While this number
    /// stays the same, the log only grows.
    public var generation: Int64 = 0 {
        didSet { lastSyncedSegment = .zero }
    }
    /// The base offset of the newest segment that has been at least partly synced since the log's latest truncation.
    ///
    /// `syncedPoint` can lie in an older segment. `syncedPoint` is the end of the last batch that this header
    /// describes. The header has a fixed size, so it sometimes has no space to describe the newest synced batches.
    public var lastSyncedSegment = Offset.zero
    /// The earliest offset that consumers may read.
    public var startOffset = Offset.zero
    /// True if the records before the first segment may be in tiered storage.
    public var isTiered = false
    /// True if the partition had other replicas when this replica last received its assignment.
    public var hasOtherReplicas = false
    /// True if the log's recovery point may have been lowered after it was checkpointed, because of a truncation or a
    /// corrupt batch. The checkpointed recovery point then does not prove that any record is durable or intact.
    public var isRecoveryPointStale = false
    /// True if this replica must replace its log with a new copy of the leader's log. This replica may have missed
    /// tombstones or transaction markers, because the leader's compaction removed them before this replica could fetch
    /// them.
    public var needsRebuild = false
    /// True if the replica copied this log from the leader to replace its old log. If the broker finds the files of the
    /// old log on disk, it must keep them for an operator instead of deleting them.
    public var isRebuilt = false
    /// The end offset of the latest appended batch that follows or contains an offset gap, or zero if no such batch has
    /// been appended. The log raises this value before it writes such a batch. A truncation can lower the value.
    ///
    /// After a crash, the log can contain new batches that the manifest does not describe yet. Recovery accepts gaps
    /// among these batches up to this offset. Without this value, recovery would mistake a valid gap for damage.
    public var gapEnd = Offset.zero
    /// Below this offset, the log may contain batches that the manifest file does not describe. In that part of the
    /// log, recovery cannot determine whether an offset gap is valid or is caused by lost records. Recovery treats all
    /// such gaps as valid.
    public var unlistedEnd = Offset.zero
    /// The offset range in which a compaction or a repair has begun to replace segments. The manifest may still
    /// describe the old segments, so recovery does not compare the segments in this range with the manifest.
    public var swapRange: Range<Offset>?
    /// An offset range that covers all unconfirmed offset gaps between segments, or nil if there are none.
    ///
    /// A gap is unconfirmed if recovery found it while the log had no manifest. Recovery then cannot determine whether
    /// compaction or a lost segment has caused the gap. The value becomes nil once a comparison with another replica
    /// has shown that no records were lost.
    public var unconfirmedOffsets: Range<Offset>?
    /// The ID of the log directory whose write-ahead journal this log uses. That journal may hold the only durable copy
    /// of the log's newest batches. The value is `DirectoryID.zero` if the log does not depend on a journal.
    public var journalDirectory = DirectoryID.zero
    public var loss: ReplicaHealth.Loss?
    /// The log start offset, high watermark and other offsets of the log at the time when its topic was deleted. The
    /// broker keeps a deleted log for a while, so that an operator can undo the deletion. The value is nil for all
    /// other logs.
    public var retained: DeletedLogState?
    public var body = BodyReference()
    /// The log's newest spans. A span describes a sequence of adjacent batches in a segment. This list is never empty.
    /// The older spans are stored in a separate part of the manifest file (see `body`).
    public var recentSpans: [LogSpan]

    /// Creates the header of the manifest file for an empty log.
    ///
    /// - Parameter segment: The base offset of the log's first segment.
    public init(logID: LogIdentity, startingAt segment: Offset) {
        self.logID = logID
        recentSpans = [LogSpan(emptyAt: segment)]
    }

    /// The point in the log up to which the segment files are known to have been synced.
    public var syncedPoint: LogPoint { recentSpans[recentSpans.count - 1].end }

    /// The place in the log at which the replay of the write-ahead journal starts to write batches.
    ///
    /// The replay must skip the journal entries for earlier batches. Each entry states the file position of its batch.
    /// For an earlier batch, that position may be outdated, because a compaction or a repair may have replaced the
    /// segment.
    public var replayStart: LogPoint {
        syncedPoint.segment < lastSyncedSegment ? LogPoint(startOf: lastSyncedSegment) : syncedPoint
    }
}

/// The offsets that a log had when its topic was deleted, such as the log start offset and the recovery point.
///
/// A deleted topic can be restored (undeleted), and its logs then need these offsets again. The checkpoint files do not
/// list deleted logs, so each log stores the offsets in its manifest file.
public struct DeletedLogState: Hashable, Sendable {
    public var logStartOffset = Offset.zero
    public var recoveryPoint = Offset.zero
    public var cleanedUpTo = Offset.zero
    public var highWatermark = Offset.zero
    public var logEndOffset = Offset.zero
    /// The total size of the segments in bytes.
    public var size: Int64 = 0

    public init() {}
}
