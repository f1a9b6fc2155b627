import LogStorage
import Model
import TestSupport
import Testing

/// Recovery of batches of which only some sectors have reached the disk.
extension PartitionLogRecoveryTests {
    /// The second batch starts seven bytes before the end of a sector, and only the next sector reaches the disk.
    @Test func `a torn write within a base offset is not reported as a loss`() throws {
        var test = try TestLog()
        try test.log.truncateFully(andStartAt: 300, now: 0)
        try test.append([1], size: 435)
        try test.checkpoint()
        try #require(test.log.size == 505)
        try test.append([2])
        let segment = path("/00000000000000000300.log")
        var bytes = try #require(test.system.contents(segment))
        bytes[511] = 0
        test.system.write(bytes, to: segment)
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.health.isWhole && test.log.logEndOffset == 301)
    }
}
