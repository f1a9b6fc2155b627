import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import ClientTools

@Suite("Views of compacted replicas")
struct CommittedViewTests {
    /// Builds a view from one character per offset. `v` is a value and `d` is a tombstone of the same key. `t` is a
    /// transactional value of that key, `c` and `a` are its commit and abort markers, and `.` is a removed record.
    private func view(_ log: String) throws -> CommittedView {
        var view = CommittedView(of: 0..<Offset(Int64(log.count)))
        for (offset, kind) in log.enumerated() where kind != "." {
            var batch = try RecordBatchView(try bytes(of: kind))
            batch.stamp(baseOffset: Offset(Int64(offset)))
            try view.add(batch)
        }
        return view
    }

    private func bytes(of kind: Character) throws -> SharedBytes {
        guard kind != "c", kind != "a" else {
            return RecordBatchBuilder.endTransaction(
                EndTransactionMarker(isCommit: kind == "c", coordinatorEpoch: 0),
                producerID: ProducerID(7), producerEpoch: 0, timestamp: 1)
        }
        var options = RecordBatchBuilder.Options()
        if kind == "t" { (options.isTransactional, options.producerID) = (true, ProducerID(7)) }
        var builder = RecordBatchBuilder(options)
        let text = SharedBytes(utf8: "k")
        builder.append(timestamp: 1, key: text, value: kind == "d" ? nil : text)
        return try builder.finish()
    }

    @Test func `two replicas differ only if a consumer would build different states from them`()
        throws
    {
        let cases: [(String, String, offsets: [Offset])] = [
            ("vv", ".v", []), ("vd", "..", []), ("vd", ".d", []), ("vta", "v..", []),
            ("tvc", ".v.", []), ("vt", "vt", []),
            // A missed tombstone, a missed abort marker, and a missed marker before a later commit.
            ("v.", "..", [0]), ("v.", "vd", [0]), ("t.", "..", [0]), ("t.c", "...", [0]),
        ]
        for (first, second, expected) in cases {
            let (a, b) = (try view(first), try view(second))
            let found = (a.mismatches(with: b) + b.mismatches(with: a)).map(\.offset)
            #expect(found == expected, "\(first) and \(second)")
        }
    }
}
