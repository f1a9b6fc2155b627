internal import Bytes
internal import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
public import ProducerState
internal import Records

/// The log of one partition: a sequence of record batches, stored in the segments of one directory (Kafka's
/// `UnifiedLog`).
///
/// The log is confined to the event loop that owns the partition. It has no notion of leaders or followers. Its owner
/// decides which appends are allowed and up to which offset reads may go.
///
/// The log tracks four offsets, in ascending order:
///
/// - `logStartOffset`: the first offset in the local segments. A tiered log begins earlier, at `earliestOffset`.
/// - `recoveryPoint`: recovery skips the batches below it.
/// - `durableOffset`: the batches below it survive a power failure.
/// - `logEndOffset`: the next offset to write.
///
/// Writes use group commit. `append` writes to the page cache, or adds small batches to the tail. `prepareFlush`
/// returns the tail and the files that need a sync. The owner writes the tail and syncs these files on other threads.
/// It then calls `flushCompleted`, which advances the durable offset.
///
/// The directory and its files are created lazily by the first append.
public final class PartitionLog {
    public let partition: TopicPartition
    /// The partition's directory.
    public var directory: String { local.directory }
    public internal(set) var topicID: TopicID?
    /// The topic's configuration. Changes take effect with the next append.
    public var configuration: LogConfiguration {
        didSet { producers?.expiration = configuration.producerExpiration }
    }

    /// The memory budget for the tail, or nil if each append must write its batches to the segment file at once. Before
    /// the caller acknowledges a batch in the tail, it must make the batch durable, either through the log directory's
    /// journal or by flushing the log.
    public var tailBudget: TailBudget?

    /// The log's local segments, and their manifest.
    let local: LocalLog
    var epochs = LeaderEpochCache()
    /// The leader epochs that log recovery has found only in batch headers. The log's manifest file and the leader
    /// epoch checkpoint file do not list these epochs.
    var unconfirmedEpochs: [LeaderEpochCache.Entry] = []
    /// The producer and transaction state, or nil for a log that does not track it (the metadata log).
    public internal(set) var producers: ProducerStateTable?
    /// The offsets of the producer state snapshots on disk, in ascending order.
    var snapshots: [Offset] = []
    /// True if the producer state at the start of the local segments was lost. See `lacksProducerState`.
    var isStartSnapshotLost = false

    /// The first offset that the local segments retain (Kafka's `localLogStartOffset`). Lower offsets have been
    /// deleted, or exist only in tiered storage.
    public internal(set) var logStartOffset = Offset.zero
    /// The first retained offset if it is below `logStartOffset`, and nil if the log has all its records locally.
    public internal(set) var remoteStartOffset: Offset?
    /// The offset below which all batches have been synced to disk, in their segments or in the journal.
    public internal(set) var durableOffset = Offset.zero
    /// The value for the recovery point checkpoint. All batches below it, and their leader epochs and producer state,
    /// have been synced to disk. Never above `durableOffset`.
    public internal(set) var recoveryPoint = Offset.zero

    /// A summary of what was found and repaired while the log was opened.
    public internal(set) var recoveryReport = LogRecoveryReport()
    /// The range of values that the checkpoint file may currently hold as this log's recovery point.
    ///
    /// If the stored value is known, the range contains only that value. The value is not always known. For example,
    /// while the file is being rewritten, it may hold either the old or the new recovery point.
    private var checkpointedRecoveryPoints = Offset.zero...Offset.zero
    /// The offset below which the log has been compacted. It is the value for the cleaner checkpoint.
    public internal(set) var cleanedUpTo = Offset.zero
    /// The offset below which the log is known to have no obsolete batch.
    var obsoleteSearchStart = Offset.zero
    /// The running compaction.
    var cleaning: SegmentRewriteJob?

    var state = State.absent
    var flushState = FlushState()
    /// Deleted segments whose files may not have been renamed yet.
    var removals: [SegmentRemoval] = []

    /// The lifecycle state of a log. The first append changes it from `absent` to `present`; it can close in any state.
    enum State {
        /// The log's directory has not been created yet.
        case absent
        /// The directory exists. `hasMetadata` is true if `partition.metadata` exists too, or is not needed.
        case present(hasMetadata: Bool)
        case closed
    }

    /// Creates an empty log without any I/O.
    init(
        _ partition: TopicPartition, topicID: TopicID?, local: LocalLog,
        configuration: LogConfiguration
    ) {
        self.partition = partition
        self.topicID = topicID
        self.local = local
        self.configuration = configuration
        if configuration.tracksProducers {
            producers = ProducerStateTable(expiration: configuration.producerExpiration, at: .zero)
        }
    }

    // MARK: Queries

    var fileSystem: any FileSystem { local.fileSystem }
    var segments: [Segment] { local.segments }

    /// The active segment, which receives all appends.
    var active: Segment { local.active }

