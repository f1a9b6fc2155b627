import Bytes
import LogCompaction
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogStorage

/// Model test of recovery over random histories that leave offset gaps. The log is opened as a broker opens it, so
/// recovery is allowed to patch, skip and truncate batches.
@Suite("Offset gap model")
struct OffsetGapModelTests {
    struct History {
        var test: TestLog
        var random: PRNG

        var log: PartitionLog { test.log }
        /// The log end offset that the replica would report for an election.
        var reportedEnd: Offset { log.gapOffset ?? log.logEndOffset }

        init(seed: Int) throws {
            var configuration = LogConfiguration()
            configuration.segmentBytes = 900
            configuration.indexIntervalBytes = seed % 2 == 0 ? 100 : 4096
            test = try TestLog(seed: UInt64(seed), configuration)
            test.system.entryChangeOrder = .kept
            random = PRNG(seed: UInt64(seed) + 500)
        }

        mutating func step() throws {
            switch random.nextInt(24) {
            case 0..<4: try appendAsLeader()
            case 4..<7:
                _ = try log.append(replicated: compactedBatches(from: log.logEndOffset), now: 1000)
            case 7: try log.roll(now: 1000)
            case 8: try log.complete(log.prepareFlush())
            case 9: try checkpoint()
            case 10, 11: try compact()
            case 12: try truncate()
            case 13: try deleteUploadedSegments()
            case 14: try runKafka()
            case 15: try undelete()
            case 16: try loseCheckpoints()
            case 17: try stopCleanly()
            case 18..<22: try expectWhole(try test.readAll(), afterOpening: test.saved)
            default: try losePower()
            }
        }

        // MARK: Writing

        mutating func appendAsLeader() throws {
            try test.append((0...random.nextInt(2)).map { _ in ("k\(random.nextInt(5))", "v") })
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
                options.partitionLeaderEpoch = 0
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
            log.recoveryPointWritten(log.recoveryPoint)
        }

        /// Compacts the log. The cleaner checkpoint is often lost, as it is when the topic's policy becomes `delete`.
        mutating func compact() throws {
            try test.close()
            try test.clean()
            guard random.nextInt(2) == 0 else { return }
            log.resetCleanerOffset()
            test.saved.cleanedUpTo = .zero
        }

        /// Truncates at the start of a batch or just before it, which may be within a gap.
        mutating func truncate() throws {
            let batches = try test.readAll()
            guard !batches.isEmpty else { return }
            let offset =
                batches[random.nextInt(batches.count)].baseOffset - Int64(random.nextInt(2))
            try log.truncate(to: max(offset, log.logStartOffset), now: 1000)
            try checkpoint()
            test.saved.cleanedUpTo = log.cleanedUpTo
            try log.removeTruncationMarker()
        }

        mutating func deleteUploadedSegments() throws {
            guard log.segmentCount > 3 else { return }
            try checkpoint()
            try log.deleteUploadedSegments(
                below: log.segments[1].baseOffset, age: nil, bytes: 0,
                highWatermark: log.segments[1].baseOffset, now: 1000)?.perform(on: test.system)
            try checkpoint()
        }

        // MARK: Restarting

        mutating func open(_ history: LogCheckpointState) throws {
            let store = SetAsideStore(in: "/data", on: test.system)
            try store.removeIncompleteEntries()
            test.log = try PartitionLog.open(
                TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory,
                configuration: test.configuration, history: history,
                salvage: SalvagePolicy(store: store, repairsSegments: true), on: test.system,
                now: Timestamp(Int64(random.nextInt(1 << 30))))
        }

        /// Opens the log in a new process, and expects that recovery changes nothing and reports no damage.
        mutating func expectWhole(
            _ batches: [RecordBatchHeader], end: Offset? = nil,
            afterOpening history: LogCheckpointState
        ) throws {
            let end = end ?? log.logEndOffset
            test.system.crash(keepEverything: true)
            try open(history)
            try #require(log.missingRecords.isEmpty)
            try #require(try test.readAll() == batches)
            try #require(reportedEnd == end && log.gapOffset == nil)
            let report = log.recoveryReport
            try #require(!report.hasLostSyncedData && report.setAside.isEmpty)
        }

        mutating func stopCleanly() throws {
            let batches = try test.readAll()
            try log.close()
            test.save()
            var history = test.saved
            history.wasCleanShutdown = true
            try expectWhole(batches, afterOpening: history)
        }

        /// Opens the log with a corrupt recovery point checkpoint, or after an operator has moved the log.
        mutating func loseCheckpoints() throws {
            test.saved = LogCheckpointState(logStartOffset: test.saved.logStartOffset)
            var history = test.saved
            history.allowsOffsetGaps = true
            try expectWhole(try test.readAll(), afterOpening: history)
        }

