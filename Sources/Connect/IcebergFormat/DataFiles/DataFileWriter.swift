package import Parquet

/// The schema, the compression and the metrics of the data files that are written for one schema of a table.
package struct DataFileLayout: Sendable {
    /// The schema with which the caller creates each `ParquetRow`.
    package let parquetSchema: ParquetSchema
    let codec: ParquetCodec
    private(set) var metricsModes: [Int: MetricsMode] = [:]

    /// - Parameter keyFieldIDs: The columns that get full bounds, unless a table property names the column.
    package init(schema: IcebergSchema, properties: [String: String], keyFieldIDs: [Int] = [])
        throws(IcebergError)
    {
        guard properties["encryption.key-id"] == nil else {
            throw IcebergError(
                "The table has the property encryption.key-id, but the sink cannot encrypt files.",
                kind: .unsupported)
        }
        parquetSchema = try schema.parquetSchema()
        let name = properties["write.parquet.compression-codec"]?.lowercased() ?? "zstd"
        let codecs: [String: ParquetCodec] = [
            "uncompressed": .uncompressed, "snappy": .snappy, "gzip": .gzip, "zstd": .zstd,
            "lz4": .lz4Raw, "lz4_raw": .lz4Raw,
        ]
        guard let codec = codecs[name] else {
            throw IcebergError(
                "The table property write.parquet.compression-codec is \(name), which is not supported. "
                    + "Use zstd, snappy, gzip, lz4_raw or uncompressed.", kind: .unsupported)
        }
        self.codec = codec
        let standard =
            try MetricsMode.parse(property: "write.metadata.metrics.default", of: properties)
            ?? .standard
        var pending = schema.fields.map { (field: $0, name: $0.name) }
        while let (field, name) = pending.popLast() {
            pending += field.type.children.map { ($0, "\(name).\($0.name)") }
            let mode = try MetricsMode.parse(
                property: "write.metadata.metrics.column.\(name)", of: properties)
            metricsModes[field.id] = mode ?? (keyFieldIDs.contains(field.id) ? .full : standard)
        }
    }
}

/// An incremental writer of one data file. The file is the concatenation of the bytes that it appends to `output`.
package struct DataFileWriter {
    /// The memory at which a row group ends.
    private static let rowGroupBytes = 16 << 20

    private let layout: DataFileLayout
    private var writer: ParquetWriter
    private var file: DataFile

    package init(
        path: String, layout: DataFileLayout, specID: Int = 0,
        partition: PartitionTuple = PartitionTuple()
    ) {
        self.layout = layout
        writer = ParquetWriter(
            schema: layout.parquetSchema, codec: layout.codec, rowGroupBytes: Self.rowGroupBytes)
        file = DataFile(path: path, recordCount: 0, fileSizeInBytes: 0)
        (file.specID, file.partition) = (specID, partition)
    }

    /// Adds a row that was created with the layout's `parquetSchema`.
    package mutating func append(_ row: ParquetRow, to output: inout [UInt8]) throws(IcebergError) {
        let start = output.count
        do { try writer.append(row, to: &output) } catch { throw IcebergError(error.description) }
        file.recordCount += 1
        file.fileSizeInBytes += Int64(output.count - start)
    }

    /// Adds a row of values in the order of the schema.
    package mutating func append(_ values: [ParquetValue], to output: inout [UInt8])
        throws(IcebergError)
    {
        let row: ParquetRow
        do { row = try ParquetRow(values, schema: layout.parquetSchema) } catch {
            throw IcebergError(error.description)
        }
        try append(row, to: &output)
    }

    /// Emits the rest of the file, and returns its description. The writer must not be used afterwards.
    package mutating func finish(to output: inout [UInt8]) throws(IcebergError) -> DataFile {
        let start = output.count
        do { try writer.finish(to: &output) } catch { throw IcebergError(error.description) }
        file.fileSizeInBytes += Int64(output.count - start)
        file.splitOffsets = writer.rowGroupOffsets.map { Int64($0) }
        for column in writer.statistics {
            guard let id = column.fieldID else { continue }
            file.metrics[Int(id)] = layout.metricsModes[Int(id)]?.metrics(of: column)
        }
        return file
    }
}
