import LogStorage
import Model
import TestSupport
import Testing

@Suite("Leader epoch checkpoint")
struct LeaderEpochCheckpointTests {
    @Test func `a truncated leader epoch checkpoint does not move the start of an epoch`() throws {
        var test = try TestLog(LogConfiguration())
        for value in 0..<25 { try test.append([value], epoch: value < 20 ? 0 : 2) }
        let name = TestLog.directory + "/leader-epoch-checkpoint"
        try test.stopAndStart()
        let whole = try #require(test.system.contents(name))
        for length in 0..<whole.count {
            test.system.write(Array(whole.prefix(length)), to: name)
            try test.crashAndStart(keepEverything: true)
            #expect(test.log.recoveryReport.repairedHeaders.isEmpty, "length \(length)")
            #expect(test.log.endOffset(of: 0).offset == 20, "length \(length)")
        }
    }
}
