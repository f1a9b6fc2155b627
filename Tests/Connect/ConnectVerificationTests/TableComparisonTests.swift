import ConnectAPI
import Ports
import TestSupport
import Testing

@testable import ConnectVerification

struct TableComparisonTests {
    private func row(_ id: Int64, _ version: Int64) -> DigestedRow {
        DigestedRow(key: RowKey(.int64(id)), columns: [("version", ValueDigest(.int64(version)))])
    }

    /// Compares a table with a faulty topic of 3,000 keys. The topic lacks the keys that end in 1, the table lacks the
    /// keys that end in 2, and the topic has outdated values for the keys that end in 3.
    private func compareFaultyCopy(
        limits: ComparisonLimits, makeFile: @escaping TemporaryFileFactory
    ) throws -> (result: TableComparisonResult, partCount: Int) {
        let comparison = TableComparison(.tableToTopic, limits: limits, makeFile: makeFile)
        let group = try comparison.addToGroup(table: "items", topic: "shop.items")
        for id: Int64 in 0..<3_000 where id % 10 != 2 {
            try comparison.add(
                row(id, 2), to: group, payload: [9])
        }
        for version: Int64 in 1...2 {
            for id: Int64 in 0..<3_000 where id % 10 != 1 && (id % 10 != 3 || version == 1) {
                let origin = TopicRecordOrigin(
                    partition: 0, offset: version * 3_000 + id, timestamp: 0, isInWindow: false)
                try comparison.add(
                    .write(row(id, version)), from: origin, to: group, payload: [UInt8(version)])
            }
        }
        var (partCount, payloads) = (0, [[UInt8]: Int]())
        let results = try comparison.compare(
            onProgress: { _, _ in partCount += 1 },
            onDifference: { payloads[$0.inTable.payload + $0.inTopic.payload, default: 0] += 1 })
        // A repair receives the table's row, or the latest record of a key that the table lacks.
        #expect(payloads == [[9]: 600, [2]: 300])
        return (results[0], partCount)
    }

    @Test
    func
        `a table comparison finds the same differences if low memory limits make it spill to disk`()
        throws
    {
        var small = ComparisonLimits()
        (small.rangeCount, small.bufferBytes, small.comparisonBytes) = (4, 512, 100_000)
        let file = try MemoryFileSystem().open("/rows", .create)
        var fileCount = 0
        let runs = try [ComparisonLimits(), small].map { limits in
            try compareFaultyCopy(limits: limits) {
                fileCount += 1
                return file
            }
        }
        #expect(fileCount == 1 && runs[0].partCount == 256 && runs[1].partCount > 4)
        for (result, _) in runs {
            #expect(result.counts == [.onlyInTable: 300, .onlyInTopic: 300, .different: 300])
            #expect(result.examples.prefix(4).map(\.key.description) == ["1", "2", "3", "11"])
        }
    }

    /// Each case has the number of copies in the table, the records, and the expected findings. `+` adds a copy and `-`
    /// removes a copy. The records after `|` are in the window, and `/` continues in another partition.
    @Test func `a comparison counts the copies of each row of a table without a key`() throws {
        let cases: [(Int, String, [TableComparisonResult.Finding: Int64])] = [
            (2, "+++-", [:]), (3, "+", [.onlyInTable: 2]), (1, "++++", [.onlyInTopic: 3]),
            (1, "-+", [:]), (0, "-/+", [:]), (0, "|+", [:]), (1, "+|-", [:]),
            (1, "++|-", [.undecided: 1]), (2, "+|+", [.undecided: 1]), (1, "|-", [.undecided: 1]),
        ]
        for (copies, records, expected) in cases {
            let comparison = TableComparison(.tableToTopic) {
                try MemoryFileSystem().open("/rows", .create)
            }
            let group = try comparison.addToGroup(table: "notes", topic: "shop.notes")
            comparison.declareKeyless(group)
            let copy = DigestedRow(key: RowKey(.int64(1)), columns: [])
            for _ in 0..<copies { try comparison.add(copy, to: group) }
            for (offset, symbol) in records.enumerated() where "+-".contains(symbol) {
                let origin = TopicRecordOrigin(
                    partition: records.prefix(offset).contains("/") ? 1 : 0, offset: Int64(offset),
                    timestamp: 0, isInWindow: records.prefix(offset).contains("|"))
                try comparison.add(
                    symbol == "+" ? .write(copy) : .delete(copy.key), from: origin, to: group)
            }
            let counts = try comparison.compare(onProgress: { _, _ in })[0].counts
            #expect(counts == expected, "\(copies) copies and \(records)")
        }
    }

    @Test func `a table comparison reports an error if its temporary file cannot be created`() {
        var limits = ComparisonLimits()
        limits.bufferBytes = 64
        let error = #expect(throws: ConnectError.self) {
            try compareFaultyCopy(limits: limits) {
                throw FileError(.readOnly, operation: "open", path: "/tmp", reason: "")
            }
        }
        #expect(error?.description.contains("TMPDIR") == true)
    }

    @Test func `verification does not pass if rows share a key or a record was skipped`() throws {
        let comparison = TableComparison(.topicToTable) {
            try MemoryFileSystem().open("/rows", .create)
        }
        let groups = try ["equal", "duplicate", "skipped"].map {
            try comparison.addToGroup(table: $0, topic: "t")
        }
        for group in groups + [groups[1]] {
            try comparison.add(row(1, 1), to: group)
            let origin = TopicRecordOrigin(partition: 0, offset: 0, timestamp: 0, isInWindow: false)
            try comparison.add(.write(row(1, 1)), from: origin, to: group)
        }
        comparison.countAsSkipped(1, in: groups[2], because: "The record is corrupt.")
        let results = try comparison.compare(onProgress: { _, _ in })
        #expect(results.map(\.outcome) == [.equal, .different, .incomplete])
        let selections = [[], [results[0]], [results[0], results[2]], results]
        #expect(
            selections.map(VerificationOutcome.init(of:)) == [
                .incomplete, .equal, .incomplete, .different,
            ])
    }

    @Test
    func `two values have the same digest and key only if a database considers them identical`() {
        let (a, b) = (MapEntry("a", .int32(1)), MapEntry("b", .null))
        let long = String(repeating: "x", count: 300)
        let cases: [(first: Value, second: Value, areEqual: Bool)] = [
            (.int32(7), .int64(7), true), (.map([a, b]), .map([b, a]), true),
            (.float64(.nan), .float64(.nan), true),
            (.string("\u{E9}"), .string("e\u{301}"), false), (.string("7"), .int64(7), false),
            (.null, .string("null"), false), (.string(long + "a"), .string(long + "b"), false),
            (.array([.int8(1), .int8(2)]), .array([.int8(2), .int8(1)]), false),
        ]
        for (first, second, areEqual) in cases {
            let actual = [
                ValueDigest(first) == ValueDigest(second), RowKey(first) == RowKey(second),
            ]
            #expect(actual == [areEqual, areEqual], "\(first)")
        }
    }
}
