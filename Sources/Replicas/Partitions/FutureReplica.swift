internal import Bytes
internal import Configuration
package import LogManager
package import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// A copy of a replica that is being moved to another log directory of this broker (KIP-113). The future log follows
/// the current log and replaces it once it has caught up, as with Kafka's `ReplicaAlterLogDirsThread`. Confined to the
/// partition's event loop.
///
///     copying ── caught up and synced ─▶ closing: no appends ── synced ─▶ replaces the current log
///        └──────── cancelled, disk full, directory failed, partition removed ─▶ stopped
///
/// The source directory's background thread reads one chunk at a time, and the event loop appends it to the future log.
/// The partition rejects appends between the last chunk and the swap, and producers and fetchers retry. If the target
/// directory fills up, the copy is deleted so that it does not block other writes to that directory.
///
/// If the current log has a corrupt range that cannot be repaired in place, the first part of the copy is fetched from
/// the leader (`Renewal`).
package final class FutureReplica {
    /// The chunk size in bytes. The swap starts only when the copy lags by at most this much.
    static let pieceMax = 1 << 20
    static let retryPause = Duration.seconds(1)

    private enum State {
        case copying
        case closing
        case stopped
    }

    package let directory: LogDirectoryHandle
    package let log: PartitionLog
    private unowned let partition: Partition
    private let loop: any Loop
    private var state = State.copying
    /// The part of the log to fetch from the leader, or nil for an ordinary move.
    package let renewal: Renewal?
    private var hasLeadersPart = false
    /// True while the copy waits for corrupt source data to be repaired.
    private var waitsForRepair = false
    /// Incremented when the source log changes in a way that invalidates a chunk in flight.
    private var generation = 0

    init(
        _ log: PartitionLog, in directory: LogDirectoryHandle, of partition: Partition,
        _ renewal: Renewal? = nil
    ) {
        self.renewal = renewal
        self.log = log
        self.directory = directory
        self.partition = partition
        loop = partition.context.loop
    }

    /// The number of offsets by which the copy lags behind the current log.
    package var lag: Int64 { max(0, partition.log.logEndOffset - log.logEndOffset) }

    func start() { step() }

    /// Stops the copy. The results of operations in flight are ignored.
    func stop() {
        state = .stopped
        renewal?.reader.close()
    }

    /// Handles a truncation of the source log, or its restart at another offset.
    func sourceChanged() {
        // The local records that were to follow the leader's part may have been truncated.
        guard renewal == nil else { return beginAnew() }
        generation += 1
        guard state == .copying else { return }
        let source = partition.log
        attempt { () throws(LogError) in
            if log.logEndOffset > source.logEndOffset {
                _ = try log.truncate(to: source.logEndOffset, now: loop.wallTime)
            }
        }
    }

    // MARK: Copying

    private func step() {
        guard state == .copying, !partition.isOffline else { return }
        guard !directory.isFull else { return foundNoRoom() }
        let source = partition.log
        attempt { () throws(LogError) in
            if log.logEndOffset < source.logStartOffset {
                try log.truncateFully(andStartAt: source.logStartOffset, now: loop.wallTime)
            }
            if partition.context.node.world.fileSystem.descriptorSupply > .ample {
                // The copy holds four open files per segment until its next checkpoint, and each chunk may roll a
                // segment.
                source.releaseFiles()
                if let ticket = try log.prepareCheckpoint() { return sync(ticket, isAll: false) }
            }
            if let renewal, !hasLeadersPart { return fetch(renewal) }
            guard next < source.logEndOffset else { return try approach() }
            guard let slice = fromSource(piece) else { return }
            guard !slice.isEmpty else { return again(after: Self.retryPause) }
            copy(slice)
        }
    }

    /// The next offset to copy from the source log.
    private var next: Offset { max(log.logEndOffset, renewal?.end ?? .zero) }

    private func piece() throws(LogError) -> LogSlice {
        try partition.log.read(
            from: next, upTo: partition.log.logEndOffset, maxBytes: Self.pieceMax,
            minOneBatch: true)
    }

    private func copy(_ slice: LogSlice) {
        let (me, began) = (LoopBound(self, on: loop), generation)
        partition.directory.background.perform {
            let bytes: Result<SharedBytes, LogError>
            do throws(LogError) {
                bytes = .success(try slice.load())
            } catch {
                bytes = .failure(error)
            }
            me.post { $0.loaded(bytes, began) }
        }
    }

    private func loaded(_ bytes: Result<SharedBytes, LogError>, _ began: Int) {
        guard state == .copying, !partition.isOffline else { return }
        // If the source log was truncated during the read, the bytes may be stale.
        guard began == generation else { return step() }
        switch bytes {
        case .failure(let error): sourceFailed(error)
        case .success(let bytes):
            attempt { () throws(LogError) in
                _ = try log.append(replicated: bytes, now: loop.wallTime)
                waitsForRepair = false
                again(after: pause(for: bytes.count))
            }
        }
    }

    /// Returns the delay after a chunk of `count` bytes that enforces `replica.alter.log.dirs.io.max.bytes.per.second`.
    private func pause(for count: Int) -> Duration {
        let rate = partition.context.brokerSettings.int(
            "replica.alter.log.dirs.io.max.bytes.per.second")
        guard rate < .max, rate > 0 else { return .zero }
        return .nanoseconds(Int64(Double(count) / Double(rate) * 1e9))
    }

    private func again(after pause: Duration) {
        guard pause > .zero else {
            let me = LoopBound(self, on: loop)
            return me.post { $0.step() }
        }
        loop.arm(at: loop.now + pause) { [weak self] in self?.step() }
    }

    // MARK: Fetching from the leader

    private func fetch(_ renewal: Renewal) {
        guard partition.role == .follower(of: renewal.leader),
            partition.assigned.leaderEpoch == renewal.epoch
        else {
            // Each replica compacts independently, so data from two different leaders must not be combined.
            return beginAnew()
        }
        renewal.reader.read(from: log.logEndOffset, at: renewal.leader) { [weak self] answer in
            guard let self, self.state == .copying, !self.partition.isOffline else { return }
            switch answer {
            case .success(let bytes):
                self.attempt { () throws(LogError) in try self.take(bytes, below: renewal.end) }
            case .failure(let refusal) where refusal.isPassing:
                self.again(after: Self.retryPause)
            case .failure: self.partition.endRenewal()
            }
        }
    }

    /// Abandons the resync and has the scrubber re-examine the corrupt ranges.
    private func beginAnew() {
        partition.endRenewal()
        partition.lookAgainAtHoles()
    }

    private func take(_ bytes: SharedBytes, below end: Offset) throws(LogError) {
        var batches = RecordBatchSequence(bytes)
        var size = 0
        do throws(RecordBatchError) {
            while !hasLeadersPart, let batch = try batches.next() {
                if batch.baseOffset < end { size = batches.position }
                hasLeadersPart = batch.nextOffset >= end
            }
        } catch {
            throw .corruptBatch(error)
        }
        _ = try log.append(replicated: bytes[0..<size], now: loop.wallTime)
        again(after: size > 0 ? pause(for: size) : Self.retryPause)
    }

    // MARK: Swapping the logs

    /// Syncs the copy once it has caught up. The first sync runs while the partition still accepts appends, which keeps
    /// the pause for the swap short.
    private func approach() throws(LogError) {
        guard let ticket = try log.prepareCheckpoint() else { return try reached() }
        sync(ticket, isAll: true)
    }

    /// Syncs the copy. Copying resumes afterwards unless `isAll` indicates that the ticket covers the whole source log.
    private func sync(_ ticket: FlushTicket, isAll: Bool) {
        let (me, began) = (LoopBound(self, on: loop), generation)
        directory.flusher.sync([ticket], on: loop) { failure in
            me.take().synced(ticket, failure, began, isAll: isAll)
        }
    }

    private func synced(_ ticket: FlushTicket, _ failure: FileError?, _ began: Int, isAll: Bool) {
        guard state != .stopped, !partition.isOffline else { return }
        attempt { () throws(LogError) in
            if let failure { throw .file(failure.ofSync) }
            guard began == generation else { return step() }
            log.flushCompleted(ticket)
            if isAll { try reached() } else { step() }
        }
    }

    /// Continues after the copy has been synced to its end: copies the remaining records, or swaps the logs if none
    /// remain.
    private func reached() throws(LogError) {
        let source = partition.log
        guard state == .copying else {
            if partition.mayHaveGaps { try log.markCopy() }
            let left = fromSource { () throws(LogError) in
                try partition.noteMove(to: directory)
                let id = UUID.random { partition.context.node.world.entropy.next() }
                return try source.makeWay(id)
            }
            guard let left else { return }
            return try partition.exchange(for: self, leaving: left)
        }
        let missing = try source.bytes(from: next, upTo: source.logEndOffset)
        guard missing <= Int64(Self.pieceMax) else { return step() }
        // Appends are blocked from here on. The remaining records were written recently, so they are read on the loop.
        state = .closing
        partition.freeze()
        while next < source.logEndOffset {
            guard let slice = fromSource(piece) else { return }
            precondition(!slice.isEmpty, "a read below the log end must return data")
            guard let bytes = fromSource({ () throws(LogError) in try slice.load() }) else {
                return
            }
            _ = try log.append(replicated: bytes, now: loop.wallTime)
        }
        // The leader's part may end before the local log end offset if no local records follow it.
        guard log.logEndOffset == source.logEndOffset else { return partition.endRenewal() }
        if source.isOnDisk { try log.makeFiles() }
        try approach()
    }

    // MARK: Failures

    /// Runs `body`, which accesses the source log, and returns nil if it fails. The failure is not attributed to the
    /// target directory.
    private func fromSource<Read>(_ body: () throws(LogError) -> Read) -> Read? {
        do throws(LogError) {
            return try body()
        } catch {
            partition.thaw()
            sourceFailed(error)
            return nil
        }
    }

    private func sourceFailed(_ error: LogError) {
        if error.isDamage { return waitForRepair(error) }
        partition.storageFailed(error)
        // The source directory is too full even for a rename. Retry later.
        guard error.isNoSpace else { return }
        state = .copying
        again(after: Self.retryPause)
    }

    /// Retries later after reading corrupt data from the source log. Corruption does not take a directory offline. The
    /// scrubber repairs the data from another replica.
    private func waitForRepair(_ error: LogError) {
        if !waitsForRepair {
            partition.context.node.log.warn(
                "replicaMoveAwaitsRepair",
                ["partition": partition.name, "to": directory.path, "cause": error])
        }
        waitsForRepair = true
        state = .copying
        again(after: Self.retryPause)
    }

    private func foundNoRoom() {
        partition.context.node.log.error(
            "replicaMoveFailed",
            ["partition": partition.name, "to": directory.path, "cause": directory.noSpace])
        partition.endMove()
    }

    /// Runs `body` and attributes any failure to the target directory. The partition stays in the source directory. A
    /// corrupt batch is the exception, because it came from the source log.
    private func attempt(_ body: () throws(LogError) -> Void) {
        do throws(LogError) {
            try body()
        } catch {
            partition.thaw()
            if error.isDamage { return waitForRepair(error) }
            guard !error.isNoSpace else {
                directory.noteFull()
                return foundNoRoom()
            }
            partition.context.node.log.error(
                "replicaMoveFailed",
                ["partition": partition.name, "to": directory.path, "cause": error])
            stop()
            partition.replicaManager.failed(directory, error, partition.name)
        }
    }
}

/// The part of a log that is fetched again from the leader because the local replica has a corrupt range in its
/// compacted section.
package struct Renewal {
    let leader: BrokerID
    let epoch: LeaderEpoch
    /// The high watermark when the resync began. No replica has compacted records above it.
    let end: Offset
    let reader: ReplicaReader
}
