import LogDirectories
import LogIntegrity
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
            #expect(test.log.health.damagedRanges.isEmpty, "length \(length)")
            #expect(test.log.endOffset(of: 0).offset == 20, "length \(length)")
        }
    }

    /// A log that comes from Apache Kafka has no manifest, so only its batches can reveal the contradiction.
    @Test(
        arguments: ["0 0\n2 10", "0 0\n2 21", "0 0\n2 99", "0 0\n3 20", "1 0\n2 20"], [true, false])
    func `a checkpoint that contradicts the batches is rebuilt`(rows: String, hasManifest: Bool)
        throws
    {
        var test = try TestLog(LogConfiguration())
        for value in 0..<25 { try test.append([value], epoch: value < 20 ? 0 : 2) }
        let expected = test.log.epochEntries
        try test.log.roll(now: 0)
        try test.log.close()
        test.save()
        test.saved.wasCleanShutdown = true
        if !hasManifest { try test.removeManifest() }
        test.system.write(
            Array("0\n2\n\(rows)\n".utf8), to: TestLog.directory + "/leader-epoch-checkpoint")
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(test.log.epochEntries == expected)
    }

    @Test func `an outdated checkpoint of a closed log is repaired once`() throws {
        var test = try TestLog(LogConfiguration())
        for value in 0..<25 { try test.append([value], epoch: value < 20 ? 0 : 2) }
        try test.log.close()
        let name = TestLog.directory + "/leader-epoch-checkpoint"
        let whole = test.system.contents(name)
        test.system.write(Array("0\n1\n0 0\n".utf8), to: name)
        for isOutdated in [true, false] {
            let isRepaired = try OfflineHandOver.repairEpochCheckpoint(
                in: TestLog.directory, on: test.system)
            #expect(isRepaired == isOutdated && test.system.contents(name) == whole)
        }
    }
}
