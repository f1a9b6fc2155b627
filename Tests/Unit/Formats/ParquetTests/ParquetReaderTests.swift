import FoundationEssentials
import Model
import Testing

@testable import Parquet

@Suite struct ParquetReaderTests {
    private static let environment = ProcessInfo.processInfo.environment
    private static let seeds = 0..<(environment["MARTLET_FUZZ_SEEDS"].flatMap { UInt64($0) } ?? 100)
    private static let fixtures = [
        "dictionary", "plain", "delta", "split", "duckdb-v1", "duckdb-v2",
    ]
    private static let micros = ParquetType.scalar(.timestampMicros(isAdjustedToUTC: false))
    private static let columns: KeyValuePairs<String, ParquetType> = [
        "flag": .scalar(.boolean), "int": .scalar(.int64), "long": .scalar(.int64),
        "float": .scalar(.double),
        "text": .scalar(.string), "decimal": .scalar(.decimal(.compact(precision: 20, scale: 2))),
        "millis": micros, "nanos": micros,
        "list": .list(of: .scalar(.int64), hasOptionalElements: true),
        "map": .map(
            keys: .scalar(.string), values: .group([ParquetField("a", .scalar(.int64))]),
            hasOptionalValues: true),
    ]
    private let fields = columns.map { ParquetField($0.key, $0.value, isOptional: true) }

    /// Returns a row of the files that `ParquetFixtures/generate.py` writes.
    private func row(_ index: Int) -> [ParquetValue] {
        guard index % 7 != 3 else { return fields.map { _ in .null } }
        let number = Int64(index)
        let unscaled = (0..<8).reversed().map {
            UInt8(truncatingIfNeeded: (index - 100) >> (8 * $0))
        }
        let elements: [ParquetValue] = [.int64(number), .null, .int64(1)]
        return [
            .boolean(index % 3 == 0), .int64(Int64(index % 2 == 0 ? Int32.min : Int32.max)),
            .int64(number * number - 500), .double(Double(index) / 4), .string("é\(index / 9)"),
            .bytes(Array(UnscaledDecimal(unscaled[...]).bytes)), .int64(number * 1_000),
            .int64(number),
            .list(Array(elements.prefix(index % 4))),
            .list(index % 2 == 0 ? [] : [.group([.string("k"), .group([.int64(number)])])]),
        ]
    }

    private func fixture(_ name: String) throws -> [UInt8] {
        let parent = #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        let folder = Self.environment["MARTLET_PARQUET_FIXTURES"] ?? "/\(parent)/ParquetFixtures"
        return Array(try Data(contentsOf: URL(fileURLWithPath: "\(folder)/\(name).parquet")))
    }

    private func write(
        _ rows: [[ParquetValue]], fields: [ParquetField], codec: ParquetCodec = .uncompressed
    ) throws -> [UInt8] {
        let schema = try ParquetSchema(name: "row", fields: fields)
        var (writer, bytes) = (
            ParquetWriter(schema: schema, codec: codec, rowGroupBytes: 2 << 20), [UInt8]()
        )
        for row in rows { try writer.append(ParquetRow(row, schema: schema), to: &bytes) }
        try writer.finish(to: &bytes)
        return bytes
    }

    private func read(_ bytes: [UInt8], fields: [ParquetField]) throws -> [[ParquetValue]] {
        var reader = try ParquetRowReader(
            ParquetFile(size: bytes.count) { Array(bytes[$0]) }, fields: fields)
        var rows: [[ParquetValue]] = []
        while let row = try reader.next() { rows.append(row) }
        return rows
    }

    @Test(arguments: fixtures)
    func `the reader returns the rows that pyarrow and DuckDB wrote`(name: String) throws {
        let rows = try read(fixture(name), fields: fields)
        #expect(rows.count >= 150)
        #expect(rows.indices.first { rows[$0] != row($0) } == nil)
    }

    @Test(arguments: ParquetCodec.allCases)
    func `the reader returns the rows of the writer with each codec`(codec: ParquetCodec)
        throws
    {
        let rows = (0..<200).map(row)
        #expect(try read(write(rows, fields: fields, codec: codec), fields: fields) == rows)
    }

    @Test func `a large file is read in ranges of about one MiB`() throws {
        let fields = [ParquetField("value", .scalar(.bytes))]
        let rows = (0..<100).map { [ParquetValue.bytes(Array(repeating: $0, count: 50_000))] }
        let bytes = try write(rows, fields: fields)
        var requests = 0
        let file = try ParquetFile(size: bytes.count) { range in
            requests += 1
            #expect(range.count <= 1 << 20)
            return Array(bytes[range])
        }
        var reader = try ParquetRowReader(file, fields: fields)
        for row in rows { #expect(try reader.next() == row) }
        #expect((4...8).contains(requests))
    }

    @Test func `a key scan returns the keys of the rows`() throws {
        let bytes = try fixture("delta")
        let file = try ParquetFile(size: bytes.count) { Array(bytes[$0]) }
        var reader = try ParquetRowReader(file, fields: Array(fields.prefix(8)))
        var keys: [ParquetKey] = []
        try reader.scanKeys { keys.append($1) }
        #expect(keys == (0..<file.rowCount).map { ParquetKey(Array(row($0).prefix(8))) })
    }

    @Test func `a damaged page and an inexact time are errors`() throws {
        var bytes = try write([[.string("needle")]], fields: [fields[4]])
        bytes[try #require(bytes.firstIndex(of: UInt8(ascii: "n")))] += 1
        #expect(throws: ParquetError.corrupt("a page has the wrong checksum")) {
            try read(bytes, fields: [fields[4]])
        }
        #expect(
            throws: ParquetError.unsupported(
                "a time that the requested unit cannot represent exactly")
        ) {
            try read(
                fixture("plain"),
                fields: [ParquetField("nanos", .scalar(.timestampMillis), isOptional: true)])
        }
    }

    @Test(arguments: fixtures)
    func `a mutated file yields all its rows or an error, and never traps`(name: String)
        throws
    {
        let original = try fixture(name)
        var errorCount = 0
        for seed in Self.seeds {
            var (random, bytes) = (PRNG(seed: seed), original)
            for _ in 0...random.nextInt(3) {
                let start = random.nextInt(bytes.count - 9)
                let (length, byte) =
                    seed % 4 == 0 ? (1 + random.nextInt(9), 0xFF) : (1, random.nextInt(256))
                for index in start..<start + length { bytes[index] = UInt8(byte) }
            }
            do {
                #expect(try read(bytes, fields: fields).count == 150, "seed \(seed)")
            } catch is ParquetError {
                errorCount += 1
            }
        }
        #expect(errorCount > 0)
    }
}
