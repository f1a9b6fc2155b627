import LogDirectories
import LogIntegrity
import Model
import Records
import TestSupport
import Testing

@testable import LogStorage

/// Recovery of batches of which only some sectors have reached the disk.
extension PartitionLogRecoveryTests {
    /// Replaces `bytes` of the active segment with zeros, and opens the log as a broker does after a power loss.
    private func losePower(
        _ test: inout TestLog, zeroing bytes: Range<Int>, highWatermark: Offset = .zero
    ) throws {
        let segment = test.log.active.path(.log)
        var contents = try #require(test.system.contents(segment))
        contents.replaceSubrange(bytes, with: repeatElement(0, count: bytes.count))
        test.system.write(contents, to: segment)
        test.system.crash(keepEverything: true)
        test.log = try PartitionLog.open(
            TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory, history: test.saved,
            salvage: SalvagePolicy(
                store: SetAsideStore(in: "/data", on: test.system), highWatermark: highWatermark,
                keepsCorruptRanges: true),
            on: test.system, now: 1000)
    }

    /// The second batch starts `lostBytes` before the end of a sector, and only the next sector reaches the disk. The
    /// length of that batch is 64, so a zeroed length field looks like one flipped bit.
    @Test(arguments: 7...20)
    func `a torn write within a batch header is not reported as a loss`(lostBytes: Int) throws {
        var test = try TestLog()
        try test.log.setHasOtherReplicas(true)
        try test.log.truncateFully(andStartAt: 300, now: 0)
        try test.append([1], size: 442 - lostBytes)
        try test.checkpoint()
        try test.append([2], size: 8)
        try #require(test.log.size == 512 - lostBytes + 12 + 64)
        try test.append([3])
        try losePower(&test, zeroing: 512 - lostBytes..<512)
        #expect(test.log.health.isWhole && test.log.logEndOffset == 301)
    }

    @Test(arguments: [true, false])
    func `a hole in unsynced batches below the high watermark ends the log`(hasOtherReplicas: Bool)
        throws
    {
        var test = try TestLog()
        try test.log.setHasOtherReplicas(hasOtherReplicas)
        try test.append([1], size: 1000)
        try test.checkpoint()
        for _ in 0..<5 { try test.append([2], size: 1000) }
        try losePower(&test, zeroing: 2560..<4096, highWatermark: 6)
        #expect(test.log.health.isWhole && test.log.logEndOffset == 2)
        #expect(try test.readAll().map(\.baseOffset) == [0, 1])
    }

    @Test func `a hole in synced batches is a corrupt range`() throws {
        var test = try TestLog()
        try test.log.setHasOtherReplicas(true)
        for _ in 0..<6 { try test.append([2], size: 1000) }
        try test.log.complete(test.log.prepareFlush())
        try losePower(&test, zeroing: 2560..<4096)
        #expect(test.log.health.damagedRanges.map(\.offsets) == [2..<4])
        #expect(test.log.logEndOffset == 6)
    }

    /// The hole starts at the last byte of the second batch's value. That byte has only one bit set.
    @Test func `a hole in unsynced batches ends the log even if the CRC points to a flipped bit`()
        throws
    {
        var test = try TestLog()
        try test.log.setHasOtherReplicas(true)
        try test.append([1], size: 366)
        try test.checkpoint()
        try test.append([4])
        try #require(test.log.size == 514)
        for _ in 0..<2 { try test.append([3], size: 1000) }
        try losePower(&test, zeroing: 512..<1024)
        #expect(test.log.health.isWhole && test.log.logEndOffset == 1)
    }
}
