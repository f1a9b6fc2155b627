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

/// The two properties of recovery, over random histories and every kind of damage: an undamaged log is always reported
/// as whole, and a damaged log never is.
@Suite("Properties of log recovery")
struct RecoveryPropertyTests {
    enum Damage: CaseIterable {
        case flippedBit, flippedBaseOffset, flippedLeaderEpoch, zeroedBytes
        case shortenedSegment, removedSegment
    }

    enum ManifestDamage: CaseIterable {
        case flippedBit, zeroedSector, zeroedHead, shortened, removed
    }

    /// The reason why the manifest has no digest of a transaction index.
    enum DigestLoss: CaseIterable {
        case none, removedManifest, interruptedCompaction
    }

    /// Builds a log whose batches are all synced and described by the manifest.
    private func syncedHistory(seed: Int, hasOtherReplicas: Bool = true) throws -> RecoveryHistory {
        var history = try RecoveryHistory(seed: seed, hasOtherReplicas: hasOtherReplicas)
        for _ in 0..<seed % 60 { try history.step() }
        for _ in 0..<3 { try history.appendAsLeader() }
        if history.log.segments.contains(where: \.spans.hasUnverified) {
            // The scrubber's first pass verifies the segments that the log has adopted.
            try history.log.roll(now: 1000)
            try history.appendAsLeader()
            try history.log.complete(history.log.prepareFlush())
            #expect(try scrub(history.log))
        }
        try history.log.complete(history.log.prepareFlush())
        return history
    }

    /// Verifies each segment as the scrubber does. Returns false if a segment is corrupt.
    private func scrub(_ log: PartitionLog) throws -> Bool {
        for segment in log.segments where segment.size > 0 {
            var scan = SegmentIntegrityScan(segment, isSealed: false, epochs: log.epochs)
            guard case .intact = try scan.step() else { return false }
            try log.segmentVerified(scan)
        }
        return true
    }

    /// Reads the log in small fetches from a cold cache, and returns the batches that precede the first error.
    private func served(by log: PartitionLog, maxBytes: Int) -> [RecordBatchHeader] {
        var found: [RecordBatchHeader] = []
        var offset = log.logStartOffset
        while let slice = try? log.read(
            from: offset, upTo: log.logEndOffset, maxBytes: maxBytes, minOneBatch: true),
            let bytes = try? slice.load(), !bytes.isEmpty,
            log.readCheck(for: slice).verify(bytes) == .valid(bytes.count)
        {
            var batches = RecordBatchSequence(bytes)
            while let batch = try? batches.next() { found.append(batch.header) }
            guard let next = found.last?.nextOffset, next > offset else { break }
            offset = next
        }
        return found
    }

    /// Damages one of the log's `batches`, after `stop` has ended the process.
    private func inflict(
        _ damage: Damage, on history: inout RecoveryHistory, _ batches: [RecordBatchHeader],
        whileStopped stop: (inout RecoveryHistory) throws -> Void
    ) throws {
        let batch = batches[
            history.random.nextInt(3) == 0
                ? batches.count - 1 : history.random.nextInt(batches.count)]
        let segment = history.log.segments[history.log.segmentIndex(for: batch.baseOffset)]
        let (path, start) = (segment.path(.log), try segment.position(of: batch.baseOffset))
        try stop(&history)
        var bytes = try #require(history.system.contents(path))
        let (byte, mask) = (
            start + history.random.nextInt(batch.sizeInBytes), UInt8(1) << history.random.nextInt(8)
        )
        switch damage {
        case .flippedBit: bytes[byte] ^= mask
        case .flippedBaseOffset:
            bytes[start + 7 - history.random.nextInt(8) * history.random.nextInt(2)] ^= mask
        case .flippedLeaderEpoch:
            bytes[start + 15 - history.random.nextInt(4) * history.random.nextInt(2)] ^= mask
        case .zeroedBytes:
            for index in start + 8..<min(bytes.count, start + 200) { bytes[index] = 0 }
        case .shortenedSegment:
            bytes.removeSubrange((history.random.nextInt(2) == 0 ? start : byte)...)
        case .removedSegment: return try history.system.remove(path)
        }
        history.system.write(bytes, to: path)
    }

