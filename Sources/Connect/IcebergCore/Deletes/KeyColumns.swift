package import IcebergFormat
package import Parquet

/// The columns that identify a row for upserts, in one schema.
///
/// The canonical encoding of a key is a `ParquetKey` of its values in the types of that schema. A file that was written
/// before a column was widened is read in these types too. Keys of different schemas must not be compared.
package struct KeyColumns: Sendable {
    package let schema: IcebergSchema
    private let accessors: [FieldAccessor]

    package var fields: [IcebergField] { accessors.map(\.field) }

    package init(fieldIDs: [Int], schema: IcebergSchema) throws(IcebergError) {
        guard !fieldIDs.isEmpty else { throw IcebergError("A key needs at least one column.") }
        self.schema = schema
        accessors = try fieldIDs.map { id throws(IcebergError) in
            guard let accessor = schema.accessor(forField: id), accessor.field.type.isPrimitive
            else {
                throw IcebergError(
                    "The key field \(id) is not a primitive field outside of lists and maps.")
            }
            return accessor
        }
    }

    /// Returns the key of a row of the schema.
    package func key(ofRow row: [ParquetValue]) -> ParquetKey {
        key(values: accessors.map { $0.value(in: row) })
    }

    /// Returns the key that has one primitive value or null for each of `fields`.
    package func key(values: [ParquetValue]) -> ParquetKey {
        precondition(values.count == accessors.count, "A key needs one value for each column.")
        var values = values
        for index in values.indices {
            let promoted = values[index].promoted(to: accessors[index].field.type)
            // Most values need no promotion, and the comparison spares them a copy of the array.
            if promoted != values[index] { values[index] = promoted }
        }
        return ParquetKey(values)
    }
}
