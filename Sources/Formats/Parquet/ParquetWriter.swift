/// An incremental writer of a Parquet file, which performs no I/O. The file is the concatenation of all bytes that the
/// methods append to `output`. The writer never changes those bytes afterwards, so the caller may upload them at once.
///
/// ```swift
/// let schema = try ParquetSchema(name: "order", fields: [ParquetField("id", .scalar(.int64))])
/// var writer = ParquetWriter(schema: schema, codec: .zstd, rowGroupBytes: 32 << 20)
/// var file: [UInt8] = []
/// try writer.append(ParquetRow([.int64(7)], schema: schema), to: &file)
/// try writer.finish(to: &file)
/// ```
///
/// The methods throw only if compression fails or the footer is too large. The caller must then discard the file.
package struct ParquetWriter {
    static let magic = Array("PAR1".utf8)
    /// The value of `created_by`, in the form that readers parse. Increase the version after fixing a bug in the
    /// output, so that readers can recognize the affected files.
    private static let writerName = "martlet-parquet version 1.0.0"

    private let schema: ParquetSchema
    private let codec: ParquetCodec
    private let rowGroupBytes: Int
    private let metadata: [(key: String, value: String)]
    private var chunks: [ColumnChunkWriter]
    private var (openRowCount, totalRowCount) = (0, 0)
    private var fileSize = 0
    /// The encoded `RowGroup` struct of each completed row group, and the total size of these structs.
    private var rowGroups: [ThriftValue] = []
    private var rowGroupsSize = 0
    private var wideDecimalColumns: Set<Int> = []

    /// The statistics of each column over the emitted row groups, which is the whole file after `finish`.
    package private(set) var statistics: [ParquetColumnStatistics]
    /// The position in the file of each emitted row group.
    package private(set) var rowGroupOffsets: [Int] = []

    /// The memory in bytes that the open row group uses, and that `endRowGroup` frees.
    package private(set) var rowGroupMemorySize = 0

    /// The approximate memory use of the writer in bytes.
    package var memorySize: Int {
        rowGroupMemorySize + rowGroupsSize + chunks.count * MemoryLayout<ColumnChunkWriter>.stride
    }

    /// - Parameters:
    ///   - rowGroupBytes: The memory use in bytes at which a row group ends.
    ///   - metadata: The key-value pairs of the footer.
    package init(
        schema: ParquetSchema, codec: ParquetCodec, rowGroupBytes: Int,
        metadata: [(key: String, value: String)] = []
    ) {
        self.schema = schema
        self.codec = codec
        self.rowGroupBytes = rowGroupBytes
        self.metadata = metadata
        statistics = schema.columns.map(ParquetColumnStatistics.init)
        chunks = schema.columns.map { ColumnChunkWriter($0, codec: codec) }
    }

    /// Adds a row that was created with the writer's schema, and emits the row group if the group is full.
    package mutating func append(_ row: ParquetRow, to output: inout [UInt8]) throws(ParquetError) {
        var valueStart = 0
        for entry in row.entries {
            let valueEnd = Int(entry.valueEnd)
            try chunks[Int(entry.column)].append(entry, value: row.values[valueStart..<valueEnd])
            valueStart = valueEnd
        }
        openRowCount += 1
        rowGroupMemorySize = chunks.indices.reduce(0) { $0 + chunks[$1].memorySize }
        if rowGroupMemorySize >= rowGroupBytes { try endRowGroup(to: &output) }
    }

    /// Emits the open row group, unless it is empty. The caller may end a row group early to free memory.
    package mutating func endRowGroup(to output: inout [UInt8]) throws(ParquetError) {
        if fileSize == 0 {
            output += Self.magic
            fileSize = Self.magic.count
        }
        guard openRowCount > 0 else { return }
        let start = fileSize
        rowGroupOffsets.append(start)
        var (columns, uncompressedSize): ([ThriftValue], Int) = ([], 0)
        for index in chunks.indices {
            let countBefore = output.count
            let chunk = try chunks[index].finish(at: fileSize, into: &output)
            fileSize += output.count - countBefore
            statistics[index].add(chunks[index], size: output.count - countBefore)
            columns.append(chunk.metadata)
            uncompressedSize += chunk.uncompressedSize
            if chunks[index].hasWideDecimal { wideDecimalColumns.insert(index) }
            chunks[index] = ColumnChunkWriter(schema.columns[index], codec: codec)
        }
        let rowGroup = ThriftValue.fields([
            1: .list(columns), 2: .i64(uncompressedSize), 3: .i64(openRowCount), 5: .i64(start),
            6: .i64(fileSize - start),
        ]).encoded
        rowGroups.append(.encodedStruct(rowGroup))
        rowGroupsSize += rowGroup.count
        totalRowCount += openRowCount
        (openRowCount, rowGroupMemorySize) = (0, 0)
    }

    /// Emits the open row group and the footer. The writer must not be used afterwards.
    package mutating func finish(to output: inout [UInt8]) throws(ParquetError) {
        try endRowGroup(to: &output)
        var elements: [ThriftValue] = []
        schema.root.appendSchemaElements(to: &elements, wideDecimalColumns: wideDecimalColumns)
        // Readers use the bounds in the statistics only if the footer declares this sort order.
        let typeDefinedOrder = ThriftValue.fields([1: .emptyStruct])
        let footer = ThriftValue.fields([
            1: .i32(1),
            2: .list(elements),
            3: .i64(totalRowCount),
            4: .list(rowGroups),
            5: .list(metadata.map { .fields([1: .string($0.key), 2: .string($0.value)]) }),
            6: .string(Self.writerName),
            7: .list(Array(repeating: typeDefinedOrder, count: chunks.count)),
        ]).encoded
        guard footer.count <= Int32.max else {
            throw ParquetError("The footer of \(rowGroups.count) row groups exceeds 2 GiB.")
        }
        output += footer
        output.appendLittleEndian(UInt64(footer.count), count: 4)
        output += Self.magic
    }
}