    /// Stops the broker cleanly or kills it, and returns the checkpoint values for the next startup.
    private func stop(_ history: inout RecoveryHistory) throws -> LogCheckpointState {
        if history.random.nextInt(3) == 0 { return try history.close() }
        if history.random.nextInt(2) == 0 { try history.checkpoint() }
        history.system.crash(keepEverything: true)
        return history.test.saved
    }

    @Test(arguments: 0..<60)
    func `an undamaged log is whole after any history and any crash`(seed: Int) throws {
        var history = try RecoveryHistory(seed: seed, hasOtherReplicas: seed % 3 > 0)
        for _ in 0..<100 { try history.step() }
    }

    @Test(arguments: Damage.allCases, 0..<40)
    func
        `a damaged log is never whole, never serves a wrong batch, and keeps the batches after the damage`(
            damage: Damage, seed: Int
        ) throws
    {
        var history = try syncedHistory(seed: seed)
        let (batches, end) = (try history.test.readAll(), history.log.logEndOffset)
        var checkpoints = LogCheckpointState()
        try inflict(damage, on: &history, batches) { checkpoints = try stop(&$0) }
        try history.open(checkpoints)
        // A checkpoint and another restart must not turn the damage into valid data.
        for _ in 0..<2 {
            let log = history.log
            let served = served(by: log, maxBytes: seed % 2 == 0 ? 1 : 400)
            #expect(batches.starts(with: served) && served.count < batches.count)
            #expect(
                log.logEndOffset == end
                    || log.logEndOffset < end && log.health.loss?.provenEnd == end)
            // Startup does not read the batches below the recovery point, so the scrubber reports their damage.
            #expect(
                try !log.health.isWhole
                    || !scrub(log) && checkpoints.recoveryPoint > served.last?.nextOffset ?? .none)
            try history.checkpoint()
            try history.open(history.test.saved)
        }
    }

    @Test(arguments: [Damage.flippedBaseOffset, .flippedLeaderEpoch], 0..<15)
    func
        `a log without another replica keeps a corrupt header until the offline repair restores it`(
            damage: Damage, seed: Int
        ) throws
    {
        var history = try syncedHistory(seed: seed, hasOtherReplicas: false)
        try history.log.roll(now: 1000)
        for _ in 0..<3 { try history.appendAsLeader() }
        try history.log.complete(history.log.prepareFlush())
        let batches = try history.test.readAll()
        try inflict(damage, on: &history, batches.suffix(3)) {
            $0.system.crash(keepEverything: true)
        }
        try history.open(history.test.saved)
        #expect(history.log.health.damagedRanges.count == 1)
        #expect(try history.test.acceptLoss(history.test.saved).isEmpty)
        #expect(try history.log.health.isWhole && history.test.readAll() == batches)
    }

    /// The seeds above 100 have the damage next to an offset gap or at the end of a sealed segment.
    @Test(
        arguments: [Damage.flippedBit, .flippedBaseOffset, .flippedLeaderEpoch],
        Array(0..<30) + [168, 473, 481, 983, 992])
    func `a flipped bit in a batch that no manifest describes never removes the later batches`(
        damage: Damage, seed: Int
    ) throws {
        var history = try syncedHistory(seed: seed, hasOtherReplicas: seed % 2 == 0)
        let candidates = try history.test.readAll()
        for _ in 0..<2 { try history.appendAsLeader() }
        try history.log.complete(history.log.prepareFlush())
        let later = try history.test.readAll().suffix(2)
        try inflict(damage, on: &history, candidates) { $0.system.crash(keepEverything: true) }
        try history.test.removeManifest()
        var checkpoints = history.test.saved
        checkpoints.expectsManifest = seed % 3 > 0
        try history.open(checkpoints)
        let log = history.log
        try #require(log.logEndOffset == later.last?.nextOffset)
        for batch in later {
            let slice = try log.read(
                from: batch.baseOffset, upTo: log.logEndOffset, maxBytes: 1, minOneBatch: true)
            #expect(try RecordBatchView(slice.load()).header == batch)
        }
    }

    @Test(arguments: 0..<45, DigestLoss.allCases)
    func `a damaged transaction index never changes which transactions are aborted`(
        seed: Int, digestLoss: DigestLoss
    ) throws {
        var history = try syncedHistory(seed: seed)
        try history.test.append(
            [("a", "v")], producer: 1000, sequence: 0, transactional: true, epoch: 1000)
        var marker = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                EndTransactionMarker(isCommit: false, coordinatorEpoch: 0), producerID: 1000,
                producerEpoch: 0,
                timestamp: 1000))
        _ = try history.log.append(&marker, epoch: 1000, origin: .coordinator, now: 1000)
        if digestLoss == .interruptedCompaction {
            try history.log.roll(now: 1000)
            try history.test.append([1], epoch: 1000)
        }
        try history.checkpoint()
        let data = try history.test.readAll().filter { $0.isTransactional && !$0.isControl }
        func abortedBatches() throws -> [Bool] {
            try data.map { batch in
                try history.log.abortedTransactions(from: batch.baseOffset, to: batch.nextOffset)
                    .contains { $0.producerID == batch.producerID }
            }
        }
        let expected = try abortedBatches()
        let losesManifest = digestLoss == .removedManifest
        var checkpoints: LogCheckpointState
        if digestLoss == .interruptedCompaction {
            try history.log.local.manifest.beginSwap(
                of: .zero..<history.log.activeSegmentBaseOffset)
            history.system.crash(keepEverything: true)
            checkpoints = history.test.saved
        } else {
            checkpoints = try stop(&history)
        }
        let paths = history.system.names(TestLog.directory).map { "\(TestLog.directory)/\($0)" }
            .filter { $0.hasSuffix(".txnindex") && history.system.contents($0)?.isEmpty == false }
        let path = paths[history.random.nextInt(paths.count)]
        var bytes = try #require(history.system.contents(path))
        switch seed % 3 {
        case 0: bytes.removeLast(AbortedTransaction.size)
        default: bytes[history.random.nextInt(bytes.count)] ^= 1 << history.random.nextInt(8)
        }
        history.system.write(bytes, to: path)
        if losesManifest { try history.test.removeManifest() }
        checkpoints.expectsManifest = losesManifest
        try history.open(checkpoints)
        #expect(try (history.log.health.isWhole || losesManifest) && abortedBatches() == expected)
    }

    /// The largest timestamp of each segment decides its retention.
    @Test(arguments: 0..<60)
    func `a damaged time index changes neither a search nor the age of a segment`(seed: Int) throws
    {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var (test, random) = (try TestLog(configuration), PRNG(seed: UInt64(seed)))
        let times = (0..<30).map { Int64(1_000 + $0 * 100 + random.nextInt(20) * 101) }
        for (index, time) in times.enumerated() {
            if index == 15 { try test.log.roll(now: 0) }
            try test.append([index], size: 100, time: time)
        }
        func observe(_ log: PartitionLog) throws -> [Int64?] {
            try times.map { try log.lookUp(Timestamp($0))?.offset.rawValue }
                + log.segments.map(\.maxTimestamp.rawValue)
        }
        let expected = try observe(test.log)
        let path = test.log.segments[seed % 2].path(.timeIndex)
        try test.log.close()
        var bytes = try #require(test.system.contents(path))
        let entry = seed % 3 == 0 ? bytes.count / 12 - 1 : random.nextInt(bytes.count / 12)
        bytes[entry * 12 + [6, 6, 7, 11][random.nextInt(4)]] ^= 1 << random.nextInt(8)
        test.system.write(seed % 10 == 9 ? [] : bytes, to: path)
        let log = try PartitionLog.open(
            TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory,
            configuration: configuration,
            history: LogCheckpointState(wasCleanShutdown: true, recoveryPoint: 30), on: test.system,
            now: 0)
        #expect(try observe(log) == expected)
    }

    @Test(arguments: ManifestDamage.allCases, 0..<15)
    func `a damaged manifest never shortens a log and causes no report of a loss`(
        damage: ManifestDamage, seed: Int
    ) throws {
        var history = try syncedHistory(seed: seed * 2 + 1)
        try history.checkpoint()
        let batches = try history.test.readAll()
        let checkpoints = try stop(&history)
        var bytes = try #require(history.system.contents(TestLog.manifestPath))
        let byte = history.random.nextInt(bytes.count)
        switch damage {
        case .flippedBit: bytes[byte] ^= 1 << history.random.nextInt(8)
        case .zeroedSector:
            for index in byte / 512 * 512..<min(bytes.count, byte / 512 * 512 + 512) {
                bytes[index] = 0
            }
        case .zeroedHead: for index in 0..<1024 { bytes[index] = 0 }
        case .shortened: bytes.removeSubrange(byte...)
        case .removed: break
        }
        history.system.write(bytes, to: TestLog.manifestPath)
        if damage == .removed { try history.test.removeManifest() }
        try history.expectWhole(batches, afterOpening: checkpoints)
        for _ in 0..<10 { try history.step() }
    }

    @Test(arguments: [Damage.shortenedSegment, .removedSegment], 0..<25)
    func `a log that loses batches together with its manifest is never whole`(
        damage: Damage, seed: Int
    ) throws {
        var history = try syncedHistory(seed: seed)
        // Tiered storage may have the records before the first local segment.
        try history.log.forgetRemoteSegments()
        try history.log.roll(now: 1000)
        try history.appendAsLeader()
        try history.checkpoint()
        let batches = try history.test.readAll()
        var checkpoints = LogCheckpointState()
        try inflict(damage, on: &history, batches) { checkpoints = try stop(&$0) }
        try history.test.removeManifest()
        checkpoints.expectsManifest = true
        try history.open(checkpoints, confirmsGaps: false)
        // A log with an unconfirmed gap must not be preferred in an election, also after another restart.
        for _ in 0..<2 {
            let (log, health) = (history.log, history.log.health)
            #expect(health.unconfirmedGaps.isEmpty || health.isIncomplete)
            let suspect = health.unconfirmedGaps + health.damagedRanges.map(\.offsets)
            let unnoticed = try batches.filter { batch in
                guard batch.baseOffset < log.logEndOffset,
                    !suspect.contains(where: { $0.contains(batch.lastOffset) })
                else { return false }
                let slice = try log.read(
                    from: batch.lastOffset, upTo: log.logEndOffset, maxBytes: 1, minOneBatch: true)
                return try slice.isEmpty || RecordBatchView(slice.load()).header != batch
            }
            #expect(!health.isWhole && unnoticed.isEmpty, "\(health)")
            try history.checkpoint()
            history.test.saved.logStartOffset = checkpoints.logStartOffset
            try history.open(history.test.saved, confirmsGaps: false)
        }
        for gap in history.log.health.unconfirmedGaps {
            try history.log.markMissing(gap, now: 1000)
        }
        #expect(history.log.health.unconfirmedGaps.isEmpty)
    }

    @Test(arguments: [Damage.flippedBaseOffset, .flippedLeaderEpoch], 0..<20)
    func
        `the check of an upload accepts intact segments and rejects a wrong base offset or leader epoch`(
            damage: Damage, seed: Int
        ) throws
    {
        var history = try syncedHistory(seed: seed)
        let segments = history.log.segments.filter { $0.size > 0 }
        func areAccepted() throws -> Bool {
            try segments.allSatisfy { segment in
                var verifier = SpanVerifier(segment.spans)
                var batches = RecordBatchSequence(
                    SharedBytes(history.system.contents(segment.path(.log)) ?? []))
                while let batch = try batches.next() {
                    guard verifier.accepts(batch.header) else { return false }
                }
                return true
            }
        }
        #expect(try areAccepted())
        try inflict(damage, on: &history, try history.test.readAll()) { _ in }
        // A base offset that has become negative fails to decode.
        #expect((try? areAccepted()) != true)
    }

    @Test(arguments: [true, false], 0..<20)
    func `deleted segments that were never synced neither cause a report nor hide a loss`(
        isTiered: Bool, seed: Int
    ) throws {
        var history = try syncedHistory(seed: seed)
        try history.log.forgetRemoteSegments()
        for _ in 0..<3 {
            for _ in 0..<3 { try history.appendAsLeader() }
            try history.log.roll(now: 1000)
        }
        let (log, system, end) = (history.log, history.system, history.log.logEndOffset)
        let unsynced = log.segments[log.segmentCount - 2 - seed % 2].path(.log)
        let start = isTiered ? log.earliestOffset : end
        // The log withdraws its claims, but the power fails before the files are renamed.
        if isTiered {
            _ = try log.deleteUploadedSegments(
                below: end, age: nil, bytes: 0, highWatermark: end, now: 1000)
        } else {
            try log.advanceLogStart(to: end)
            _ = try log.deleteSegmentsBelowStart()
        }
        try history.appendAsLeader()
        try log.complete(log.prepareFlush())
        let (batches, isDamaged) = (try history.test.readAll(), seed % 5 == 0)
        // The end of a deleted segment is either missing or zeroed.
        let bytes = try #require(system.contents(unsynced))
        let zeros = [UInt8](repeating: 0, count: seed % 4 < 2 ? 0 : bytes.count)
        system.write(Array(bytes.prefix(seed % 3 * bytes.count / 3)) + zeros, to: unsynced)
        if isDamaged { try system.remove(log.active.path(.log)) }
        system.crash(keepEverything: true)
        try history.open(history.test.saved, confirmsGaps: false)
        try #require(history.log.health.isWhole != isDamaged, "\(history.log.health)")
        guard !isDamaged else { return }
        #expect(history.log.recoveryReport.setAside.isEmpty && !history.log.lacksProducerState)
        #expect(try history.test.readAll() == batches)
        #expect([history.log.earliestOffset, history.log.logStartOffset] == [start, end])
    }

    @Test func `a log is incomplete if the journal that it has used was not replayed`() throws {
        let (own, other) = (DirectoryID(UUID(high: 1, low: 1)), DirectoryID(UUID(high: 1, low: 2)))
        for (replayed, isIncomplete) in [([own, other], false), ([other], true)] {
            var history = try syncedHistory(seed: 3)
            try history.log.setJournalDirectory(own)
            #expect(!history.log.isCommitted)
            try history.log.complete(history.log.prepareFlush())
            history.system.crash(keepEverything: false)
            history.test.saved.replayedJournals = Set(replayed)
            try history.open(history.test.saved)
            #expect(history.log.health.isIncomplete == isIncomplete)
            // The next startup finds a new journal, so only the manifest shows the loss.
            history.system.crash(keepEverything: false)
            history.test.saved.replayedJournals = [own, other]
            try history.open(history.test.saved)
            #expect((history.log.loss?.isJournalLost == true) == isIncomplete)
        }
    }

    @Test func `random histories reach every decision that the planner makes for an undamaged log`()
        throws
    {
        var reached: Set<RecoveryBranch> = []
        for seed in 0..<40 {
            var history = try RecoveryHistory(seed: seed)
            for _ in 0..<100 { try history.step() }
            reached.formUnion(history.branches)
        }
        let forDamage: Set<RecoveryBranch> = [
            .corruptionCut, .corruptionKept, .sealedSegmentTrimmed, .missingRangeKept,
            .missingRangeCut, .endLost, .manifestLost, .journalNotReplayed,
        ]
        #expect(reached == Set(RecoveryBranch.allCases).subtracting(forDamage))
    }

    @Test func `copying compacted batches blocks on the disk once per log`() throws {
        var history = try RecoveryHistory(seed: 1)
        history.log.configuration.segmentBytes = 1 << 20
        let before = history.system.directorySyncs
        for _ in 0..<10 {
            let bytes = try history.compactedBatches(from: history.log.logEndOffset, gaps: [1])
            _ = try history.log.append(replicated: bytes, now: 1000)
        }
        #expect(history.system.syncs == 1 && history.system.directorySyncs == before + 1)
    }
}
