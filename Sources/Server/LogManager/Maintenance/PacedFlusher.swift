package import LogStorage
internal import Model
internal import Ports
package import ServerCore

/// The background flushes of one event loop's logs in one log directory: checkpoints, and the flushes that let the
/// journal release its groups. Each request starts a *pass*, which flushes its logs in batches. The journal's
/// `FlushPace` limits the speed of a pass, so that the disk stays responsive for commits (docs/design/storage.md).
/// Passes run one at a time, in order.
package final class PacedFlusher {
    private enum Job {
        case checkpoint(any FlushableReplica)
        /// Syncs the batches that a log has submitted to the journal, which end at `mark`.
        case release(any FlushableReplica, PartitionLog, upTo: JournalMark)
    }

    private struct Pass {
        /// The jobs that have not started.
        var waiting: ArraySlice<Job>
        let jobCount: Int
        let done: () -> Void
    }

    /// The longest time that a pass may occupy the event loop at once.
    private static let timeSlice = Duration.milliseconds(2)
    /// The size of a batch while file descriptors are scarce. Each checkpoint may open three files before it closes
    /// any.
    private static let batchSizeWhenScarce = 4

    private let directory: LogDirectoryHandle
    private let context: ShardContext
    private var loop: any EventLoop { context.loop }
    private var passes: [Pass] = []
    /// The logs that have submitted a commit to the journal since the last round began.
    private var journaled: [(partition: any FlushableReplica, log: PartitionLog)] = []
    private var journaledIDs: Set<ObjectIdentifier> = []

    package init(of directory: LogDirectoryHandle, context: ShardContext) {
        self.directory = directory
        self.context = context
    }

    /// Includes the partition's log in the next round. Call this before the log's commit is submitted to the journal.
    package func addJournaledLog(of partition: any FlushableReplica, _ log: PartitionLog) {
        guard journaledIDs.insert(ObjectIdentifier(log)).inserted else { return }
        journaled.append((partition, log))
        directory.flusher.addDeferredFiles(1)
    }

    /// Flushes the logs that have submitted commits to the journal, including the logs that were closed since.
    package func flushJournaledLogs(_ done: @escaping (_ isFlushed: Bool) -> Void) {
        let logs = journaled.map {
            (partition: $0.partition, log: $0.log, mark: $0.log.journalMark)
        }
        (journaled, journaledIDs) = ([], [])
        add(logs.map { .release($0.partition, $0.log, upTo: $0.mark) }) { [self] in
            let unsynced = logs.filter { !$0.log.isSynced(upTo: $0.mark) }
            for (partition, log, _) in unsynced { addJournaledLog(of: partition, log) }
            done(unsynced.isEmpty && !directory.isOffline)
        }
    }

    /// Checkpoints the logs of `partitions`, so that recovery does not have to validate them.
    package func checkpoint(_ partitions: [any FlushableReplica], _ done: @escaping () -> Void) {
        add(partitions.map(Job.checkpoint), done)
    }

    private func add(_ jobs: [Job], _ done: @escaping () -> Void) {
        passes.append(Pass(waiting: jobs[...], jobCount: jobs.count, done: done))
        if passes.count == 1 { flushNextBatch() }
    }

    private var pace: FlushPace {
        let isShortOfDescriptors = context.node.world.fileSystem.descriptorPressure > .ample
        return isShortOfDescriptors || directory.isFull
            ? .immediate : directory.journal?.pace ?? .relaxed
    }

    private var batchSize: Int {
        context.node.world.fileSystem.descriptorPressure >= .rejectingAllConnections
            ? Self.batchSizeWhenScarce
            : pace.batchSize(loopCount: context.node.world.dataLoops.count)
    }

    // MARK: Batches

    private func flushNextBatch() {
        let (began, size) = (loop.clock, batchSize)
        var (jobs, requests) = ([Job](), [PartitionSyncRequest]())
        while requests.count < size, loop.clock - began <= Self.timeSlice,
            let job = passes[0].waiting.popFirst()
        {
            if case .release = job { directory.flusher.addDeferredFiles(-1) }
            guard let request = prepare(job) else { continue }
            jobs.append(job)
            requests.append(request)
        }
        guard !requests.isEmpty else { return continuePass(after: .zero) }
        let bound = LoopBound((self, jobs, requests), on: loop)
        directory.flusher.sync(requests.map(\.ticket), on: loop) { failure in
            let (flusher, jobs, requests) = bound.take()
            if !PartitionSyncRequest.complete(requests, failure, in: flusher.directory) {
                flusher.retry(jobs)
            }
            flusher.syncManifests(of: requests, began: began)
        }
    }

    /// Repeats the jobs of a batch whose sync has failed because one of its logs was renamed.
    private func retry(_ jobs: [Job]) {
        for case .release in jobs { directory.flusher.addDeferredFiles(1) }
        passes[0].waiting += jobs
    }

    /// Syncs the manifest heads that the batch's flushes have written, and then continues the pass.
    private func syncManifests(of requests: [PartitionSyncRequest], began: Instant) {
        let syncs = directory.isOffline ? [] : requests.compactMap { $0.log.prepareManifestSync() }
        guard !syncs.isEmpty else { return batchEnded(began: began) }
        let bound = LoopBound((self, requests[0].partition), on: loop)
        directory.flusher.sync([], paths: syncs.flatMap(\.paths), on: loop) { failure in
            let (flusher, partition) = bound.take()
            if failure == nil { for sync in syncs { sync.completed() } }
            // Ignore a missing manifest, because its log was renamed. No record depends on this sync for durability.
            if let failure, failure.kind != .notFound {
                partition.syncFailed(failure, in: flusher.directory)
            }
            flusher.batchEnded(began: began)
        }
    }

    private func batchEnded(began: Instant) {
        let (loopCount, now) = (context.node.world.dataLoops.count, loop.clock)
        continuePass(
            after: pace.pause(
                after: now - began, logCount: passes[0].jobCount, loopCount: loopCount, now: now))
    }

    /// Returns the sync that a job needs, or nil if it needs none or has failed.
    private func prepare(_ job: Job) -> PartitionSyncRequest? {
        guard !directory.isOffline else { return nil }
        switch job {
        case .release(let partition, let log, let mark):
            return log.prepareRelease(upTo: mark).map { PartitionSyncRequest(partition, log, $0) }
        case .checkpoint(let partition):
            guard !partition.isOffline, partition.directory === directory else { return nil }
            do throws(LogError) {
                return try partition.log.prepareCheckpoint().map {
                    PartitionSyncRequest(partition, partition.log, $0)
                }
            } catch {
                partition.storageFailed(error)
                return nil
            }
        }
    }

    private func continuePass(after pause: Duration) {
        guard passes[0].waiting.isEmpty else {
            return flushNextBatch(after: pause)
        }
        let pass = passes.removeFirst()
        if !passes.isEmpty { flushNextBatch(after: pause) }
        pass.done()
    }

    private func flushNextBatch(after pause: Duration) {
        guard pause > .zero else { return LoopBound(self, on: loop).post { $0.flushNextBatch() } }
        loop.scheduleTimer(at: loop.clock + pause) { self.flushNextBatch() }
    }
}
