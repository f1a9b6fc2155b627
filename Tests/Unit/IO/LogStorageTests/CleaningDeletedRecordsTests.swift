import Bytes
import LogIntegrity
import Model
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Compaction of a log that starts inside a segment")
struct CleaningDeletedRecordsTests {
    /// The bytes are in the base offset, the magic byte and the records.
    @Test(arguments: [7, 16, 65], [true, false])
    func `a corrupt batch below the log start offset does not stop the compaction`(
        byte: Int, isKnown: Bool
    ) throws {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 1
        var test = try TestLog(configuration)
        for key in ["a", "b", "c", "d", "e", "d"] { try test.append([(key, "1")]) }
        try test.close()
        try test.log.advanceLogStart(to: 3)
        let segment = test.log.segments[0]
        var bytes = try #require(test.system.contents(segment.path(.log)))
        bytes[try segment.position(of: 1) + byte] ^= 4
        test.system.write(bytes, to: segment.path(.log))
        if isKnown {
            var scan = try #require(test.log.scan(at: 3, below: 6))
            while case .inProgress = try scan.step() {}
            try test.log.segmentVerified(scan)
            try #require(!segment.damage.isEmpty)
        }
        #expect(try test.clean()?.cleanedUpTo == 6)
        try test.checkpoint()
        try test.stopAndStart()
        #expect(try test.contents().map(\.offset) == [4, 5, 6] && test.log.health.isWhole)
    }

    @Test func `a transaction that was aborted below the log start offset hides no later record`()
        throws
    {
        var test = try TestLog()
        try test.append([("a", "1")], producer: 1, sequence: 0, transactional: true)
        try test.end(1, isCommit: false)
        try test.append([("b", "1")], producer: 2, sequence: 0, transactional: true)
        try test.append([("c", "1")], producer: 1, sequence: 1, transactional: true)
        try test.end(1, isCommit: true)
        try test.append([("d", "1")], producer: 2, sequence: 1, transactional: true)
        try test.end(2, isCommit: false)
        try test.close()
        try test.log.advanceLogStart(to: 3)
        try test.clean()
        #expect(try test.contents().map(\.key) == ["c", "last"])
    }
}
