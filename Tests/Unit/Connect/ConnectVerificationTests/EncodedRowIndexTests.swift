import Bytes
import ConnectAPI
import Testing

@testable import ConnectVerification

struct EncodedRowIndexTests {
    private typealias Record = (key: String?, value: String?, partition: Int32)

    /// Returns an index in which `|v` separates a row from its metadata. The case of a key's letters is only a matter
    /// of encoding.
    private func index(_ records: [Record], keysMax: Int = 10) -> EncodedRowIndex {
        var index = EncodedRowIndex(terminator: Array("|v".utf8), keysMax: keysMax)
        for (key, value, partition) in records {
            index.addRecord(
                key: key.map(SharedBytes.init(utf8:)), value: value.map(SharedBytes.init(utf8:)),
                partition: partition
            ) { key.map { RowKey(.string($0.lowercased())) } }
        }
        return index
    }

    private func add(_ key: String, _ value: String, to index: inout EncodedRowIndex)
        -> EncodedRowIndex.Verdict
    {
        index.addRow(key: SharedBytes(utf8: key), value: SharedBytes(utf8: value))
    }

    @Test func `a row matches only the latest record of its key, whatever the metadata is`() {
        var index = index([
            ("a", "old|v1", 0), ("a", "new|v2", 0), ("b", "old|v3", 0), ("b", "new|v4", 0),
            ("c", "x|v5", 0), ("c", nil, 0), ("d", "x|vy|v6", 0),
        ])
        let rows = [
            ("a", "new|v9"), ("b", "old|v9"), ("c", "x|v9"), ("d", "x|vz|v9"), ("e", "x|v9"),
        ]
        #expect(rows.filter { add($0, $1, to: &index) == .matches }.map(\.0) == ["a"])
        #expect(index.matchedCount == 1 && !index.hasMatchedAllKeys)
    }

    @Test func `the records are needed until each key that is not deleted has matched a row`() {
        let records: [Record] = [("a", "x|v1", 0), ("b", nil, 0)]
        var (complete, full) = (index(records), index(records + [("c", "x|v2", 0)], keysMax: 2))
        #expect(!complete.hasMatchedAllKeys)
        #expect(
            [add("a", "x|v", to: &complete), add("a", "x|v", to: &full)] == [.matches, .matches])
        #expect(complete.hasMatchedAllKeys && !full.hasMatchedAllKeys)
    }

    @Test
    func `no row matches a key whose state does not follow from the bytes of its last record`() {
        let others: [Record] = [("a", "x|v", 1), ("A", nil, 0), (nil, "truncate", 0)]
        for other in others {
            var index = index([("a", "x|v", 0), other, ("a", "x|v", 0)])
            #expect(add("a", "x|v", to: &index) == .needsComparison && !index.hasMatchedAllKeys)
        }
    }

    @Test func `a key with several rows is compared, even if any of the rows matches`() {
        var index = index([("a", "x|v", 0), ("b", "x|v", 0)])
        let verdicts = [("a", "x|v"), ("a", "y|v"), ("b", "y|v"), ("b", "x|v")].map {
            add($0, $1, to: &index)
        }
        #expect(verdicts == [.matches, .duplicatesMatchedRow, .needsComparison, .needsComparison])
        #expect(index.matchedCount == 0)
    }
}
