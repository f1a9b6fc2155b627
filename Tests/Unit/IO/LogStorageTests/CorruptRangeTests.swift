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

@Suite("Corrupt ranges that recovery keeps")
struct CorruptRangeTests {
    /// Builds a synced log in which producer 1 aborts offset 1 at offset 3, and commits offset 4 at offset 5.
    private func written(hasOtherReplicas: Bool = true) throws -> TestLog {
        var test = try TestLog()
        try test.log.setHasOtherReplicas(hasOtherReplicas)
        for offset in 0..<7 {
            switch offset {
            case 1, 4: try test.send(1, Int32(offset / 4))
            case 3, 5: try test.endTransaction(1, commit: offset == 5)
            default: try test.append([offset])
            }
        }
        try test.log.complete(test.log.prepareFlush())
        return test
    }

    /// Destroys the header of the abort marker.
    private func destroyMarker(_ test: TestLog) throws {
        let (path, start) = (test.log.active.path(.log), try test.log.active.position(of: 3))
        var bytes = try #require(test.system.contents(path))
        bytes.replaceSubrange(start..<start + 40, with: repeatElement(0x5a, count: 40))
        test.system.write(bytes, to: path)
    }

    private func restart(_ test: inout TestLog) throws {
        let salvage = SalvagePolicy(
            store: SetAsideStore(in: "/data", on: test.system), keepsCorruptRanges: true)
        test.system.crash(keepEverything: true)
        test.log = try PartitionLog.open(
            TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory, history: test.saved,
            salvage: salvage, on: test.system, now: 1000)
    }

    private func aborted(_ test: TestLog) throws -> [ClosedRange<Offset>] {
        try test.log.abortedTransactions(from: 0, to: 7).map { $0.firstOffset...$0.lastOffset }
    }

    @Test(arguments: [true, false])
    func `a corrupt abort marker hides its transaction after every restart, and changes no segment`(
        hasOtherReplicas: Bool
    ) throws {
        var test = try written(hasOtherReplicas: hasOtherReplicas)
        try destroyMarker(test)
        let bytes = test.system.contents(test.log.active.path(.log))
        for _ in 0..<3 {
            try restart(&test)
            let expected = DamagedRange(.corrupt, offsets: 3..<4, firstUndecidedOffset: 1)
            #expect(test.log.health == ReplicaHealth(damagedRanges: [expected]))
            #expect(throws: LogError.self) { try test.log.abortedTransactions(from: 0, to: 2) }
            #expect(try test.readAll(from: 4).map(\.baseOffset) == [4, 5, 6])
            #expect(test.system.contents(test.log.active.path(.log)) == bytes)
            try test.checkpoint()
        }
    }

    @Test(arguments: [true, false])
    func `every restart reports a corrupt batch that recovery has found below the recovery point`(
        isCleanShutdown: Bool
    ) throws {
        var test = try written()
        try test.checkpoint()
        try destroyMarker(test)
        try restart(&test)
        #expect(test.log.recoveryPoint == 3 && test.log.isRecoveryPointLowered)
        for _ in 0..<2 {
            if isCleanShutdown {
                try test.stopAndStart()
            } else {
                try test.checkpoint()
                try restart(&test)
            }
            #expect(test.log.health.damagedRanges.map(\.offsets) == [3..<4])
            #expect(test.log.logEndOffset == 7 && !test.log.isRecoveryPointLowered)
        }
    }

    /// The corrupt batch lies below the checkpointed recovery point. The test empties the offset index, so the first
    /// restart scans the whole segment, finds the corrupt batch and rebuilds the index. The second restart must find
    /// the corrupt batch again, although the rebuilt index would let the scan start after that batch.
    @Test
    func `a crash before the lower recovery point is checkpointed does not hide a corrupt batch`()
        throws
    {
        var test = try TestLog()
        try test.log.setHasOtherReplicas(true)
        for offset in 0..<300 { try test.append([offset], size: 5000, time: Int64(1000 + offset)) }
        try test.checkpoint()
        try destroyMarker(test)
        test.system.write([], to: test.log.active.path(.offsetIndex))
        for _ in 0..<2 {
            try restart(&test)
            #expect(test.log.health.damagedRanges.map(\.offsets) == [3..<4])
            #expect(test.log.recoveryPoint == 3 && test.saved.recoveryPoint == 300)
        }
    }

    /// No repair can follow, so a lower recovery point would only make every startup read more of the log.
    @Test func `a corrupt batch does not lower the recovery point of a log without other replicas`()
        throws
    {
        var test = try written(hasOtherReplicas: false)
        try test.checkpoint()
        try destroyMarker(test)
        try restart(&test)
        #expect(test.log.health.damagedRanges.map(\.offsets) == [3..<4])
        #expect(test.log.recoveryPoint == 7)
    }

    @Test(arguments: 0..<60)
    func `accepting the loss of a marker aborts its transaction, even after a crash at any step`(
        steps: Int
    ) throws {
        var test = try written()
        try destroyMarker(test)
        test.system.stepsUntilCrash = steps
        _ = try? test.acceptLoss(test.saved)
        try restart(&test)
        if !test.log.health.isWhole { try test.acceptLoss(test.saved) }
        #expect(
            try test.log.health.isWhole && aborted(test) == [1...3] && test.readAll().count == 7)
        #expect(test.log.tombstoneRemovalEnd >= 4)
    }

    @Test func `a loss is reported after every restart until the replica has caught up`() throws {
        var test = try written()
        let path = test.log.active.path(.log)
        test.system.write(Array(try #require(test.system.contents(path)).dropLast()), to: path)
        for _ in 0..<2 {
            try restart(&test)
            #expect(test.log.logEndOffset == 6 && test.log.health.loss?.provenEnd == 7)
            try test.checkpoint()
        }
        try test.log.clearLoss()
        try restart(&test)
        #expect(test.log.health.isWhole)
    }
}
