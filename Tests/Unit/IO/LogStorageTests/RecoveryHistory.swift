import Bytes
import LogDirectories
import LogIntegrity
import Model
import Ports
import ProducerState
import Records
import TestSupport
import Testing

@testable import LogStorage

/// A log with a random history of writes, removals, crashes and changes of ownership, but without any damage. Each
/// restart expects that recovery reports the log as whole.
struct RecoveryHistory {
    var test: TestLog
    var random: PRNG
    /// The decisions that the recovery planner has made so far.
    var branches: Set<RecoveryBranch> = []
    private var epoch = LeaderEpoch.zero
    private var nextProducer: Int64 = 1
    private var openProducers: [ProducerID] = []

    var log: PartitionLog { test.log }
    var system: MemoryFileSystem { test.system }

    init(seed: Int, hasOtherReplicas: Bool = true) throws {
        var configuration = LogConfiguration()
        configuration.segmentBytes = 900
        configuration.indexIntervalBytes = seed % 2 == 0 ? 100 : 4096
        test = try TestLog(seed: UInt64(seed), configuration)
        test.system.entryChangeOrder = .kept
        random = PRNG(seed: UInt64(seed) + 500)
        self.hasOtherReplicas = hasOtherReplicas
        try log.setHasOtherReplicas(hasOtherReplicas)
    }

    private let hasOtherReplicas: Bool

    mutating func step() throws {
        switch random.nextInt(20) {
        case 0..<11: try change()
        case 11, 12: try crashDuringChange()
        case 13: try runKafka()
        case 14: try undelete()
        case 15: try loseCheckpoints()
        case 16: try stopCleanly()
        case 17: try expectWhole(try test.readAll(), afterOpening: test.saved)
        case 18: try changeOnFullDisk()
        default:
            try crash(losingPower: true, from: try test.readAll(), durableEnd: log.durableOffset)
        }
    }

    // MARK: Changing the log

    private mutating func change() throws {
        switch random.nextInt(24) {
        case 0..<6: try appendAsLeader()
        case 6..<9:
            _ = try log.append(replicated: compactedBatches(from: log.logEndOffset), now: 1000)
        case 9..<13: try continueTransaction()
        case 13: epoch = epoch.next
        case 14: try log.roll(now: 1000)
        case 15, 16: try log.complete(log.prepareFlush())
        case 17: try checkpoint()
        case 18, 19: try compact()
        default: try remove()
        }
    }

    private mutating func remove() throws {
        switch random.nextInt(8) {
        case 0..<3: try truncate()
        case 3, 4: try deleteRecords()
        case 5, 6: try deleteUploadedSegments()
        default: try restartElsewhere()
        }
    }

    mutating func appendAsLeader() throws {
        try test.append(
            (0...random.nextInt(2)).map { _ in ("k\(random.nextInt(5))", "v") }, epoch: epoch)
    }

