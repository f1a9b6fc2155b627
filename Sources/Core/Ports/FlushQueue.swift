public import Model

/// A queue that decides when background fsyncs start. It tracks the waiting and the running sync requests of a
/// `Flusher` (docs/design/storage.md).
///
/// All waiting requests start together as one *sync batch*. They start immediately, unless too many fsyncs are already
/// running. In that case, they wait until enough earlier sync batches have finished. As a result, a request on an idle
/// disk waits only for its own fsync, and requests on a busy disk form larger sync batches.
public struct FlushQueue: Sendable {
    /// The maximum number of concurrent file and directory syncs. A sync batch runs alone if it exceeds this limit or
    /// includes other blocking work.
    public static let maxConcurrentSyncs = 16

    /// The arguments of one `Flusher.sync` call.
    public struct Request: Sendable {
        public let files: [any File]
        public let paths: [SyncPath]
        public let loop: any EventLoop
        public let completion: @Sendable (FileError?) -> Void
    }

    /// A batch of sync requests, followed by at most one other blocking task, such as a checkpoint. This keeps syncs
    /// and other tasks from starving each other.
    public struct SyncBatch: Sendable {
        fileprivate let number: UInt64
        public let requests: [Request]
        public let work: (@Sendable () -> Void)?
        /// The number of files and directories to sync, including duplicates.
        fileprivate let count: Int
        /// True while this `SyncBatch` has unfinished fsyncs. The value is false if only `work` remains to be done.
        fileprivate var isSyncing: Bool
        /// The time at which the latest fsync of this `SyncBatch` completed. Until the first fsync completes, the value
        /// is the time at which the `SyncBatch` started.
        fileprivate var lastProgress: Instant
    }

    private var requests: [Request] = []
    private var requestedCount = 0
    private var work: [@Sendable () -> Void] = []
    /// The sync batches in progress, oldest first.
    private var running: [SyncBatch] = []
    private var batchCount: UInt64 = 0

    public init() {}

    /// The time at which the running fsyncs last made progress, or nil if no fsync is running. If several groups of
    /// fsyncs (`SyncBatch`) are running, the value comes from the group that has gone longest without progress.
    public var busySince: Instant? { running.filter(\.isSyncing).map(\.lastProgress).min() }

    /// The time at which the queue last made progress, or nil if no sync request is running or waiting.
    ///
    /// - If an fsync is running, the value equals `busySince`.
    /// - If the sync requests are waiting for another blocking task (see `add(work:)`), the value is the time of that
    ///   task's last progress.
    public var blockedSince: Instant? {
        busySince ?? (requests.isEmpty ? nil : running.first?.lastProgress)
    }

    /// True if any sync request or other blocking task is queued.
    public var hasQueuedWork: Bool { !requests.isEmpty || !work.isEmpty }

    public mutating func add(
        _ files: [any File], paths: [SyncPath], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        requests.append(
            Request(files: files, paths: paths, loop: loop, completion: completion))
        requestedCount += max(1, files.count + paths.count)
    }

    public mutating func add(work: @escaping @Sendable () -> Void) { self.work.append(work) }

    /// Starts and returns the next batch of sync requests, or returns nil if none may start now. The batch counts as
    /// running until `end` is called.
    public mutating func begin(at now: Instant) -> SyncBatch? {
        guard hasQueuedWork, running.isEmpty || canStartConcurrently else { return nil }
        batchCount += 1
        let batch = SyncBatch(
            number: batchCount, requests: requests, work: work.isEmpty ? nil : work.removeFirst(),
            count: requestedCount, isSyncing: !requests.isEmpty, lastProgress: now)
        requests = []
        requestedCount = 0
        running.append(batch)
        return batch
    }

    /// Records that one fsync of `batch` has finished.
    ///
    /// A `SyncBatch` can run several fsyncs in sequence, so it can take a long time even on a healthy disk. This call
    /// keeps the queue from mistaking such a batch for a stalled fsync.
    public mutating func recordProgress(of batch: SyncBatch, at now: Instant) {
        guard let index = running.firstIndex(where: { $0.number == batch.number }) else { return }
        running[index].lastProgress = max(running[index].lastProgress, now)
    }

    /// Marks the fsyncs of the running batch as complete, so that the batch's other work does not count as sync time.
    /// Exactly one batch must be running.
    public mutating func markSyncsComplete() {
        precondition(running.count == 1, "other work must not overlap another batch")
        running[0].isSyncing = false
    }

    public mutating func end(_ batch: SyncBatch) { running.removeAll { $0.number == batch.number } }

    /// True if the queued sync requests may start while other sync batches are running. A file is never synced twice
    /// concurrently, because the kernel reports a lost write only once per descriptor, so one of the syncs would
    /// wrongly succeed.
    private var canStartConcurrently: Bool {
        guard work.isEmpty, running.allSatisfy({ $0.work == nil }),
            running.reduce(requestedCount, { $0 + $1.count }) <= Self.maxConcurrentSyncs
        else { return false }
        return !requests.contains { $0.files.contains(where: isBeingSynced) }
    }

    private func isBeingSynced(_ file: any File) -> Bool {
        running.contains { $0.requests.contains { $0.files.contains { $0 === file } } }
    }
}
