internal import Bytes
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// The rewrite of one corrupt segment. Intact batches come from the local file, and the rest are fetched from the other
/// replicas, which are tried in turn. Confined to the partition's event loop, with disk I/O on the directory's
/// cleaner threads.
final class SegmentRepair {
    enum Outcome {
        case repaired
        /// The repair has failed. If the most recently fetched batches cannot replace the corrupt range, `mismatch`
        /// states why these batches do not fit.
        case failed(String, mismatch: Mismatch?)
        /// The log was closed or truncated.
        case closed
    }

    /// The reason why another replica's batches cannot replace the corrupt range.
    enum Mismatch {
        /// The other replica's batches do not have the offsets of the corrupt batches, for example because that replica
        /// has compacted its log.
        case batches
        /// The leader epochs of the other replica's batches do not match the local leader epoch cache. The local cache
        /// may be incomplete, because log recovery misses an epoch that starts in a corrupt part of the log.
        case lostEpoch
    }

    /// How long the repair keeps retrying when its fetches from other replicas fail with retriable errors. The repair
    /// waits for `retryBackoff` between two attempts.
    private static let retryTimeout = Duration.seconds(10)
    private static let retryBackoff = Duration.milliseconds(200)

    private let partition: Partition
    private let job: SegmentRewriteJob
    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    /// The replicas from which the repair can still fetch intact batches. The last element is tried next.
    private var sources: [BrokerID]
    /// The leader epoch in which `sources` was chosen.
    private var epoch: LeaderEpoch
    private let reader: ReplicaReader
    /// The deadline for retries, or nil if the last fetch succeeded.
    private var retryDeadline: Instant?
    /// The reason why the repair could not use the batches from the most recently tried replica.
    private var mismatch: Mismatch?
    /// The end of the missing records at the log start offset, for each replica that has reported such records.
    private(set) var missingEnds: [BrokerID: Offset] = [:]
    private let completion: (Outcome) -> Void

    init(
        _ partition: Partition, _ job: SegmentRewriteJob, replicaManager: ReplicaManager,
        completion: @escaping (Outcome) -> Void
    ) {
        self.partition = partition
        self.job = job
        self.replicaManager = replicaManager
        self.completion = completion
        reader = ReplicaReader(partition, replicaManager: replicaManager)
        sources = Self.sources(for: partition)
        epoch = partition.assigned.leaderEpoch
    }

    /// Returns the replicas to fetch from, in reverse order. A follower uses its leader. A leader tries the ISR first
    /// and out-of-sync replicas last. Their batches are accepted only if the leader epochs match the local log's.
    private static func sources(for partition: Partition) -> [BrokerID] {
        switch partition.role {
        case .leader:
            let state = partition.assigned
            let others = state.replicas.filter { $0 != partition.context.nodeID }.sorted()
            let inSync = others.filter(state.inSyncReplicas.contains)
            return (inSync + others.filter { !inSync.contains($0) }).reversed()
        case .follower(let leader): return [leader]
        case .idle: return []
        }
    }

    /// Runs the next step of the repair job on a cleaner thread.
    func step() {
        let job = job
        runInBackground { () throws(LogError) in
            try job.step()
        } then: { repair, outcome in
            repair.handleStepResult(outcome)
        }
    }

