import Bytes
import Model
import Testing

@testable import Parquet

@Suite struct ParquetTests {
    private func schema(_ type: ParquetType, isOptional: Bool = false) throws(ParquetError)
        -> ParquetSchema
    {
        try ParquetSchema(name: "row", fields: [ParquetField("f", type, isOptional: isOptional)])
    }

    /// Returns the error message for a row with one field, or nil if the schema and the row are valid.
    private func rejection(of value: ParquetValue, as type: ParquetType) -> String? {
        do { _ = try ParquetRow([value], schema: schema(type)) } catch { return error.description }
        return nil
    }

    private func decimal(precision: Int, scale: Int = 0) -> ParquetScalarType {
        .decimal(ParquetDecimalType(precision: precision, scale: scale))
    }

    @Test func `Parquet levels distinguish a null list, an empty list and a null element`() throws {
        let inner = ParquetType.list(of: .scalar(.int32), hasOptionalElements: true)
        let schema = try schema(.list(of: inner, hasOptionalElements: true), isOptional: true)
        // Each expected entry is a repetition level and a definition level.
        let cases: [(value: ParquetValue, levels: [[UInt8]])] = [
            (.null, [[0, 0]]), (.list([]), [[0, 1]]),
            (.list([.null, .list([])]), [[0, 2], [1, 3]]),
            (
                .list([.list([.null, .int32(1)]), .list([.int32(2)])]), [[0, 4], [2, 5], [1, 5]]
            ),
        ]
        for (value, levels) in cases {
            let entries = try ParquetRow([value], schema: schema).entries
            #expect(entries.map { [$0.repetitionLevel, $0.definitionLevel] } == levels)
        }
    }

    @Test func `a Parquet row is rejected if a value does not match the type of its field`() {
        let twoDigits = ParquetType.scalar(decimal(precision: 2))
        let cases: [(value: ParquetValue, type: ParquetType, message: String?)] = [
            (.null, .scalar(.int32), "The field f is null"),
            (.int64(1), .scalar(.date), "wrong type"),
            (.bytes([0xFF]), .scalar(.string), "wrong type"),
            (.bytes([1]), .scalar(.fixed(size: 2)), "wrong type or size"),
            (.list([.null]), .list(of: twoDigits, hasOptionalElements: false), "f.list.element"),
            (.group([]), .group([ParquetField("g", twoDigits)]), "wrong type"),
            (.bytes([]), twoDigits, "wrong type"),
            (.bytes([0, 0, 99]), twoDigits, nil), (.bytes([100]), twoDigits, "2 digits"),
            (.bytes([0xFF, 0x9D]), twoDigits, nil), (.bytes([0x9C]), twoDigits, "2 digits"),
            (.bytes([0x80]), twoDigits, "2 digits"),
        ]
        for (value, type, message) in cases {
            let actual = rejection(of: value, as: type)
            #expect(message.map { actual?.contains($0) == true } ?? (actual == nil), "\(value)")
        }
    }

    @Test func `a schema is rejected if it exceeds a limit or Parquet cannot represent it`() {
        let column = ParquetField("c", .scalar(.int32))
        let deep = (0..<32).reduce(column.type) { type, _ in
            .list(of: type, hasOptionalElements: false)
        }
        let cases: [(type: ParquetType, message: String)] = [
            (.group([]), "without fields"), (deep, "64 levels"),
            (.group(Array(repeating: column, count: 10_001)), "10000 columns"),
            (.scalar(.fixed(size: 0)), "fixed size"),
            (.scalar(decimal(precision: 1_001)), "precision"),
            (.scalar(decimal(precision: -1)), "precision"),
            (.scalar(decimal(precision: 2, scale: 3)), "scale"),
        ]
        for (type, message) in cases {
            #expect(rejection(of: .null, as: type)?.contains(message) == true, "\(message)")
        }
    }

    @Test func `a Parquet row is rejected if it exceeds the size limit`() {
        let value = ParquetValue.bytes(Array(repeating: 0, count: ParquetRow.bytesMax))
        #expect(rejection(of: value, as: .scalar(.bytes))?.contains("needs more than") == true)
    }

