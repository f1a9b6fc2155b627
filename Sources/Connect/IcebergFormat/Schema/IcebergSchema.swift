package import Parquet

/// The columns of a table at one point of its history.
package struct IcebergSchema: Hashable, Sendable {
    package var id: Int
    package var fields: [IcebergField]
    /// The fields that identify a row. Iceberg does not enforce their uniqueness.
    package var identifierFieldIDs: [Int]

    package init(id: Int = 0, fields: [IcebergField], identifierFieldIDs: [Int] = []) {
        self.id = id
        self.fields = fields
        self.identifierFieldIDs = identifierFieldIDs
    }

    /// The fields at all levels. Each field precedes its children.
    package var allFields: [IcebergField] {
        func flattened(_ field: IcebergField) -> [IcebergField] {
            [field] + field.type.children.flatMap(flattened)
        }
        return fields.flatMap(flattened)
    }

    package var highestFieldID: Int { allFields.map(\.id).max() ?? 0 }

    /// Returns the field with this ID, at any level.
    package func field(id: Int) -> IcebergField? { Self.lineage(of: id, in: fields)?.last }

    /// Returns the field with a dotted name, such as `address.city`. A field's own name may also contain dots.
    package func field(named name: String) -> IcebergField? {
        Self.field(named: Array(name.utf8)[...], in: fields)
    }

    /// Returns the dotted name of a field.
    package func name(ofField id: Int) -> String? {
        Self.lineage(of: id, in: fields)?.map(\.name).joined(separator: ".")
    }

    /// Returns the accessor of a field, or nil if the field does not exist or is inside a list or a map.
    package func accessor(forField id: Int) -> FieldAccessor? {
        guard let lineage = Self.lineage(of: id, in: fields), let field = lineage.last else {
            return nil
        }
        var (parent, positions) = (IcebergType.struct(fields), [Int]())
        for step in lineage {
            guard case .struct(let siblings) = parent,
                let position = siblings.firstIndex(where: { $0.id == step.id })
            else { return nil }
            positions.append(position)
            parent = step.type
        }
        return FieldAccessor(field: field, positions: positions)
    }

    /// Returns the ancestors of a field from the top level down, followed by the field.
    private static func lineage(of id: Int, in fields: [IcebergField]) -> [IcebergField]? {
        for field in fields {
            if field.id == id { return [field] }
            if let rest = lineage(of: id, in: field.type.children) { return [field] + rest }
        }
        return nil
    }

    private static func field(named name: ArraySlice<UInt8>, in fields: [IcebergField])
        -> IcebergField?
    {
        if let exact = fields.first(where: { name.elementsEqual($0.name.utf8) }) { return exact }
        for parent in fields where name.starts(with: parent.name.utf8) {
            let rest = name.dropFirst(parent.name.utf8.count)
            guard rest.first == UInt8(ascii: ".") else { continue }
            if let found = field(named: rest.dropFirst(), in: parent.type.children) { return found }
        }
        return nil
    }
}

/// The location of a field in the rows of one schema.
package struct FieldAccessor: Hashable, Sendable {
    package let field: IcebergField
    /// The position of the column in the row, followed by the position in each nested struct.
    package let positions: [Int]

    /// Returns the field's value, which is null if an enclosing struct is null.
    package func value(in row: [ParquetValue]) -> ParquetValue {
        var value = ParquetValue.group(row)
        for position in positions {
            guard case .group(let values) = value, position < values.count else { return .null }
            value = values[position]
        }
        return value
    }
}
