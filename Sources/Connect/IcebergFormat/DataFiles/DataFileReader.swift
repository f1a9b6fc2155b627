package import Parquet
internal import TextFormats

/// The columns to read from the data files of a table, with the rules for files that were written with other schemas.
package struct DataFileProjection: Sendable {
    let fields: [ParquetField]
    private(set) var defaults: [Int32: ParquetValue] = [:]
    private(set) var nameMapping: [ParquetNameMapping]?

    /// Projects all columns of `schema`.
    package init(schema: IcebergSchema, properties: [String: String]) throws(IcebergError) {
        fields = try schema.fields.map(ParquetField.init(iceberg:))
        for field in schema.allFields {
            guard let json = field.initialDefault else { continue }
            guard let value = DefaultValue.decode(json, as: field.type) else {
                throw IcebergError("The initial default of the column \(field.name) is invalid.")
            }
            defaults[Int32(clamping: field.id)] = value
        }
        nameMapping = try NameMapping(parsing: properties[NameMapping.property]).fields
    }

    /// Projects the key columns for `DataFileReader.scanKeys`. A key has its values in the order of `keyFieldIDs`.
    package init(keyFieldIDs: [Int], schema: IcebergSchema, properties: [String: String])
        throws(IcebergError)
    {
        var keys: [IcebergField] = []
        for id in keyFieldIDs {
            guard let key = Self.pruned(schema.fields, to: id) else {
                throw IcebergError(
                    "The key field \(id) is not a primitive field outside of lists and maps.")
            }
            keys.append(key)
        }
        try self.init(schema: IcebergSchema(fields: keys), properties: properties)
    }

    /// Returns the column that contains a field, with only that field and its ancestors.
    private static func pruned(_ fields: [IcebergField], to id: Int) -> IcebergField? {
        for var field in fields {
            if field.id == id { return field.type.isPrimitive ? field : nil }
            guard case .struct(let children) = field.type, let child = pruned(children, to: id)
            else { continue }
            field.type = .struct([child])
            return field
        }
        return nil
    }
}

/// A reader of the rows of a data file, including deleted rows. It throws `IcebergError`, or an error of the source.
package struct DataFileReader {
    private let path: String
    private var rows: ParquetRowReader
    /// The values that null row lineage columns inherit, or nil if the projection or the file has no row lineage.
    private var lineage: (firstRowID: Int64, sequenceNumber: Int64)?

    /// - Parameters:
    ///   - identityValues: The file's values of identity partition fields by source field ID. A file that was imported
    ///     from a Hive table lacks these columns.
    ///   - dataSequenceNumber: The file's sequence number, which a projection `withRowLineage` requires.
    package init(
        _ file: DataFile, projection: DataFileProjection, identityValues: [Int: ParquetValue] = [:],
        dataSequenceNumber: Int64? = nil, source: @escaping ParquetFile.Source
    ) throws {
        path = file.path
        guard file.format == .parquet, file.keyMetadata == nil else {
            throw IcebergError(
                "The file \(file.path) is not an unencrypted Parquet file.", kind: .unsupported)
        }
        var defaults = projection.defaults
        for (id, value) in identityValues { defaults[Int32(clamping: id)] = value }
        do {
            let parquet = try ParquetFile(
                size: Int(file.fileSizeInBytes), nameMapping: projection.nameMapping, source: source
            )
            guard parquet.hasFieldIDs || projection.nameMapping != nil else {
                throw ParquetError(
                    "The file has no field IDs. Set the table property schema.name-mapping.default."
                )
            }
            guard parquet.rowCount == file.recordCount else {
                throw ParquetError(
                    "The file has \(parquet.rowCount) rows, but its manifest declares \(file.recordCount)."
                )
            }
            rows = try ParquetRowReader(parquet, fields: projection.fields, defaults: defaults)
        } catch let error as ParquetError {
            throw IcebergError(error, reading: file.path)
        }
        guard projection.fields.last?.id == Int32(IcebergField.lastUpdatedSequenceNumber.id),
            projection.fields.count >= 2, let firstRowID = file.firstRowID
        else { return }
        guard let dataSequenceNumber, (0...Int64.max - file.recordCount).contains(firstRowID) else {
            throw IcebergError(
                "The file \(path) has no sequence number or an invalid first row ID.")
        }
        lineage = (firstRowID, dataSequenceNumber)
    }

    /// Returns the next row in the projection's schema, or nil at the end of the file.
    package mutating func next() throws -> (position: Int, row: [ParquetValue])? {
        do {
            let position = rows.position
            guard var row = try rows.next() else { return nil }
            if let lineage {
                if row[row.count - 2] == .null {
                    row[row.count - 2] = .int64(lineage.firstRowID + Int64(position))
                }
                if row[row.count - 1] == .null {
                    row[row.count - 1] = .int64(lineage.sequenceNumber)
                }
            }
            return (position, row)
        } catch let error as ParquetError {
            throw IcebergError(error, reading: path)
        }
    }

    /// Calls `body` with the position and the key of each remaining row, without allocating for each row.
    package mutating func scanKeys(_ body: (_ position: Int, ParquetKey) throws -> Void)
        throws
    {
        do { try rows.scanKeys(body) } catch let error as ParquetError {
            throw IcebergError(error, reading: path)
        }
    }
}

extension IcebergError {
    fileprivate init(_ error: ParquetError, reading path: String) {
        self.init("The file \(path) cannot be read. \(error)")
    }
}