        /// Lets a Kafka follower copy compacted batches. Kafka writes no marker files, starts a segment at the base
        /// offset of its first batch, and may be killed before it has written the recovery point checkpoint.
        mutating func runKafka() throws {
            try appendAsLeader()
            var batches = try test.readAll()
            try log.close()
            test.save()
            let bytes = try compactedBatches(from: log.logEndOffset, gaps: [0, 1, 2, 7])
            var sequence = RecordBatchSequence(bytes)
            let firstOffset = try RecordBatchView(bytes).baseOffset
            while let batch = try sequence.next() { batches.append(batch.header) }
            let end = batches[batches.count - 1].nextOffset
            let fitsActive = end - log.activeSegmentBaseOffset < Int64(Int32.max)
            let base =
                fitsActive && random.nextInt(2) == 0 ? log.activeSegmentBaseOffset : firstOffset
            let path = "\(TestLog.directory)/\(SegmentFileName(base, .log))"
            test.system.write((test.system.contents(path) ?? []) + bytes.array, to: path)
            if base == firstOffset {
                for kind in [SegmentFileKind.offsetIndex, .timeIndex] {
                    test.system.write([], to: "\(TestLog.directory)/\(SegmentFileName(base, kind))")
                }
            }
            var history = test.saved
            history.wasUsedByKafka = true
            history.wasCleanShutdown = random.nextInt(2) == 0
            history.allowsOffsetGaps = history.wasCleanShutdown || random.nextInt(2) == 0
            if history.wasCleanShutdown { history.recoveryPoint = end }
            try expectWhole(batches, end: end, afterOpening: history)
            test.save()
        }

        /// Restores the log of a deleted topic. The checkpoint files do not list the restored log yet.
        mutating func undelete() throws {
            try appendAsLeader()
            let batches = try test.readAll()
            let state = DeletedLogState(of: log, highWatermark: .zero)
            log.closeWithoutSync()
            let verified = try PartitionLog.verifyForRestore(
                at: TestLog.directory, as: TestLog.partition, topicID: TestLog.topicID,
                state: state, on: test.system, now: 1000)
            try expectWhole(batches, afterOpening: verified.checkpointState)
            test.saved = LogCheckpointState(logStartOffset: test.saved.logStartOffset)
            log.recoveryPointWritten(.zero)
        }

        /// Expects that a power failure costs no synced batch, and neither moves a batch nor leaves a hole.
        mutating func losePower() throws {
            let (batches, durable) = (try test.readAll(), log.durableOffset)
            test.system.crash()
            try open(test.saved)
            try #require(reportedEnd >= durable && log.missingRecords.isEmpty)
            let reported = try test.readAll().filter { [end = reportedEnd] in $0.baseOffset < end }
            try #require(batches.starts(with: reported))
            guard let gap = log.gapOffset else { return }
            let isFollower = !log.recoveryReport.skippedOffsets.isEmpty || random.nextInt(2) == 0
            if isFollower { try log.truncate(to: gap, now: 1000) }
            try log.removeGapMarker()
        }

        /// Raises the base offset of a new, synced last batch by flipping one bit, and opens the log. Returns the
        /// true log end offset.
        mutating func raiseLastBaseOffset(afterGap: Bool) throws -> Offset {
            if afterGap {
                let bytes = try compactedBatches(from: log.logEndOffset, gaps: [1, 2, 5])
                _ = try log.append(replicated: bytes, now: 1000)
            } else {
                try appendAsLeader()
            }
            try log.complete(log.prepareFlush())
            let last = try #require(try test.readAll().last)
            let zeroBits = (0..<40).filter { last.baseOffset.rawValue >> Int64($0) & 1 == 0 }
            let bit = zeroBits[random.nextInt(random.nextInt(2) == 0 ? 3 : zeroBits.count)]
            let path = log.active.path(.log)
            var bytes = try #require(test.system.contents(path))
            bytes[bytes.count - last.sizeInBytes + 7 - bit / 8] ^= 1 << UInt8(bit % 8)
            test.system.write(bytes, to: path)
            try open(test.saved)
            return last.nextOffset
        }
    }

    @Test(arguments: 0..<100)
    func `recovery reports an undamaged log whole, whichever history has left its offset gaps`(
        seed: Int
    ) throws {
        var history = try History(seed: seed)
        for _ in 0..<80 { try history.step() }
    }

    @Test(arguments: 0..<100)
    func `a raised base offset never makes a log look longer, whichever history the log has`(
        seed: Int
    ) throws {
        var history = try History(seed: seed)
        for _ in 0..<seed % 30 { try history.step() }
        let intact = try history.test.readAll()
        let endBefore = history.log.logEndOffset
        let end = try history.raiseLastBaseOffset(afterGap: seed % 3 == 0)
        // A checkpoint and another restart must not turn the damage into a valid gap.
        for _ in 0..<2 {
            #expect((endBefore...end).contains(history.reportedEnd))
            #expect(try history.test.readAll().starts(with: intact))
            try history.checkpoint()
            try history.open(history.test.saved)
        }
    }

    @Test func `copying compacted batches blocks on one directory sync per log`() throws {
        var history = try History(seed: 1)
        history.log.configuration.segmentBytes = 1 << 20
        let before = history.test.system.directorySyncs
        for _ in 0..<10 {
            let bytes = try history.compactedBatches(from: history.log.logEndOffset, gaps: [1])
            _ = try history.log.append(replicated: bytes, now: 1000)
        }
        #expect(history.test.system.directorySyncs == before + 1)
    }
}