    private mutating func continueTransaction() throws {
        if openProducers.count < 2, random.nextInt(2) == 0 {
            let producer = ProducerID(nextProducer)
            nextProducer += 1
            try test.append(
                [("t\(nextProducer)", "v")], producer: producer, sequence: 0, transactional: true,
                epoch: epoch)
            return openProducers.append(producer)
        }
        guard let producer = log.producers?.open.first?.producerID else {
            return openProducers = []
        }
        let marker = EndTransactionMarker(isCommit: random.nextInt(3) == 0, coordinatorEpoch: 0)
        var batch = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                marker, producerID: producer, producerEpoch: 0, timestamp: 1000))
        _ = try log.append(&batch, epoch: epoch, origin: .coordinator, now: 1000)
        openProducers.removeAll { $0 == producer }
    }

    /// Returns batches as a follower, a directory move or a restore receives them from a compacted log. Many gaps
    /// differ from consecutive offsets in one bit, and some gaps are too large for one segment.
    mutating func compactedBatches(
        from start: Offset, gaps: [Int64] = [0, 0, 0, 1, 1, 1, 2, 2, 3, 4, 8, 100, 1 << 32]
    ) throws -> SharedBytes {
        var writer = ByteWriter()
        var next = start
        for _ in 0...random.nextInt(3) {
            var options = RecordBatchBuilder.Options()
            options.baseOffset = next + gaps[random.nextInt(gaps.count)]
            options.partitionLeaderEpoch = epoch
            var builder = RecordBatchBuilder(options)
            builder.append(
                timestamp: 1000, key: SharedBytes(utf8: "k\(random.nextInt(9))"),
                value: SharedBytes(utf8: "v"))
            writer.bytes(try builder.finish())
            next = options.baseOffset.next
        }
        return writer.finish()
    }

    mutating func checkpoint() throws {
        try test.checkpoint()
        test.saved.cleanedUpTo = log.cleanedUpTo
        log.recoveryPointWritten(log.recoveryPoint)
    }

    /// Compacts the log. The cleaner checkpoint is often lost, as it is when the topic's policy becomes `delete`.
    private mutating func compact() throws {
        try test.close(epoch: epoch)
        let compactedEnd = try test.clean()?.cleanedUpTo ?? .zero
        // A replay of the journal must never write into a compacted segment, however many spans the head omits.
        let stored = try ManifestHead.read(in: TestLog.directory, on: system)
        for head in [stored, log.manifestHead] {
            try #require(head?.replayStart.segment ?? compactedEnd >= compactedEnd)
        }
        guard random.nextInt(2) == 0 else { return }
        log.resetCleanerOffset()
        test.saved.cleanedUpTo = .zero
    }

    /// Truncates at the start of a batch or just before it, which may be within a gap.
    private mutating func truncate() throws {
        let batches = try test.readAll()
        guard !batches.isEmpty else { return }
        let offset = batches[random.nextInt(batches.count)].baseOffset - Int64(random.nextInt(2))
        try log.truncate(to: max(offset, log.logStartOffset), now: 1000)
        epoch = epoch.next
        try checkpoint()
    }

    private mutating func deleteRecords() throws {
        let batches = try test.readAll()
        guard !batches.isEmpty else { return }
        let previous = log.earliestOffset
        try log.advanceLogStart(to: batches[random.nextInt(batches.count)].nextOffset)
        try log.persistLogStart(after: previous)
        try log.deleteSegmentsBelowStart()?.perform(on: system)
    }

    private mutating func deleteUploadedSegments() throws {
        guard log.segmentCount > 3 else { return }
        try checkpoint()
        let end = log.segments[1].baseOffset
        try log.deleteUploadedSegments(
            below: end, age: nil, bytes: 0, highWatermark: end, now: 1000)?
            .perform(on: system)
    }

    /// Empties the log, and continues it below its start or beyond its end.
    private mutating func restartElsewhere() throws {
        let offset =
            random.nextInt(2) == 0 ? log.logEndOffset + 7 : Offset(log.logStartOffset.rawValue / 2)
        try log.truncateFully(andStartAt: offset, now: 1000)
        try checkpoint()
    }

    /// Removes records while no write succeeds, not even the overwriting of the manifest.
    private mutating func changeOnFullDisk() throws {
        try checkpoint()
        let batches = try test.readAll()
        guard batches.count > 1, log.remoteStartOffset == nil else { return }
        (system.writesUntilFull, system.isCopyOnWrite) = (0, random.nextInt(2) == 0)
        try log.truncate(to: batches[1 + random.nextInt(batches.count - 1)].baseOffset, now: 1000)
        (system.writesUntilFull, system.isCopyOnWrite) = (.max, false)
        epoch = epoch.next
        try checkpoint()
    }

    // MARK: Restarting

    /// Opens the log in a new process.
    ///
    /// - Parameter confirmsGaps: True if another replica confirms the gaps of an adopted log at once.
    mutating func open(_ history: LogCheckpointState, confirmsGaps: Bool = true) throws {
        let store = SetAsideStore(in: "/data", on: system)
        try store.removeIncompleteEntries()
        var configuration = test.configuration
        configuration.adoptsRemoteSegments = log.remoteStartOffset != nil
        test.log = try PartitionLog.open(
            TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory,
            configuration: configuration,
            history: history, salvage: SalvagePolicy(store: store, keepsCorruptRanges: true),
            on: system,
            now: Timestamp(Int64(random.nextInt(1 << 30))))
        try log.setHasOtherReplicas(hasOtherReplicas)
        if confirmsGaps { try log.confirmGaps() }
        branches.formUnion(log.recoveryReport.branches)
        // The owner lowers the checkpoint before the next append.
        if log.isRecoveryPointLowered { try checkpoint() }
    }

    /// Opens the log in a new process, and expects that recovery changes nothing and reports no damage.
    mutating func expectWhole(
        _ batches: [RecordBatchHeader], end: Offset? = nil, afterOpening history: LogCheckpointState
    ) throws {
        let end = end ?? log.logEndOffset
        system.crash(keepEverything: true)
        try open(history)
        try #require(log.health == ReplicaHealth())
        try #require(try test.readAll() == batches, "\(log.recoveryReport)")
        try #require(log.logEndOffset == end && log.recoveryReport.setAside.isEmpty)
    }

    /// Closes the log, and returns the checkpoint values of a clean shutdown.
    mutating func close() throws -> LogCheckpointState {
        try log.close()
        test.save()
        var history = test.saved
        history.wasCleanShutdown = true
        return history
    }

    private mutating func stopCleanly() throws {
        let batches = try test.readAll()
        try expectWhole(batches, afterOpening: try close())
    }

    /// Opens the log with a corrupt recovery point checkpoint, or after an operator has moved the log.
    private mutating func loseCheckpoints() throws {
        test.saved = LogCheckpointState(logStartOffset: test.saved.logStartOffset)
        try expectWhole(try test.readAll(), afterOpening: test.saved)
    }

    /// Lets a Kafka follower copy compacted batches. Kafka removes the manifest, starts a segment at the base offset of
    /// its first batch, and may be killed before it has written the recovery point checkpoint.
    private mutating func runKafka() throws {
        try appendAsLeader()
        var batches = try test.readAll()
        var history = try close()
        try test.removeManifest()
        let bytes = try compactedBatches(from: log.logEndOffset, gaps: [0, 1, 2, 7])
        var sequence = RecordBatchSequence(bytes)
        let firstOffset = try RecordBatchView(bytes).baseOffset
        while let batch = try sequence.next() { batches.append(batch.header) }
        let end = batches[batches.count - 1].nextOffset
        let fitsActive = end - log.activeSegmentBaseOffset < Int64(Int32.max)
        let base = fitsActive && random.nextInt(2) == 0 ? log.activeSegmentBaseOffset : firstOffset
        let path = "\(TestLog.directory)/\(SegmentFileName(base, .log))"
        system.write((system.contents(path) ?? []) + bytes.array, to: path)
        history.wasCleanShutdown = random.nextInt(2) == 0
        if history.wasCleanShutdown { history.recoveryPoint = end }
        try expectWhole(batches, end: end, afterOpening: history)
        test.save()
    }

    /// Restores the log of a deleted topic. The checkpoint files do not list the restored log yet.
    private mutating func undelete() throws {
        try appendAsLeader()
        let batches = try test.readAll()
        let state = DeletedLogState(of: log, highWatermark: .zero)
        log.closeWithoutSync()
        let verified = try PartitionLog.verifyForRestore(
            at: TestLog.directory, as: TestLog.partition, topicID: TestLog.topicID, state: state,
            on: system, now: 1000)
        try expectWhole(batches, afterOpening: verified.checkpointState)
        test.saved = LogCheckpointState(logStartOffset: test.saved.logStartOffset)
        log.recoveryPointWritten(.zero)
    }

    /// Stops a random change at a random disk operation. Only the absence of false reports is checked, because the
    /// change may have removed records.
    private mutating func crashDuringChange() throws {
        system.stepsUntilCrash = random.nextInt(random.nextInt(2) == 0 ? 8 : 60)
        do {
            for _ in 0..<3 { if random.nextInt(2) == 0 { try remove() } else { try change() } }
        } catch {
            try #require(system.stepsUntilCrash == 0, "\(error)")
        }
        try crash(losingPower: random.nextInt(2) == 0, from: nil, durableEnd: .zero)
    }

    /// Expects that a crash costs no synced batch, and neither moves a batch nor leaves a hole.
    private mutating func crash(
        losingPower: Bool, from batches: [RecordBatchHeader]?, durableEnd: Offset
    ) throws {
        system.crash(keepEverything: !losingPower)
        try open(test.saved)
        try #require(log.health == ReplicaHealth(), "\(log.recoveryReport)")
        try #require(log.logEndOffset >= durableEnd)
        let found = try test.readAll()
        // An unsynced log start offset may be lost, so that earlier batches return.
        if let first = batches?.first, let batches {
            try #require(batches.starts(with: found.drop { $0.baseOffset < first.baseOffset }))
        }
        epoch = epoch.next
        try log.complete(log.prepareFlush())
    }
}
