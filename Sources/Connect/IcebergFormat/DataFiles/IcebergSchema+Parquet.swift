package import Parquet

extension IcebergSchema {
    /// Returns the schema of the table's data files (specification, appendix A).
    package func parquetSchema() throws(IcebergError) -> ParquetSchema {
        let fields = try fields.map(ParquetField.init(iceberg:))
        do { return try ParquetSchema(name: "table", fields: fields) } catch {
            throw IcebergError(error.description)
        }
    }

    /// The schema followed by the two row lineage columns, which a compaction in format version 3 must preserve.
    package var withRowLineage: IcebergSchema {
        var schema = self
        schema.fields += [.rowID, .lastUpdatedSequenceNumber]
        return schema
    }
}

/// The columns with reserved field IDs that occur in files.
extension IcebergField {
    static let rowID = Self(id: 2_147_483_540, name: "_row_id", type: .long)
    static let lastUpdatedSequenceNumber = Self(
        id: 2_147_483_539, name: "_last_updated_sequence_number", type: .long)
    package static let deletedFilePath = Self(
        id: 2_147_483_546, name: "file_path", type: .string, isRequired: true)
    static let deletedPosition = Self(id: 2_147_483_545, name: "pos", type: .long, isRequired: true)
}

extension ParquetField {
    init(iceberg field: IcebergField) throws(IcebergError) {
        self.init(
            field.name, try Self.type(of: field), isOptional: !field.isRequired,
            id: Int32(clamping: field.id))
    }

    private static func type(of field: IcebergField) throws(IcebergError) -> ParquetType {
        switch field.type {
        case .boolean: .scalar(.boolean)
        case .int: .scalar(.int32)
        case .long: .scalar(.int64)
        case .float: .scalar(.float)
        case .double: .scalar(.double)
        case .decimal(let precision, let scale):
            .scalar(.decimal(.compact(precision: precision, scale: scale)))
        case .date: .scalar(.date)
        case .time: .scalar(.timeMicros)
        case .timestamp: .scalar(.timestampMicros(isAdjustedToUTC: false))
        case .timestamptz: .scalar(.timestampMicros(isAdjustedToUTC: true))
        case .string: .scalar(.string)
        case .uuid: .scalar(.uuid)
        case .binary: .scalar(.bytes)
        case .fixed(let length): .scalar(.fixed(size: length))
        case .struct(let fields): .group(try fields.map(ParquetField.init(iceberg:)))
        case .list(let element):
            .list(
                of: try type(of: element), hasOptionalElements: !element.isRequired,
                elementID: Int32(clamping: element.id))
        case .map(let key, let value):
            .map(
                keys: try type(of: key), values: try type(of: value),
                hasOptionalValues: !value.isRequired,
                keyID: Int32(clamping: key.id), valueID: Int32(clamping: value.id))
        case .unsupported(let name):
            throw IcebergError(
                "The column \(field.name) has the type \(name), which is not supported.",
                kind: .unsupported)
        }
    }
}
