internal import Journaling
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
package import ServerCore

/// Performs the write-backs of logs (decision 0509). There is one instance for each pair of an event loop and a log
/// directory. The directory's `WriteBackScheduler` decides when a log is flushed.
///
/// A log is flushed to advance its recovery point, or to free space in the journal.
///
/// The event loop prepares a flush, and other threads run its four steps:
///
/// 1. The directory's writer thread writes the log's tail to the segments.
/// 2. The flusher thread syncs the segments.
/// 3. The writer thread records in the log's manifest file how far the log is now synced.
/// 4. The flusher thread syncs the manifest file.
package final class LogWriteBack {
    /// One pending write-back of one log, which has an entry in the directory's `WriteBackQueue`.
    private final class Job {
        let id: WriteBackScheduler.EntryID
        let replica: any FlushableReplica
        let log: PartitionLog
        var retainsJournal = false
        var isUrgent = false
        /// The completion handlers of the requests to advance the log's recovery point. The handlers run when this
        /// flush has finished. The list is empty if there is no such request.
        var checkpointWaiters: [() -> Void] = []

        init(_ id: WriteBackScheduler.EntryID, _ replica: any FlushableReplica) {
            self.id = id
            self.replica = replica
            log = replica.log
        }
    }

    private typealias Flush = (job: Job, request: PartitionSyncRequest)

    /// The longest time that the preparation of flushes may occupy the event loop at once.
    private static let timeSlice = Duration.milliseconds(2)
    /// The maximum number of logs that are flushed together while file descriptors are almost exhausted. The number is
    /// small because flushing one log can keep three additional files open at the same time.
    private static let batchSizeWhenExhausted = 4

    private let directory: LogDirectoryHandle
    private let context: ShardContext
    private var loop: any EventLoop { context.loop }
    private var scheduler: WriteBackScheduler { directory.writeBack }
    private var ownerNumber = 0
    private var jobCount = 0
    private var jobs: [Int: Job] = [:]
    /// For each log, the flush job that is queued but has not started yet. The job will also flush the batches that are
    /// appended before it starts, so these batches need no job of their own.
    private var waitingJobs: [ObjectIdentifier: Job] = [:]
    /// For each log, the running flush job that advances the log's recovery point. A log has at most one such job at a
    /// time.
    private var runningCheckpoints: [ObjectIdentifier: Job] = [:]
    private var lastCommit = Instant.zero

    package init(of directory: LogDirectoryHandle, context: ShardContext) {
        self.directory = directory
        self.context = context
        ownerNumber = directory.writeBack.register(LoopBound(self, on: context.loop))
    }

    // MARK: Requests

    /// Queues a write-back of the replica's log. Call this method before the log's new batches are submitted to the
    /// journal. The journal then keeps these batches until the write-back has made them durable in the log's own
    /// segment files.
    package func addJournaledCommit(of replica: any FlushableReplica) {
        let job = waitingJob(of: replica)
        if !job.retainsJournal {
            job.retainsJournal = true
            directory.flusher.addDeferredFiles(1)
            scheduler.add(job.id, for: .journaledCommit, now: loop.now)
        }
        if !job.isUrgent, job.log.hasLargeTail {
            job.isUrgent = true
            scheduler.add(job.id, for: .urgent, now: loop.now)
        }
    }

    /// Stores the current time in `lastCommit`, and starts the write-backs that are due. Call this method when the log
    /// directory starts the disk I/O that makes new appends durable.
    ///
    /// A recent `lastCommit` means that the directory is busy with appends. Write-backs run more slowly in a busy
    /// directory than in an idle directory.
    package func commitsStarted() {
        lastCommit = loop.now
        advance()
    }

    /// Flushes one log, so that log recovery does not have to validate its records after a crash. This flush has
    /// priority over the queued write-backs of other logs.
    package func checkpointNow(_ replica: any FlushableReplica, _ done: @escaping () -> Void) {
        addCheckpoint(of: replica, for: .urgent, done)
        advance()
    }

    /// Flushes the logs of `replicas` in the background, so that log recovery does not have to validate their records
    /// after a crash. Unchanged logs are skipped. Calls `done` when all flushes have ended.
    package func checkpoint(_ replicas: [any FlushableReplica], _ done: @escaping () -> Void) {
        var remaining = replicas.count + 1
        let ended = {
            remaining -= 1
            if remaining == 0 { done() }
        }
        queueCheckpoints(of: replicas[...], ended)
        ended()
    }

    private func queueCheckpoints(
        of replicas: ArraySlice<any FlushableReplica>, _ ended: @escaping () -> Void
    ) {
        var (rest, began) = (replicas, loop.clock)
        while loop.clock - began <= Self.timeSlice, let replica = rest.popFirst() {
            // Queue a flush if the log needs it. If the log is unchanged (`needsCheckpoint` is false), still call
            // `prepareCheckpoint` for its side effects: it checks the log's manifest file and closes idle file
            // descriptors.
            if replica.log.needsCheckpoint || prepareCheckpoint(of: replica) != nil {
                addCheckpoint(of: replica, for: .checkpoint, ended)
            } else {
                ended()
            }
        }
        advance()
        guard !rest.isEmpty else { return }
        LoopBound((self, rest, ended), on: loop).post { $0.0.queueCheckpoints(of: $0.1, $0.2) }
    }

    private func addCheckpoint(
        of replica: any FlushableReplica, for reason: WriteBackScheduler.Queue.Reason,
        _ done: @escaping () -> Void
    ) {
        let job = waitingJob(of: replica)
        job.checkpointWaiters.append(done)
        scheduler.add(job.id, for: reason, now: loop.now)
    }

    private func waitingJob(of replica: any FlushableReplica) -> Job {
        if let job = waitingJobs[ObjectIdentifier(replica.log)] { return job }
        jobCount += 1
        let job = Job(WriteBackScheduler.EntryID(owner: ownerNumber, number: jobCount), replica)
        (jobs[jobCount], waitingJobs[ObjectIdentifier(job.log)]) = (job, job)
        return job
    }

    /// Starts the log directory's write-backs that are due, and sets a timer for the later write-backs. All event loops
    /// share the directory's `WriteBackQueue`, so this method can also start write-backs that another loop has queued.
    func advance(firedTimer: Instant? = nil) {
        let (tails, descriptors) = (
            directory.reserve?.tails, context.node.world.fileSystem.descriptorPressure
        )
        var load = WriteBackScheduler.Queue.Load(
            pressure: tails?.usedFraction ?? 0, lastCommit: lastCommit)
        load.isScarce =
            descriptors > .ample || directory.isFull || directory.isLowOnSpace && load.pressure > 0
        if descriptors >= .rejectingAllConnections {
            load.batchSizeMax = Self.batchSizeWhenExhausted
        }
        let now = max(loop.clock, firedTimer ?? .zero)
        guard let time = scheduler.advance(under: load, firedTimer: firedTimer, now: now) else {
            return
        }
        loop.scheduleTimer(at: time) { self.advance(firedTimer: time) }
    }

    // MARK: Flushes

    /// Runs the pending log flushes that the scheduler has selected.
    ///
    /// - Parameter numbers: The keys of these flushes in `jobs`.
    func flush(_ numbers: ArraySlice<Int>) {
        var (rest, began) = (numbers, loop.clock)
        var (flushes, finished) = ([Flush](), [Job]())
        while loop.clock - began <= Self.timeSlice, let number = rest.popFirst() {
            guard let job = jobs[number] else {
                preconditionFailure("each entry of the queue must have a job")
            }
            let key = ObjectIdentifier(job.log)
            if waitingJobs[key] === job { waitingJobs[key] = nil }
            if job.retainsJournal { directory.flusher.addDeferredFiles(-1) }
            if isCheckpoint(job), runningCheckpoints[key] != nil {
                requeue(job, for: .retry)
            } else if var ticket = prepareFlush(of: job) {
                ticket.defersManifestWrite = true
                flushes.append((job, PartitionSyncRequest(job.replica, job.log, ticket)))
            } else if job.retainsJournal, job.log.hasUnsyncedCommits, !directory.isOffline {
                // The log still has unsynced batches, but cannot be flushed right now. This happens during a broker
                // shutdown, while the log is being closed. Retry later.
                requeue(job, for: .retry)
            } else {
                finished.append(job)
            }
        }
        if !flushes.isEmpty { writeTails(of: flushes) }
        // Continue in a later event loop iteration. A direct call would recurse deeply if many consecutive logs had
        // nothing to flush.
        LoopBound((self, finished, rest), on: loop).post { writeBack, finished, rest in
            writeBack.finish(finished)
            if !rest.isEmpty { writeBack.flush(rest) }
        }
    }

    private func isCheckpoint(_ job: Job) -> Bool {
        !job.checkpointWaiters.isEmpty && job.replica.log === job.log && !job.replica.isOffline
    }

    private func prepareFlush(of job: Job) -> FlushRequest? {
        if isCheckpoint(job), let request = prepareCheckpoint(of: job.replica) {
            runningCheckpoints[ObjectIdentifier(job.log)] = job
            return request
        }
        return job.retainsJournal && !directory.isOffline ? job.log.prepareWriteBack() : nil
    }

    /// Prepares to advance the recovery point of the replica's log, and returns a request to sync the necessary files.
    ///
    /// Returns nil in these cases:
    ///
    /// - No file needs a sync.
    /// - The replica is offline, or has moved to another log directory.
    /// - The preparation has failed.
    private func prepareCheckpoint(of replica: any FlushableReplica) -> FlushRequest? {
        guard !directory.isOffline, !replica.isOffline, replica.directory === directory else {
            return nil
        }
        do throws(LogError) {
            return try replica.log.prepareCheckpoint(stagesEpochs: true)
        } catch {
            replica.storageFailed(error)
            return nil
        }
    }

    private func writeTails(of flushes: [Flush]) {
        let tickets = flushes.map(\.request.ticket)
        guard tickets.contains(where: \.hasTail) else { return syncSegments(of: flushes) }
        let bound = LoopBound((self, flushes), on: loop)
        directory.writer.perform {
            let failures = tickets.map { ticket -> FileError? in
                do throws(FileError) {
                    try ticket.writeTail()
                    return nil
                } catch {
                    return error
                }
            }
            bound.post { writeBack, flushes in writeBack.tailsWritten(of: flushes, failures) }
        }
    }

    private func tailsWritten(of flushes: [Flush], _ failures: [FileError?]) {
        var written: [Flush] = []
        for (flush, failure) in zip(flushes, failures) {
            guard let failure else {
                written.append(flush)
                continue
            }
            flush.job.replica.flushWriteFailed(.file(failure), in: directory)
            // The write has failed, so queue the flush for a retry. The periodic update of the checkpoint files may be
            // waiting for this flush (`checkpointWaiters`). Let that update continue now. Otherwise, retries that keep
            // failing on a full disk would block the update for all logs.
            let waiters = exchange(&flush.job.checkpointWaiters, with: [])
            requeue(flush.job, for: .retry)
            for done in waiters { done() }
        }
        if written.isEmpty { advance() } else { syncSegments(of: written) }
    }

    private func syncSegments(of flushes: [Flush]) {
        var flushes = flushes
        for index in flushes.indices { flushes[index].request.freeWrittenTail() }
        let bound = LoopBound((self, flushes), on: loop)
        directory.flusher.sync(flushes.map(\.request.ticket), on: loop) { failure in
            let (writeBack, flushes) = bound.take()
            let jobs = flushes.map(\.job)
            let requests = flushes.map(\.request)
            if PartitionSyncRequest.complete(requests, failure, in: writeBack.directory) {
                return writeBack.writeManifests(of: jobs)
            }
            // The sync has failed because the directory of one log was renamed in the meantime. This happens when a log
            // is deleted or moved. Retry the flushes of all logs in `jobs` immediately.
            for job in jobs { writeBack.requeue(job, for: .urgent) }
            writeBack.advance()
        }
    }

    private func writeManifests(of jobs: [Job]) {
        guard !directory.isOffline else { return finish(jobs) }
        let updates = jobs.map(\.log.manifestUpdate)
        let bound = LoopBound((self, jobs), on: loop)
        directory.writer.perform {
            var failure: LogError?
            let syncs = updates.map { update -> ManifestSync? in
                do throws(LogError) {
                    return try update?.write()
                } catch {
                    // Ignore a missing file, a full disk and a lack of file descriptors. The records are durable
                    // without this manifest write, and the log's next flush repeats the write.
                    if !error.isNotFound, !error.isResourceShortage { failure = error }
                    return nil
                }
            }
            bound.post { [failure] writeBack, jobs in
                if let failure {
                    jobs[0].replica.flushWriteFailed(failure, in: writeBack.directory)
                }
                writeBack.syncManifests(syncs, of: jobs)
            }
        }
    }

    /// Syncs the manifest files of several logs, as the last step of flushing these logs.
    ///
    /// - Parameter syncs: One element for each job. The element is nil if the log's manifest file needs no sync.
    private func syncManifests(_ syncs: [ManifestSync?], of jobs: [Job]) {
        let paths = syncs.flatMap { $0?.paths ?? [] }
        guard !paths.isEmpty, !directory.isOffline else { return finish(jobs) }
        let bound = LoopBound((self, jobs), on: loop)
        directory.flusher.sync([], paths: paths, on: loop) { failure in
            let (writeBack, jobs) = bound.take()
            if failure == nil, !writeBack.directory.isOffline {
                for case (let job, let sync?) in zip(jobs, syncs) {
                    job.replica.manifestSynced(sync)
                }
            }
            // Ignore a "not found" error. That error occurs if the log's directory was renamed after the sync was
            // requested, so that the manifest file now has a different path. The log's records are durable even if the
            // manifest file was not synced.
            if let failure, failure.kind != .notFound {
                jobs[0].replica.syncFailed(failure, in: writeBack.directory)
            }
            writeBack.finish(jobs)
        }
    }

    /// Queues `job` for a retry. Until the write-back succeeds, the journal keeps its copy of the log's unsynced
    /// batches.
    private func requeue(_ job: Job, for reason: WriteBackScheduler.Queue.Reason) {
        let key = ObjectIdentifier(job.log)
        if runningCheckpoints[key] === job { runningCheckpoints[key] = nil }
        if waitingJobs[key] == nil { waitingJobs[key] = job }
        if job.retainsJournal { directory.flusher.addDeferredFiles(1) }
        scheduler.flushFailed(job.id, waitingFor: reason, now: loop.clock)
    }

    /// Removes the jobs whose logs are flushed, or whose directory has failed.
    private func finish(_ finished: [Job]) {
        // If the directory has failed, close its journal before finishing the jobs. Otherwise, the journal could
        // discard its copies of the jobs' batches, although these batches may never have been synced to their segments.
        //
        // The thread that detected the failure also closes the journal, but may not have done so yet.
        if directory.isOffline { directory.journal?.close() }
        for job in finished {
            let key = ObjectIdentifier(job.log)
            if runningCheckpoints[key] === job { runningCheckpoints[key] = nil }
            jobs[job.id.number] = nil
        }
        if !finished.isEmpty { scheduler.flushesSucceeded(finished.map(\.id), on: loop) }
        for done in finished.flatMap(\.checkpointWaiters) { done() }
        advance()
    }
}