    private func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () throws(LogError) -> Value,
        then: @escaping @Sendable (SegmentRepair, Result<Value, LogError>) -> Void
    ) {
        let bound = LoopBound(self, on: context.loop)
        partition.runOnCleanerThread {
            let outcome: Result<Value, LogError>
            do throws(LogError) {
                outcome = .success(try work())
            } catch {
                outcome = .failure(error)
            }
            let result = outcome
            bound.post { repair in
                guard !repair.context.isClosed else { return }
                then(repair, result)
            }
        }
    }

    private func handleStepResult(_ outcome: Result<SegmentRewriteJob.Progress, LogError>) {
        switch outcome {
        case .success(.inProgress): step()
        case .success(.needsBatches(let offset, _)): fetch(from: offset)
        case .success(.ready(let group, _)): swapIn(group)
        case .success(.done(let outcome)):
            partition.log.cleaningEnded(job, outcome)
            end(.repaired)
        case .success(.closed):
            discard()
            end(.closed)
        case .failure(let error):
            if case .corruptFile = error { mismatch = .batches }
            abort(because: error.description)
            if case .file = error { partition.storageFailed(error) }
        }
    }

    // MARK: Other replicas

    private func fetch(from offset: Offset) {
        guard !partition.isOffline else { return abort(because: "the replica is offline") }
        if partition.assigned.leaderEpoch != epoch, partition.role != .idle {
            epoch = partition.assigned.leaderEpoch
            sources = Self.sources(for: partition)
        }
        guard let replica = sources.last else {
            return job.endEarly() ? step() : abort(because: "no other replica has the records")
        }
        reader.read(from: offset, at: replica) { [weak self] result in
            switch result {
            case .success(let bytes): self?.supply(bytes, by: replica, from: offset)
            case .failure(let rejection) where rejection.isRetriable:
                self?.retryLater(replica, rejection.cause, from: offset)
            case .failure(let rejection):
                if let self, offset == partition.log.logStartOffset {
                    missingEnds[replica] = rejection.missingEnd
                }
                self?.dropSource(by: replica, rejection.cause, from: offset)
            }
        }
    }

    /// Handles a retriable error by moving the replica behind the other sources and retrying after a backoff.
    private func retryLater(_ replica: BrokerID, _ cause: String, from offset: Offset) {
        let now = context.loop.now
        let end = retryDeadline ?? now + Self.retryTimeout
        retryDeadline = end
        guard now < end else { return dropSource(by: replica, cause, from: offset) }
        sources.insert(sources.removeLast(), at: 0)
        context.loop.scheduleTimer(at: now + Self.retryBackoff) { [weak self] in
            guard let self, !self.context.isClosed else { return }
            self.fetch(from: offset)
        }
    }

    private func supply(_ bytes: SharedBytes, by replica: BrokerID, from offset: Offset) {
        retryDeadline = nil
        mismatch = nil
        let job = job
        runInBackground { () throws(LogError) in
            try job.supply(bytes)
        } then: { repair, outcome in
            switch outcome {
            case .success: repair.step()
            case .failure(.file(let error)):
                repair.abort(because: error.description)
                repair.partition.storageFailed(.file(error))
            case .failure(let error):
                var cause = error.description
                if case .unexpectedOffset = error {
                    repair.mismatch = .batches
                    cause =
                        "the replica may not have the original batches, for example because of compaction"
                }
                // `unexpectedEpoch` means that the fetched batches do not match the local leader epoch cache. The cache
                // itself may be wrong, for two reasons:
                // - The cache's file has no checksum, so corruption of that file can go unnoticed.
                // - Log recovery misses an epoch that starts in a corrupt part of the log.
                if case .unexpectedEpoch = error { repair.mismatch = .lostEpoch }
                repair.dropSource(by: replica, cause, from: offset)
            }
        }
    }

    /// Removes `replica` from the repair sources. The next source continues from the same offset.
    private func dropSource(by replica: BrokerID, _ cause: String, from offset: Offset) {
        context.node.log.warn(
            "repairFetchFailed",
            [
                "partition": partition.name, "replica": replica.rawValue,
                "from": offset.rawValue, "cause": cause,
            ])
        sources.removeLast()
        step()
    }

    // MARK: Completion

    private func swapIn(_ group: CleanedSegment) {
        guard !partition.isOffline else { return abort(because: "the replica is offline") }
        do throws(LogError) {
            guard try partition.replaceSegments(group, of: job, .repair) else {
                discard()
                return end(.closed)
            }
            step()
        } catch {
            abort(because: error.description)
            partition.storageFailed(error)
        }
    }

    /// Aborts the repair, deletes its output and leaves the log unchanged.
    private func abort(because cause: String) {
        discard()
        end(.failed(cause, mismatch: mismatch))
    }

    private func discard() {
        do throws(LogError) {
            try partition.log.cleaningFailed(job)
        } catch {
            partition.storageFailed(error)
        }
        let (job, log, path) = (job, context.node.log, partition.directory.path)
        partition.runOnCleanerThread {
            do throws(LogError) {
                try job.discard()
            } catch {
                // The next startup deletes the leftover files.
                log.warn("repairCleanupFailed", ["directory": path, "cause": error])
            }
        }
    }

    private func end(_ outcome: Outcome) {
        reader.close()
        completion(outcome)
    }
}
