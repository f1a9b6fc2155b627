internal import LogStorage
internal import Model
internal import Ports

/// Gathers the appends of a loop and makes them durable together: one request to a directory's flusher for all that a
/// turn has written, and one sync of a partition at a time, for everything that was written while the one before ran.
///
/// No partition waits here for the sync of another (decision 0063). The flusher holds one commit of each at most.
final class GroupCommit {
    /// Where a partition stands.
    enum Stage {
        case idle
        /// For the end of the turn.
        case listed
        case syncing
        /// Written to since the sync that runs was asked for.
        case syncingAndWritten
    }

    /// By directory.
    private var listed: [DirectoryID: [Partition]] = [:]
    /// Checkpoints that are with the flusher of each directory.
    private(set) var checkpointCounts: [DirectoryID: Int] = [:]
    private let loop: any Loop
    private let metrics: ShardMetrics

    init(loop: any Loop, metrics: ShardMetrics) {
        self.loop = loop
        self.metrics = metrics
    }

    /// `partition` has records to sync; they go with the next group.
    func add(_ partition: Partition) {
        switch partition.commitStage {
        case .listed, .syncingAndWritten: break
        case .syncing: partition.commitStage = .syncingAndWritten
        case .idle:
            partition.commitStage = .listed
            let directory = partition.directory
            if listed[directory.id] == nil { loop.atEndOfTurn { self.begin(in: directory) } }
            listed[directory.id, default: []].append(partition)
        }
    }

    private func begin(in directory: LogDirectoryHandle) {
        let written = listed.removeValue(forKey: directory.id) ?? []
        var group: [Asked] = []
        // Who has moved away is listed in the other directory, if at all.
        for partition in written where partition.directory === directory {
            let ticket = partition.log.prepareFlush()
            partition.commitStage = ticket == nil ? .idle : .syncing
            if let ticket { group.append(Asked(partition, ticket)) }
        }
        guard !group.isEmpty else { return }
        let began = loop.now
        let bound = LoopBound((self, group, directory), on: loop)
        directory.flusher.sync(group.map(\.ticket), on: loop) { failure in
            let (commit, group, directory) = bound.take()
            commit.ended(group, directory, failure, began: began)
        }
    }

    private func ended(
        _ group: [Asked], _ directory: LogDirectoryHandle, _ failure: FileError?, began: Instant
    ) {
        metrics.synced(files: group.count, took: loop.now - began, at: loop.now)
        for asked in group where asked.partition.directory === directory {
            let partition = asked.partition
            let stage = partition.commitStage
            if stage != .listed { partition.commitStage = .idle }
            if stage == .syncingAndWritten { add(partition) }
        }
        settle(group, directory, failure)
    }

    /// Tells the partitions of a group what came of their sync.
    ///
    /// A log that was deleted or moved while its names waited for the disk is not found: that says nothing of the
    /// directory it lay in, nor of the others of the group, which ask again.
    private func settle(
        _ group: [Asked], _ directory: LogDirectoryHandle, _ failure: FileError?
    ) {
        guard failure?.kind == .notFound, group.contains(where: \.isLetGo) else {
            for asked in group { asked.ended(failure, in: directory) }
            return
        }
        for asked in group where !asked.isLetGo && !asked.partition.isOffline {
            add(asked.partition)
        }
    }

    /// Makes everything of a log durable that a recovery would have to check. The flusher gathers those of a round.
    func checkpoint(_ partition: Partition) {
        guard !partition.isOffline else { return }
        do throws(LogError) {
            guard let ticket = try partition.log.prepareCheckpoint() else { return }
            let directory = partition.directory
            let bound = LoopBound((self, Asked(partition, ticket), directory), on: loop)
            checkpointCounts[directory.id, default: 0] += 1
            directory.flusher.sync([ticket], on: loop) { failure in
                let (commit, asked, directory) = bound.take()
                commit.checkpointCounts[directory.id, default: 0] -= 1
                commit.settle([asked], directory, failure)
            }
        } catch {
            partition.storageFailed(error)
        }
    }
}

/// What was asked of the disk for one partition.
private struct Asked {
    let partition: Partition
    let ticket: FlushTicket
    private let log: PartitionLog

    init(_ partition: Partition, _ ticket: FlushTicket) {
        self.partition = partition
        self.ticket = ticket
        log = partition.log
    }

    /// The log was deleted, or its replica has moved.
    var isLetGo: Bool { log.isClosed }

    func ended(_ failure: FileError?, in directory: LogDirectoryHandle) {
        if let failure {
            partition.syncFailed(failure, in: directory)
            return
        }
        log.flushCompleted(ticket)
        // The replica may have moved to another directory meanwhile, with all its records durable there.
        guard partition.log === log else { return }
        // Not the ticket's end: the log knows if a truncation came between.
        partition.acknowledged(upTo: log.durableOffset)
    }
}
