package import Parquet

/// The writer of position delete files (format version 2), and the reader of these files and of deletion vectors.
package enum PositionDeletes {
    private static let schema = IcebergSchema(fields: [.deletedFilePath, .deletedPosition])

    /// Returns a position delete file for one data file, in that file's spec and partition.
    package static func write(
        _ positions: RowPositions, of dataFile: DataFile, path: String, properties: [String: String]
    ) throws(IcebergError) -> (bytes: [UInt8], file: DataFile) {
        let codec = properties.filter { $0.key == "write.parquet.compression-codec" }
        var writer = DataFileWriter(
            path: path, layout: try DataFileLayout(schema: schema, properties: codec),
            specID: dataFile.specID, partition: dataFile.partition)
        var bytes: [UInt8] = []
        for position in positions {
            try writer.append([.string(dataFile.path), .int64(Int64(position))], to: &bytes)
        }
        var file = try writer.finish(to: &bytes)
        file.content = .positionDeletes
        file.referencedDataFile = dataFile.path
        // Older readers recognize the deletes of a single data file by equal bounds.
        file.metrics[IcebergField.deletedFilePath.id]?.lowerBound = Array(dataFile.path.utf8)
        file.metrics[IcebergField.deletedFilePath.id]?.upperBound = Array(dataFile.path.utf8)
        return (bytes, file)
    }

    /// Returns the positions that a position delete file or a deletion vector deletes from one data file.
    ///
    /// Throws `IcebergError`, or an error of the source, which supplies the bytes of `file`.
    package static func read(
        _ file: DataFile, forDataFile path: String, source: @escaping ParquetFile.Source
    ) throws -> RowPositions {
        var positions = RowPositions()
        guard file.content == .positionDeletes else {
            throw IcebergError("The file \(file.path) has no position deletes.")
        }
        if file.isDeletionVector {
            guard let referenced = file.referencedDataFile else {
                throw IcebergError("A deletion vector in \(file.path) names no data file.")
            }
            guard referenced.utf8.elementsEqual(path.utf8) else { return positions }
            return try DeletionVector.decode(source(DeletionVector.blobRange(of: file)), of: file)
        }
        // Decoding the path of each row is most of the work, and is needless if all rows have the same path.
        let allRowsApply = file.referencedDataFile?.utf8.elementsEqual(path.utf8) ?? false
        let projection = try DataFileProjection(
            schema: allRowsApply ? IcebergSchema(fields: [.deletedPosition]) : schema,
            properties: [:])
        var reader = try DataFileReader(file, projection: projection, source: source)
        while let row = try reader.next()?.row {
            if !allRowsApply {
                guard case .string(let named) = row[0], named.utf8.elementsEqual(path.utf8)
                else { continue }
            }
            if case .int64(let position) = row.last { try positions.insert(Int(position)) }
        }
        return positions
    }
}
