import Model
import TestSupport
import Testing

@testable import LogStorage

@Suite("The tombstone removal end of a log")
struct TombstoneRemovalTests {
    private func compact(_ test: inout TestLog, at now: Int64) throws {
        var rules = CleanerConfig()
        rules.deleteRetention = .milliseconds(100)
        try test.close()
        try #require(try test.clean(rules, at: now) != nil)
    }

    @Test func `the removal of overwritten values leaves the tombstone removal end at zero`() throws
    {
        var test = try TestLog()
        for value in ["old", "new"] { try test.append([("key", value)]) }
        for now in [2000, 3000] as [Int64] { try compact(&test, at: now) }
        #expect(try test.contents().first?.value == "new")
        #expect(test.log.tombstoneRemovalEnd == 0)
    }

    @Test(arguments: [false, true])
    func `the removal of an expired tombstone or marker durably raises the tombstone removal end`(
        isMarker: Bool
    ) throws {
        var test = try TestLog()
        if isMarker {
            try test.append([("key", "value")], producer: 7, sequence: 0, transactional: true)
            try test.end(7, isCommit: false)
            try test.append([("other", "value")], producer: 7, sequence: 1)
        } else {
            for value in ["value", nil] { try test.append([("key", value)]) }
        }
        try compact(&test, at: 2000)
        #expect(test.log.tombstoneRemovalEnd == 0)
        for now in [3000, 4000] as [Int64] { try compact(&test, at: now) }
        try test.crashAndStart()
        #expect(test.log.tombstoneRemovalEnd == 2)
    }

    @Test func `a log from Apache Kafka may have lost a tombstone at any offset`() throws {
        var test = try TestLog()
        try test.append([1, 2, 3])
        try test.stopAndStart()
        try test.removeManifest()
        try test.crashAndStart()
        #expect(test.log.tombstoneRemovalEnd == 3)
    }
}
