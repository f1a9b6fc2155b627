/// A column of the file that a projection reads.
struct ProjectedColumn: Sendable {
    let index: Int
    let position: SchemaPosition
    /// The column's type, or nil if only its levels are read. The levels show where a struct without a projected
    /// field is null.
    let type: StoredType?
}

/// A requested field with its place in the file.
struct ProjectedField: Sendable {
    enum Kind: Sendable {
        /// A field that the file does not have.
        case constant(ParquetValue)
        case scalar(StoredType)
        case group
        /// A list or a map, with the position of its repeated field. The only child is the element or the entry.
        case list(repeated: SchemaPosition)
    }

    let kind: Kind
    let isOptional: Bool
    let position: SchemaPosition
    /// The indexes in `Projection.columns` of the columns at or below this field.
    let columns: Range<Int>
    var children: [ProjectedField] = []
}

/// The matching of requested fields with the fields of a file.
struct Projection {
    let matchesByID: Bool
    let defaults: [Int32: ParquetValue]
    var columns: [ProjectedColumn] = []

    mutating func project(_ type: ParquetType, isOptional: Bool, from stored: StoredField)
        throws(ParquetError) -> ProjectedField
    {
        let first = columns.count
        let kind: ProjectedField.Kind
        var children: [ProjectedField] = []
        switch type {
        case .scalar(let scalar):
            let type = try StoredType(stored, as: scalar)
            columns.append(
                ProjectedColumn(index: stored.firstColumn, position: stored.position, type: type))
            kind = .scalar(type)
        case .group(let fields):
            guard !stored.children.isEmpty else { throw .mismatch(stored) }
            kind = .group
            for field in fields { children.append(try project(field, within: stored)) }
            if columns.count == first {
                var leaf = stored
                while let child = leaf.children.first { leaf = child }
                columns.append(
                    ProjectedColumn(index: leaf.firstColumn, position: leaf.position, type: nil))
            }
        case .list(let element, let isOptional, _):
            guard let repeated = stored.repeatedChild else { throw .mismatch(stored) }
            kind = .list(repeated: repeated.position)
            children = [
                try project(
                    element, isOptional: isOptional,
                    from: repeated.isListElement ? repeated : repeated.children[0])
            ]
        case .map(let keys, let values, let isOptional, _, _):
            guard let repeated = stored.repeatedChild, repeated.children.count == 2 else {
                throw .mismatch(stored)
            }
            kind = .list(repeated: repeated.position)
            let entry = [
                try project(keys, isOptional: false, from: repeated.children[0]),
                try project(values, isOptional: isOptional, from: repeated.children[1]),
            ]
            children = [
                ProjectedField(
                    kind: .group, isOptional: false, position: repeated.position,
                    columns: first..<columns.count, children: entry)
            ]
        }
        return ProjectedField(
            kind: kind, isOptional: isOptional, position: stored.position,
            columns: first..<columns.count, children: children)
    }

    private mutating func project(_ field: ParquetField, within parent: StoredField)
        throws(ParquetError) -> ProjectedField
    {
        let byID = matchesByID && field.id != nil
        if let stored = parent.children.first(where: {
            byID ? $0.id == field.id : $0.hasName(field.name)
        }) {
            guard !stored.isRepeated else { throw .mismatch(stored) }
            return try project(field.type, isOptional: field.isOptional, from: stored)
        }
        let value = field.id.flatMap { defaults[$0] } ?? .null
        guard field.isOptional || value != .null else {
            throw ParquetError("The Parquet file lacks the required field \(field.name).")
        }
        return ProjectedField(
            kind: .constant(value), isOptional: true, position: parent.position, columns: 0..<0)
    }
}
