internal import Bytes
internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Parquet

/// A new data file for the rows of one partition. It holds at most one row group in memory.
///
/// After an error, the caller must not use the output again. Releasing an unfinished output discards the file.
struct DataFileOutput {
    private let interruption: Interruption
    private let output: any OutputFile
    private var writer: DataFileWriter
    private var buffer: [UInt8] = []

    init(
        in files: TableFiles, layout: DataFileLayout, partitioner: Partitioner,
        partition: PartitionTuple
    ) throws(ConnectError) {
        let path = files.newLocation(.data(partitionPath: partitioner.path(of: partition)))
        interruption = files.environment.interruption
        try interruption.check()
        output = try files.table.io.create(path)
        writer = DataFileWriter(
            path: path, layout: layout, specID: partitioner.spec.id, partition: partition)
    }

    /// Adds a row that was created with the layout's `parquetSchema`.
    mutating func append(_ row: ParquetRow) throws(ConnectError) {
        try ConnectError.catching { try writer.append(row, to: &buffer) }
        try flush()
    }

    /// Adds a row of values in the order of the layout's schema.
    mutating func append(_ values: [ParquetValue]) throws(ConnectError) {
        try ConnectError.catching { try writer.append(values, to: &buffer) }
        try flush()
    }

    /// Completes the file, which is durable when this method returns.
    mutating func finish() throws(ConnectError) -> DataFile {
        let file = try ConnectError.catching { try writer.finish(to: &buffer) }
        try flush()
        try output.finish()
        return file
    }

    private mutating func flush() throws(ConnectError) {
        guard !buffer.isEmpty else { return }
        try interruption.check()
        let bytes = SharedBytes(buffer)
        buffer = []
        try output.append(bytes)
    }
}
