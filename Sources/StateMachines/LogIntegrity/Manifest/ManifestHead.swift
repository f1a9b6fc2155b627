public import Model

/// The part of a manifest that fits into one disk sector, and is therefore changed atomically and without new disk
/// space.
public struct ManifestHead: Hashable, Sendable {
    /// The maximum number of spans in the head.
    public static let spansMax = 7

    /// The location of the body, which holds the older spans, in the manifest file.
    public struct BodyReference: Hashable, Sendable {
        public var position = 0
        public var spanCount = 0
        public var checksum: UInt32 = 0
        /// The indexes of the body's spans that are still claimed.
        public var claimed = 0..<0

        public init() {}

        /// The byte range of the body in the manifest file.
        public var bytes: Range<Int> { position..<position + spanCount * LogSpan.encodedSize }
    }

    public var logID: LogIdentity
    /// The number of times that the log was truncated or restarted. Within one generation, a log only grows.
    public var generation: Int64 = 0 {
        didSet { lastSyncedSegment = .zero }
    }
    /// The base offset of the last segment that the synced point has reached in this generation. `syncedPoint` can fall
    /// behind this segment while the head has no space for all spans.
    public var lastSyncedSegment = Offset.zero
    /// The earliest offset that consumers may read.
    public var startOffset = Offset.zero
    /// True if the records before the first segment may be in tiered storage.
    public var isTiered = false
    /// True if the partition had other replicas when this replica last received its assignment.
    public var hasOtherReplicas = false
    /// True if the recovery point checkpoint may predate a truncation, and therefore proves nothing.
    public var isRecoveryPointStale = false
    /// True if the log may lack tombstones or transaction markers that the leader's compaction had already removed.
    public var needsRebuild = false
    /// The end offset of the last appended batch that follows an offset gap, or zero if there is no such batch. It is
    /// stored before the batch is written, so it also covers batches that no span describes yet.
    public var gapEnd = Offset.zero
    /// The offset below which recovery accepts every offset gap, even if no span describes the batches.
    public var unlistedEnd = Offset.zero
    /// The offsets whose segments a compaction or a repair may have replaced. Recovery ignores the spans of these
    /// segments.
    public var swapRange: Range<Offset>?
    /// The offsets in which recovery has accepted gaps between segments without a manifest. The value is nil once
    /// another replica has confirmed these gaps.
    public var unconfirmedOffsets: Range<Offset>?
    /// The log directory whose journal may have the only durable copy of the log's newest batches.
    /// The zero ID means that no journal has been recorded for the log.
    public var journalDirectory = DirectoryID.zero
    public var loss: ReplicaHealth.Loss?
    /// The state of a log that is retained for an undeletion.
    public var retained: DeletedLogState?
    public var body = BodyReference()
    /// The spans that follow the body's spans. The list is never empty.
    public var recentSpans: [LogSpan]

    /// Creates the head of an empty log that starts at `segment`.
    public init(logID: LogIdentity, startingAt segment: Offset) {
        self.logID = logID
        recentSpans = [LogSpan(emptyAt: segment)]
    }

    /// The point up to which the segment files are known to have been synced.
    public var syncedPoint: LogPoint { recentSpans[recentSpans.count - 1].end }

    /// The point up to which a journal replay must ignore the entries of this log. A compaction or a repair may have
    /// replaced the segments before this point, so the byte positions in their entries may no longer be valid.
    public var replayStart: LogPoint {
        syncedPoint.segment < lastSyncedSegment ? LogPoint(startOf: lastSyncedSegment) : syncedPoint
    }
}

/// The offsets that a log had when its topic was deleted. The checkpoint files no longer list a deleted log, so its
/// manifest stores these values until the log is restored.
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