    /// The first retained offset, including tiered storage. Clients and other replicas see it as the log start offset.
    public var earliestOffset: Offset { remoteStartOffset ?? logStartOffset }

    /// The next offset to write.
    public var logEndOffset: Offset { active.nextOffset }

    /// The offset below which every record is either durable or deleted.
    public var durableEndOffset: Offset {
        // The log start offset counts only if the directory is durable, because it would be lost with the directory.
        isDirectoryDurable ? max(durableOffset, logStartOffset) : durableOffset
    }

    /// The position at which the next batch will be written.
    public var end: LogPosition {
        LogPosition(
            offset: active.nextOffset, segmentBaseOffset: active.baseOffset, position: active.size)
    }

    /// The base offset of the active segment.
    public var activeSegmentBaseOffset: Offset { active.baseOffset }

    /// The total size of all segments in bytes.
    public var size: Int64 { segments.reduce(0) { $0 + Int64($1.size) } }

    public var segmentCount: Int { segments.count }

    /// The largest timestamp in any segment, or -1 if there is none.
    public var maxTimestamp: Timestamp {
        segments.reduce(.none) { max($0, $1.maxTimestamp) }
    }

    /// The latest leader epoch of the log, or nil if there has been none.
    public var latestEpoch: LeaderEpoch? { epochs.latest?.epoch }

    /// The latest leader epoch and its start offset, or nil if there has been none.
    public var latestEpochEntry: LeaderEpochCache.Entry? { epochs.latest }

    /// The log's leader epochs and their start offsets, in ascending order.
    public var epochEntries: [LeaderEpochCache.Entry] { epochs.entries }

    /// The leader epoch of the log's last record, which a follower sends as `LastFetchedEpoch`.
    public var lastFetchedEpoch: LeaderEpoch? { latestEpoch }

    /// Returns the largest epoch at or below `epoch`, and its end offset (KIP-279). See `LeaderEpochCache.endOffset`.
    public func endOffset(of epoch: LeaderEpoch) -> OffsetAndEpoch {
        epochs.endOffset(of: epoch, logEndOffset: logEndOffset)
    }

    /// Returns the leader epoch of the record at `offset`, or nil if it is not known.
    public func epoch(at offset: Offset) -> LeaderEpoch? { epochs.epoch(at: offset) }

    /// The highest recovery point that the checkpoint file may currently store for this log. The exact value is unknown
    /// while the file is being written, because the file may then contain the old or the new recovery point.
    public var maxCheckpointedRecoveryPoint: Offset { checkpointedRecoveryPoints.upperBound }

    /// The lowest recovery point that the checkpoint file may currently store for this log. The exact value is unknown
    /// while the file is being written, because the file may then contain the old or the new recovery point.
    ///
    /// After a crash, log recovery normally does not verify the segments below this offset.
    public var minCheckpointedRecoveryPoint: Offset { checkpointedRecoveryPoints.lowerBound }

    /// True if a truncation or log recovery has lowered the recovery point, and the checkpoint file may still contain
    /// the old, higher value. In that case, the caller must rewrite the checkpoint file before it appends to the log
    /// again.
    public var isRecoveryPointLowered: Bool { recoveryPoint < maxCheckpointedRecoveryPoint }

    /// Records that the owner has written `offset` to the recovery point checkpoint.
    public func recoveryPointWritten(_ offset: Offset) {
        checkpointedRecoveryPoints = offset...offset
        if !isRecoveryPointLowered { local.manifest.edit { $0.isRecoveryPointStale = false } }
    }

    /// Returns the recovery point that the caller is about to write to the checkpoint file. Until that write completes,
    /// the log assumes that the file may contain either this value or the previous value.
    public func beginRecoveryPointCheckpoint() -> Offset {
        let lowest = min(minCheckpointedRecoveryPoint, recoveryPoint)
        checkpointedRecoveryPoints = lowest...max(maxCheckpointedRecoveryPoint, recoveryPoint)
        return recoveryPoint
    }

    /// Records that the checkpointed recovery point is unknown, because the file may have an entry from an earlier log
    /// with the same name.
    public func markRecoveryPointUnknown() {
        checkpointedRecoveryPoints = Offset.zero...Offset(.max)
    }

    /// True if the log is closed and rejects reads and appends.
    public var isClosed: Bool {
        if case .closed = state { true } else { false }
    }

    /// True if the log is open and its directory exists.
    public var isOnDisk: Bool {
        switch state {
        case .absent, .closed: false
        case .present: true
        }
    }

    /// Returns the index of the last segment whose base offset is at or below `offset`, or 0 if there is none.
    func segmentIndex(for offset: Offset) -> Int { local.segmentIndex(for: offset) }

    func checkOpen() throws(LogError) {
        if case .closed = state { throw .closed }
    }

}
