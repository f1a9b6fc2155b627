internal import LogDirectories
internal import LogIntegrity
public import Model
public import Ports

/// The set of files to sync before a log's durable offset or recovery point can advance. The log's owner handles the
/// request in three steps:
///
/// 1. It calls `writeTail` to write the tail.
/// 2. It passes the request to the directory's flusher, which syncs the files.
/// 3. It passes the request to `PartitionLog.flushCompleted`.
public struct FlushRequest: Sendable {
    public let partition: TopicPartition
    /// The files to sync, which may have data that is not on disk yet.
    public internal(set) var files: [any File]
    /// Paths to sync after `files`: modified directories, and small files that are not kept open because thousands of
    /// logs may have one at the same time. Often empty. A parent directory that many flush requests list needs only one
    /// sync.
    public internal(set) var paths: [SyncPath]
    /// The offset below which the log is durable after the sync.
    public let endOffset: Offset

    let isCheckpoint: Bool
    let hasTopicID: Bool
    var generation: Int
    let directoryChanges: Int
    let parentChanges: Int
    let epochsChanged: Int
    /// The newest span that this flush syncs to disk. After the flush, the end of this span can be stored in the
    /// manifest.
    let lastSpan: LogSpan
    let manifest: ManifestFile.SyncRequest
    let journal: JournalProgress.Counts
    /// The log's tail, which the flush must write to the segment file before it syncs that file.
    var tail: SegmentSnapshot?
    /// True if this checkpoint syncs a staged leader epoch file, which `PartitionLog.flushCompleted` then installs.
    var stagesEpochs = false
    /// True if the caller updates the log's manifest file itself, by using `PartitionLog.manifestUpdate`. If the value
    /// is false, `PartitionLog.flushCompleted` updates the file.
    public var defersManifestWrite = false

    /// True if this request has a tail that `writeTail` must still write to the segment file.
    public var hasTail: Bool { tail?.isWritten == false }

    /// Writes the log's tail to the segment file. Blocks the calling thread on disk I/O.
    ///
    /// If this method throws, the batches stay in memory, and the caller must not pass this request to
    /// `PartitionLog.flushCompleted`.
    public func writeTail() throws(FileError) {
        if let tail { try tail.writer.write(tail.tail) }
    }

    /// Writes the tail, and syncs all files and paths on the calling thread. Blocks on disk I/O.
    public func sync(on fileSystem: any FileSystem) throws(FileError) {
        try writeTail()
        for file in files { try file.sync() }
        for path in paths { try fileSystem.sync(path) }
    }
}

/// Tracks the batches of a log whose only durable copy is in the journal.
struct JournalProgress {
    struct Counts {
        /// The number of times that the log has passed newly appended batches to the journal. Each time, the log
        /// creates one `JournalCommit`.
        var commits = 0
        /// The number of failed appends that the log has undone by truncating the segment file. Such a truncation is
        /// not durable until the file is synced, so the appended bytes can reappear after a power failure.
        var undoneWrites = 0
    }

    var current = Counts()
    /// The value that `current` had when the latest completed flush was requested. All changes up to these counts are
    /// synced to the segment files.
    private(set) var synced = Counts()
    /// The log position after the last batch that is durable in the journal. The value is nil until a batch becomes
    /// durable in the journal, and a truncation of the log resets it to nil.
    var durablePoint: LogPoint?
    /// The unsynced files of a log that was closed without a sync.
    var filesAtClose: [any File]?

    var hasUnsyncedCommits: Bool { synced.commits < current.commits }

    mutating func flushCompleted(covering counts: Counts) {
        synced.commits = max(synced.commits, counts.commits)
        synced.undoneWrites = max(synced.undoneWrites, counts.undoneWrites)
        if !hasUnsyncedCommits { filesAtClose = nil }
    }
}

/// Tracks a log's unsynced changes, other than the bytes of the active segment.
struct FlushState {
    /// A counter that every log truncation increments, which invalidates earlier flush requests.
    var generation = 0
    /// True if a log truncation may not have been synced yet, including one that a killed process left behind.
    var isTruncationUnsynced = false
    /// The log truncation that has been prepared but not performed yet, if any. `prepareTruncation` has already updated
    /// the log's manifest file for this truncation.
    var preparedTruncation: PreparedTruncation?
    /// True if the `partition.metadata` file may not have been synced yet, including one that a killed process wrote.
    var isTopicIDUnsynced = false
    /// Counts file creations, renames and removals in the log's directory. `directorySynced` counts the durable ones.
    var directoryChanges = 0
    var directorySynced = 0
    /// The changes of the log start offset that have been written to the log's manifest file, but might not be synced
    /// yet.
    ///
    /// - `write`: The sequence number of the file write that contains the change.
    /// - `previous`: The log start offset before the change.
    var logStartChanges: [(write: UInt64, previous: Offset)] = []
    /// The error from a failed write of the log's manifest file. A method that cannot throw stores the error here, and
    /// `prepareCheckpoint` throws it later.
    var manifestFailure: LogError?
    /// The number of changes to the partition directory's entry in its parent directory. `parentSynced` is the number
    /// that have been synced.
    var parentChanges = 0
    var parentSynced = 0
    /// The number of changes to the leader epoch cache. The checkpoint file is stale while it exceeds `epochsSaved`.
    var epochsChanged = 0
    var epochsSaved = 0
    /// A synced checkpoint that has installed its leader epoch file. The checkpoint takes effect when a later flush has
    /// synced the directory, which makes that rename durable.
    var pendingCheckpoint:
        (generation: Int, directoryChanges: Int, epochsChanged: Int, endOffset: Offset)?
    var journal = JournalProgress()
    /// An upper bound for the end offset of the log's last transaction marker.
    var lastMarkerEnd = Offset.zero
    /// The number of bytes appended since the last producer snapshot.
    var bytesSinceSnapshot = 0
    /// Files that need a sync, each with the log offset up to which it holds data.
    private(set) var waiting: [(end: Offset, file: any File)] = []

    mutating func addUnsynced(_ files: [any File], upTo end: Offset) {
        for file in files where !waiting.contains(where: { $0.file === file }) {
            waiting.append((end, file))
        }
    }

    func isWaiting(_ file: any File) -> Bool { waiting.contains { $0.file === file } }

    /// Files that must be synced before the recovery point advances, but not before the durable offset does.
    private(set) var waitingForCheckpoint: [any File] = []

    mutating func addUnsyncedForCheckpoint(_ file: any File) {
        if !waitingForCheckpoint.contains(where: { $0 === file }) {
            waitingForCheckpoint.append(file)
        }
    }

    /// Removes the files that a completed flush request has made durable.
    mutating func removeSynced(_ request: FlushRequest) {
        waiting.removeAll { waits in
            waits.end <= request.endOffset && request.files.contains { $0 === waits.file }
        }
        guard request.isCheckpoint else { return }
        waitingForCheckpoint.removeAll { file in request.files.contains { $0 === file } }
    }

    /// Lowers the stored end offsets of the last transaction marker and of the unsynced files to at most `end`. Call
    /// this method after the log has been truncated to `end`.
    mutating func capEndOffsets(to end: Offset) {
        lastMarkerEnd = min(lastMarkerEnd, end)
        waiting = waiting.map { (min($0.end, end), $0.file) }
    }

    mutating func removeAllUnsynced() {
        waiting.removeAll()
        waitingForCheckpoint.removeAll()
    }
}
