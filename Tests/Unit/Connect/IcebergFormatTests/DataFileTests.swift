import Model
import Parquet
import Testing
import TextFormats

@testable import IcebergFormat

@Suite struct DataFileTests {
    private let dataFile = DataFile(
        path: "s3://b/" + String(repeating: "d", count: 600), recordCount: 1, fileSizeInBytes: 1)

    private func schema(_ types: IcebergType...) -> IcebergSchema {
        IcebergSchema(
            fields: types.enumerated().map {
                IcebergField(id: $0 + 1, name: "c\($0 + 1)", type: $1)
            })
    }

    private func write(
        _ rows: [[ParquetValue]], _ schema: IcebergSchema, properties: [String: String] = [:],
        keys: [Int] = []
    ) throws -> (bytes: [UInt8], file: DataFile) {
        var writer = DataFileWriter(
            path: "f",
            layout: try DataFileLayout(schema: schema, properties: properties, keyFieldIDs: keys))
        var bytes: [UInt8] = []
        for row in rows { try writer.append(row, to: &bytes) }
        let file = try writer.finish(to: &bytes)
        return (bytes, file)
    }

    private func read(
        _ written: (bytes: [UInt8], file: DataFile), _ schema: IcebergSchema,
        properties: [String: String] = [:]
    ) throws -> [[ParquetValue]] {
        var reader = try DataFileReader(
            written.file, projection: DataFileProjection(schema: schema, properties: properties),
            dataSequenceNumber: 9
        ) { Array(written.bytes[$0]) }
        var rows: [[ParquetValue]] = []
        while let next = try reader.next() {
            #expect(next.position == rows.count)
            rows.append(next.row)
        }
        return rows
    }

