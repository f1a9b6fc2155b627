import Bytes
import LogIntegrity
import Model
import Records
import TestSupport
import Testing

@Suite("The comparison of unconfirmed gaps with another replica")
struct GapComparisonTests {
    /// The content of one offset of the other replica's log.
    private enum Entry {
        case value(String)
        case tombstone(String)
        case transactional(String)
        case marker(isCommit: Bool)
        case compactedAway
    }

    /// The local log has no batches at the offsets 1 and 2.
    private static let gap = Offset(1)..<Offset(3)

    private func batch(_ entry: Entry, at offset: Offset) throws -> SharedBytes? {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = offset
        var (key, value): (String, SharedBytes?) = ("", SharedBytes(utf8: "v"))
        switch entry {
        case .compactedAway: return nil
        case .marker(let isCommit):
            var batch = try RecordBatchView(
                RecordBatchBuilder.endTransaction(
                    EndTransactionMarker(isCommit: isCommit, coordinatorEpoch: 0), producerID: 7,
                    producerEpoch: 0, timestamp: 0))
            batch.stamp(baseOffset: offset)
            return batch.bytes
        case .value(let name): key = name
        case .tombstone(let name): (key, value) = (name, nil)
        case .transactional(let name):
            key = name
            (options.isTransactional, options.producerID) = (true, 7)
            (options.producerEpoch, options.baseSequence) = (0, 0)
        }
        var builder = RecordBatchBuilder(options)
        builder.append(timestamp: 0, key: SharedBytes(utf8: key), value: value)
        return try builder.finish()
    }

    /// Runs a comparison with one batch per fetch, and returns true if it finds a loss.
    private func findsLoss(in entries: [Entry], isCompacted: Bool) throws -> Bool {
        let batches = try entries.indices.map { try batch(entries[$0], at: Offset(Int64($0))) }
        var comparison = GapComparison(
            gaps: [Self.gap], isCompacted: isCompacted, committedEnd: Offset(Int64(entries.count)))
        while let offset = comparison.nextOffset {
            let records = batches[Int(offset.rawValue)...].compactMap { $0 }.first ?? .empty
            let hasAdvanced = comparison.process(records)
            try #require(hasAdvanced)
        }
        return comparison.lostGap == Self.gap
    }

    @Test
    func `a gap is a loss only if compaction cannot have removed the records of the other replica`()
        throws
    {
        let (a, b, z) = (Entry.value("a"), Entry.value("b"), Entry.value("z"))
        let cases: [(name: String, entries: [Entry], isCompacted: Bool, isLost: Bool)] = [
            ("the same gap", [z, .compactedAway, .compactedAway, z], false, false),
            ("superseded values in a log that is not compacted", [z, a, b, a, b], false, true),
            ("superseded values", [z, a, b, a, b], true, false),
            (
                "superseded values after an earlier compaction", [z, .compactedAway, b, b], false,
                false
            ),
            ("a latest value", [z, a, b, a, z], true, true),
            ("a value that a later tombstone deletes", [z, a, a, .tombstone("a")], true, false),
            ("a tombstone", [a, .tombstone("a"), z, z], true, false),
            (
                "a committed value", [z, z, .transactional("a"), z, .marker(isCommit: true)], true,
                true
            ),
            (
                "an aborted value", [z, z, .transactional("a"), z, .marker(isCommit: false)], true,
                false
            ),
            (
                "a value that is superseded before its commit",
                [z, .transactional("a"), z, a, z, .marker(isCommit: true)], true, false
            ),
            (
                "a value that only an aborted record follows",
                [z, z, a, z, .transactional("a"), .marker(isCommit: false)], true, true
            ),
            (
                "a value that a committed transaction supersedes",
                [z, z, a, z, .transactional("a"), .marker(isCommit: true)], true, false
            ),
            (
                "a value that an open transaction may supersede",
                [z, z, a, z, .transactional("a")], true, false
            ),
        ]
        for (name, entries, isCompacted, isLost) in cases {
            #expect(try findsLoss(in: entries, isCompacted: isCompacted) == isLost, "\(name)")
        }
    }

    @Test func `an empty or corrupt response does not advance the comparison`() throws {
        let corrupt = try #require(try batch(.value("a"), at: 1)).array.dropLast() + [0xff]
        for records in [SharedBytes.empty, SharedBytes(Array(corrupt))] {
            var comparison = GapComparison(gaps: [Self.gap], isCompacted: false, committedEnd: 5)
            let hasAdvanced = comparison.process(records)
            #expect(!hasAdvanced && comparison.lostGap == nil)
        }
    }
}