    @Test func `Parquet's run-length encoding starts a run only after a full bit-packed group`() {
        let cases: [(values: [UInt32], bitWidth: Int, bytes: [UInt8])] = [
            ([], 1, []),
            // This case is the example in the Parquet specification.
            ([0, 1, 2, 3, 4, 5, 6, 7], 3, [3, 0x88, 0xC6, 0xFA]),
            ([1, 2], 3, [3, 0x11, 0, 0]),
            (Array(repeating: 0x101, count: 100), 9, [0xC8, 1, 1, 1]),
            ([0] + Array(repeating: 1, count: 16) + [0], 1, [3, 0xFE, 18, 1, 3, 0]),
        ]
        for (values, bitWidth, bytes) in cases {
            #expect(HybridEncoding.encode(values, bitWidth: bitWidth).array == bytes)
        }
    }

    @Test func `a Thrift list with 15 or more elements stores its length after the header byte`() {
        for (count, header) in [(14, [0xE5]), (15, [0xF5, 15])] as [(Int, [UInt8])] {
            let list = ThriftValue.list(Array(repeating: .i32(-1), count: count))
            let expected: [UInt8] = [0x39] + header + Array(repeating: 1, count: count) + [0]
            #expect(ThriftValue.fields([1: nil, 3: list]).encoded == expected)
        }
    }

    @Test
    func `a column's min and max follow its type's order and are omitted for NaN or long values`()
        throws
    {
        let long = Array(repeating: UInt8(5), count: ColumnStatistics.boundBytesMax + 9)
        let cases: [(type: ParquetScalarType, values: [ParquetValue], bounds: [ParquetValue])] = [
            (.int32, [.int32(256), .int32(-1), .int32(1)], [.int32(-1), .int32(256)]),
            (.string, [.string("é"), .string("z"), .string("")], [.string(""), .string("é")]),
            (.double, [.double(0)], [.double(-0.0), .double(0)]),
            (.float, [.float(-2), .float(-0.0), .float(-3)], [.float(-3), .float(0)]),
            (.double, [.double(1), .double(.nan)], []),
            (.bytes, [.bytes([1]), .bytes(long)], []),
            (.bytes, [.bytes(long), .bytes([1]), .bytes([9])], [.bytes([1]), .bytes([9])]),
            (
                decimal(precision: 9),
                [
                    .bytes([127]), .bytes([1, 0]), .bytes([0x80]), .bytes([0xFE, 0]),
                    .bytes([0xFF]),
                ],
                [.bytes([0xFE, 0]), .bytes([1, 0])]
            ),
        ]
        for (type, values, bounds) in cases {
            let schema = try schema(.scalar(type))
            var statistics = ColumnStatistics(type: type)
            for value in values {
                statistics.updateBounds(try ParquetRow([value], schema: schema).values[...])
            }
            let expected = try bounds.map { try ParquetRow([$0], schema: schema).values }
            #expect((statistics.bounds.map { [$0.min, $0.max] } ?? []) == expected, "\(type)")
        }
    }

    @Test func `a full Parquet dictionary still finds existing values but rejects new values`() {
        func value(_ number: Int) -> ArraySlice<UInt8> {
            var bytes = [UInt8](repeating: 0, count: 1_022)
            bytes.appendLittleEndian(UInt64(number), count: 2)
            return bytes[...]
        }
        var dictionary = ColumnDictionary()
        let expected: [UInt32?] = (0..<1_024).map { $0 } + [nil]
        #expect((0...1_024).map { dictionary.index(of: value($0)) } == expected)
        #expect(dictionary.index(of: value(7)) == 7 && dictionary.count == 1_024)
    }

    @Test(arguments: ParquetCodec.allCases)
    func `the Parquet writer flushes row groups to keep its memory use near the limit`(
        codec: ParquetCodec
    )
        throws
    {
        let (schema, limit) = (try schema(.scalar(.bytes)), 256 << 10)
        var writer = ParquetWriter(schema: schema, codec: codec, rowGroupBytes: limit)
        var (file, memoryMax, random) = ([UInt8](), 0, PRNG(seed: 1))
        for _ in 0..<500 {
            var bytes: [UInt8] = []
            for _ in 0..<250 { bytes.appendLittleEndian(random.next(), count: 8) }
            try writer.append(ParquetRow([.bytes(bytes)], schema: schema), to: &file)
            memoryMax = max(memoryMax, writer.memorySize)
        }
        #expect(memoryMax < limit + 8_192 && file.count > 1_000_000 - limit)
        try writer.finish(to: &file)
        #expect(file.starts(with: "PAR1".utf8) && file.suffix(4).elementsEqual("PAR1".utf8))
    }
}