    @Test func `a data file returns the values and bounds of every type`() throws {
        let key = IcebergField(
            id: 20, name: "key", type: .struct([IcebergField(id: 22, name: "k", type: .int)]),
            isRequired: true)
        let schema = schema(
            .decimal(precision: 9, scale: 2), .decimal(precision: 18, scale: 0),
            .decimal(precision: 38, scale: 1),
            .time, .timestamp, .timestamptz, .uuid, .double,
            .map(key: key, value: IcebergField(id: 21, name: "value", type: .string)))
        let low: [ParquetValue] = [
            .bytes([0x80]), .bytes([0xFE, 1]), .bytes([0xFF]), .int64(1), .int64(-1), .int64(2),
            .bytes(Array(repeating: 1, count: 16)), .double(-1), .list([]),
        ]
        let high: [ParquetValue] = [
            .bytes([0, 0x80]), .bytes([1]), .bytes([1, 0]), .int64(256), .int64(1), .int64(3),
            .bytes(Array(repeating: 200, count: 16)), .double(2),
            .list([.group([.group([.int32(1)]), .null])]),
        ]
        let rows = [high, low.map { _ in .null }, low]
        let written = try write(rows, schema)
        #expect(try read(written, schema) == rows)
        #expect(
            written.file.fileSizeInBytes == written.bytes.count && written.file.splitOffsets == [4])
        for index in 0..<8 {
            let metrics = try #require(written.file.metrics[index + 1])
            #expect(metrics.lowerBound == SingleValue.encode(low[index]))
            #expect(metrics.upperBound == SingleValue.encode(high[index]))
            #expect(metrics.valueCount == 3 && metrics.nullCount == 1)
        }
        #expect(written.file.metrics[22]?.lowerBound == nil)
    }

    @Test func `bounds ignore NaN and follow the metrics modes`() throws {
        let long = String(repeating: "é", count: 400)
        let row: [ParquetValue] = [
            .string("a\u{D7FF}x"), .string("a\u{10FFFF}x"), .bytes([255, 255, 1]), .string(long),
            .int32(1),
        ]
        let properties = [
            "write.metadata.metrics.default": "truncate(2)",
            "write.metadata.metrics.column.c5": "none",
        ]
        let metrics = try write(
            [row + [.float(.nan)], row + [.float(1)]],
            schema(.string, .string, .binary, .string, .int, .float),
            properties: properties, keys: [4]
        ).file.metrics
        #expect(
            metrics[1]?.upperBound == Array("a\u{E000}".utf8)
                && metrics[2]?.upperBound == Array("b".utf8))
        #expect(metrics[3]?.lowerBound == [255, 255] && metrics[3]?.upperBound == nil)
        #expect(metrics[4]?.lowerBound == Array(long.prefix(256).utf8))
        #expect(metrics[4]?.upperBound == Array("\(long.prefix(255))ê".utf8))
        #expect(metrics[5] == nil)
        #expect(
            metrics[6]?.nanCount == 1 && metrics[6]?.upperBound == SingleValue.encode(.float(1)))
    }

    @Test func `an old data file is read in the current schema`() throws {
        let dropped = IcebergField(
            id: 10, name: "x",
            type: .list(element: IcebergField(id: 11, name: "element", type: .int)))
        let written = try write(
            [
                [.int32(-1), .float(0.5), .group([.list([.int32(1), .int32(2)])])],
                [.null, .null, .null],
            ],
            schema(.int, .float, .struct([dropped])))
        var current = schema(
            .long, .double, .struct([IcebergField(id: 12, name: "x", type: .int)]), .timestamptz,
            .decimal(precision: 9, scale: 2))
        current.fields[0].name = "renamed"
        current.fields[3].initialDefault = .string("1970-01-02T00:00:01.5+00:00")
        current.fields[4].initialDefault = .string("-0.01")
        let defaults: [ParquetValue] = [.int64(86_401_500_000), .bytes([0xFF])]
        let expected: [[ParquetValue]] = [
            [.int64(-1), .double(0.5), .group([.null])], [.null, .null, .null],
        ]
        #expect(try read(written, current) == expected.map { $0 + defaults })
        let projection = try DataFileProjection(
            keyFieldIDs: [12, 1], schema: current, properties: [:])
        var reader = try DataFileReader(written.file, projection: projection) {
            Array(written.bytes[$0])
        }
        var keys: [ParquetKey] = []
        try reader.scanKeys { keys.append($1) }
        #expect(keys == [ParquetKey([.null, .int64(-1)]), ParquetKey([.null, .null])])
    }

    @Test func `a file without field IDs needs a name mapping`() throws {
        let old = try ParquetSchema(
            name: "r",
            fields: [
                ParquetField(
                    "old",
                    .list(
                        of: .group([ParquetField("a", .scalar(.int32))]), hasOptionalElements: false
                    ))
            ])
        let row: [ParquetValue] = [.list([.group([.int32(7)])])]
        var (writer, bytes) = (
            ParquetWriter(schema: old, codec: .gzip, rowGroupBytes: 100), [UInt8]()
        )
        try writer.append(ParquetRow(row, schema: old), to: &bytes)
        try writer.finish(to: &bytes)
        let written = (
            bytes, DataFile(path: "f", recordCount: 1, fileSizeInBytes: Int64(bytes.count))
        )
        let schema = schema(
            .list(
                element: IcebergField(
                    id: 2, name: "element",
                    type: .struct([IcebergField(id: 3, name: "b", type: .int)]))))
        let mapping = """
            [{"field-id":1,"names":["old"],"fields":[
              {"field-id":2,"names":["element"],"fields":[{"field-id":3,"names":["b","a"]}]}]}]
            """
        #expect(
            try read(written, schema, properties: ["schema.name-mapping.default": mapping])
                == [row])
        #expect(throws: IcebergError.self) { try read(written, schema) }
    }

    @Test func `null row lineage columns inherit from the data file`() throws {
        let schema = schema(.int).withRowLineage
        let kept: [ParquetValue] = [.int32(1), .int64(5), .int64(2)]
        var written = try write([kept, [.int32(2), .null, .null]], schema)
        written.file.firstRowID = 100
        #expect(try read(written, schema) == [kept, [.int32(2), .int64(101), .int64(9)]])
    }

    @Test func `a position delete file applies only to the data files that it names`() throws {
        let positions = try RowPositions([70_000, 0, 63, 64])
        let own = try PositionDeletes.write(positions, of: dataFile, path: "d", properties: [:])
        let read = try PositionDeletes.read(own.file, forDataFile: dataFile.path) {
            Array(own.bytes[$0])
        }
        #expect(read == positions)
        let other = try PositionDeletes.read(own.file, forDataFile: "b") { Array(own.bytes[$0]) }
        #expect(other.isEmpty)
        #expect(
            own.file.metrics[IcebergField.deletedFilePath.id]?.upperBound
                == Array(dataFile.path.utf8))
        let row = IcebergField(id: 2_147_483_544, name: "row", type: .struct(schema(.int).fields))
        let (bytes, written) = try write(
            [[.string("a"), .int64(1), .group([.int32(1)])], [.string("b"), .int64(2), .null]],
            IcebergSchema(fields: [.deletedFilePath, .deletedPosition, row]))
        var file = written
        file.content = .positionDeletes
        let foreign = try PositionDeletes.read(file, forDataFile: "b") { Array(bytes[$0]) }
        #expect(foreign.sorted() == [2])
        #expect(throws: IcebergError.self) {
            try PositionDeletes.read(file, forDataFile: "b") { _ in Array(bytes.dropLast()) }
        }
    }

    @Test func `deletion vectors return their positions with each kind of container`() throws {
        let bitmap = Array(stride(from: 65_536, to: 80_000, by: 2))
        let sets = try [[], [5], bitmap, [1, 9] + bitmap + Array(190_000..<270_000)].map {
            try RowPositions($0)
        }
        let (bytes, files) = DeletionVector.write(sets.map { (dataFile, $0) }, path: "p")
        for (file, positions) in zip(files, sets) {
            let read = try PositionDeletes.read(file, forDataFile: dataFile.path) {
                Array(bytes[$0])
            }
            #expect(read == positions)
        }
        #expect(throws: IcebergError.self) {
            try PositionDeletes.read(files[1], forDataFile: dataFile.path) {
                bytes[$0].map { $0 == 5 ? 6 : $0 }
            }
        }
    }
}
