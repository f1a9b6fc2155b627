import Bytes
import Model
import Records
import TestSupport
import Testing

@Suite("The values that compaction must retain")
struct LatestValuesTests {
    /// Adds one word per offset. A lowercase letter is a value with that key, and an uppercase letter is a tombstone.
    /// `+` commits a transaction, and `-` aborts a transaction. A digit names the producer of the transaction, and `?`
    /// marks a record that is not tracked.
    private func values(_ log: String, keyHashes: ClosedRange<UInt64> = 0...UInt64.max)
        -> LatestValues
    {
        var values = LatestValues(keyHashes: keyHashes)
        for (offset, word) in log.split(separator: " ").enumerated() {
            let producer = word.compactMap(\.wholeNumberValue).first.map { ProducerID(Int64($0)) }
            if let letter = word.first(where: \.isLetter) {
                let record = Record(
                    offset: Offset(Int64(offset)), timestamp: 0,
                    key: SharedBytes(utf8: letter.lowercased()),
                    value: letter.isUppercase ? nil : SharedBytes(utf8: "v"))
                values.add(record, inTransactionOf: producer, isTracked: !word.contains("?"))
            } else if let producer {
                values.endTransaction(of: producer, isCommit: word.contains("+"))
            }
        }
        return values
    }

    private func offsets(_ values: LatestValues) -> [Int64] {
        values.offsets(missingFrom: LatestValues()).map(\.rawValue).sorted()
    }

    @Test(
        arguments: [
            ("a b a", [1, 2]), ("a b A", [1]), ("a b a?", [1]), ("a?", []),
            // A transaction takes effect only when it commits.
            ("a a1", [0]), ("a a1 +1", [1]), ("a a1 -1", [0]), ("a A1 +1", []), ("a A1 -1", [0]),
            ("a a1? +1", []), ("a1 -1 b1 +1", [2]), ("a1 A1 +1", []),
            // The order of the records counts, not the order of the markers.
            ("a1 a +1", [1]), ("a1 A +1", []), ("a1 a2 +2 +1", [1]), ("a1 a2 +1 +2", [1]),
            ("a1 A2 +2 +1", []), ("a1 A2 +1 +2", []), ("a1 a2 -2 +1", [0]),
        ] as [(String, [Int64])])
    func `only a later committed record with the same key replaces a value`(
        log: String, expected: [Int64]
    ) {
        #expect(offsets(values(log)) == expected)
    }

    @Test func `a value is not known to be retained while an open transaction may replace it`() {
        #expect(values("a b a1?").firstRetainedOffset == 1)
        #expect(values("a b a1? -1").firstRetainedOffset == 0)
        #expect(values("a1").firstRetainedOffset == nil)
    }

    @Test func `tombstones and untracked records of other keys use no memory`() {
        #expect(values("A b? C1 d1?").isEmpty)
        #expect(values("a b1 a2?").count == 3)
    }

    @Test func `two halves of the key hashes together contain each value once`() {
        let log = "a b c d e f g h"
        let halves = [0...UInt64.max / 2, UInt64.max / 2 + 1...UInt64.max]
        #expect(halves.flatMap { offsets(values(log, keyHashes: $0)) }.sorted() == Array(0..<8))
    }
}
