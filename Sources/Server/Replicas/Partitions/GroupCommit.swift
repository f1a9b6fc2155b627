internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore

/// The group commit of one event loop, which batches the syncs of its partitions. Each loop iteration sends one request
/// per log directory to that directory's flusher. A partition has at most one sync in flight, and its next sync covers
/// everything that was appended in the meantime.
///
/// A partition never waits here for the sync of another partition (decision 0063). The flusher holds at most one commit
/// per partition.
final class GroupCommit {
    /// The sync state of a partition.
    enum SyncState {
        case idle
        /// Queued for a sync that starts at the end of the current loop iteration.
        case queued
        case syncing
        /// A sync is in flight, and more records were appended after it was requested.
        case syncingAndWritten
    }

    /// The partitions queued for a sync, by log directory.
    private var queued: [DirectoryID: [Partition]] = [:]
    /// The number of checkpoint syncs in flight, by log directory.
    private(set) var checkpointCounts: [DirectoryID: Int] = [:]
    private let loop: any EventLoop
    private let metrics: ShardMetrics

    init(loop: any EventLoop, metrics: ShardMetrics) {
        self.loop = loop
        self.metrics = metrics
    }

    /// Queues `partition` so that the next group commit syncs its unsynced records.
    func add(_ partition: Partition) {
        switch partition.syncState {
        case .queued, .syncingAndWritten: break
        case .syncing: partition.syncState = .syncingAndWritten
        case .idle:
            partition.syncState = .queued
            let directory = partition.directory
            if queued[directory.id] == nil { loop.atEndOfIteration { self.begin(in: directory) } }
            queued[directory.id, default: []].append(partition)
        }
    }

    private func begin(in directory: LogDirectoryHandle) {
        let written = queued.removeValue(forKey: directory.id) ?? []
        var group: [PartitionSyncRequest] = []
        // Skip partitions that have moved. If they need a sync, they are queued under their new directory.
        for partition in written where partition.directory === directory {
            let ticket = partition.log.prepareFlush()
            partition.syncState = ticket == nil ? .idle : .syncing
            if let ticket { group.append(PartitionSyncRequest(partition, ticket)) }
        }
        guard !group.isEmpty else { return }
        let began = loop.now
        let bound = LoopBound((self, group, directory), on: loop)
        directory.flusher.sync(group.map(\.ticket), on: loop) { failure in
            let (commit, group, directory) = bound.take()
            commit.complete(group, directory, failure, began: began)
        }
    }

    private func complete(
        _ group: [PartitionSyncRequest], _ directory: LogDirectoryHandle, _ failure: FileError?,
        began: Instant
    ) {
        metrics.recordSync(files: group.count, latency: loop.now - began, at: loop.now)
        for request in group where request.partition.directory === directory {
            let partition = request.partition
            let stage = partition.syncState
            if stage != .queued { partition.syncState = .idle }
            if stage == .syncingAndWritten { add(partition) }
        }
        reportResult(group, directory, failure)
    }

    /// Reports the result of a group commit to the partitions that it synced.
    ///
    /// The sync fails with `notFound` if a log was deleted or moved while its directory entries were waiting to be
    /// synced. This is not a failure of the log directory, so the other partitions of the group retry.
    private func reportResult(
        _ group: [PartitionSyncRequest], _ directory: LogDirectoryHandle, _ failure: FileError?
    ) {
        guard failure?.kind == .notFound, group.contains(where: \.isLogClosed) else {
            for request in group { request.complete(failure, in: directory) }
            return
        }
        for request in group where !request.isLogClosed && !request.partition.isOffline {
            add(request.partition)
        }
    }

    /// Syncs a log's unsynced files so that recovery does not have to validate them. The flusher batches the
    /// checkpoints of one maintenance pass.
    func checkpoint(_ partition: Partition) {
        guard !partition.isOffline else { return }
        do throws(LogError) {
            guard let ticket = try partition.log.prepareCheckpoint() else { return }
            let directory = partition.directory
            let bound = LoopBound(
                (self, PartitionSyncRequest(partition, ticket), directory), on: loop)
            checkpointCounts[directory.id, default: 0] += 1
            directory.flusher.sync([ticket], on: loop) { failure in
                let (commit, request, directory) = bound.take()
                commit.checkpointCounts[directory.id, default: 0] -= 1
                commit.reportResult([request], directory, failure)
            }
        } catch {
            partition.storageFailed(error)
        }
    }
}

/// The sync request of one partition.
private struct PartitionSyncRequest {
    let partition: Partition
    let ticket: FlushRequest
    private let log: PartitionLog

    init(_ partition: Partition, _ ticket: FlushRequest) {
        self.partition = partition
        self.ticket = ticket
        log = partition.log
    }

    /// True if the log was deleted or its replica moved to another directory.
    var isLogClosed: Bool { log.isClosed }

    func complete(_ failure: FileError?, in directory: LogDirectoryHandle) {
        if let failure {
            partition.syncFailed(failure, in: directory)
            return
        }
        let logStart = log.durableLogStartOffset
        log.flushCompleted(ticket)
        // The replica may have moved to another directory in the meantime. All its records are already durable there.
        guard partition.log === log else { return }
        // Use the log's durable offset rather than the flush request's, because the log may have been truncated since.
        partition.acknowledged(upTo: log.durableOffset)
        if log.durableLogStartOffset > logStart { partition.logStartBecameDurable() }
    }
}
