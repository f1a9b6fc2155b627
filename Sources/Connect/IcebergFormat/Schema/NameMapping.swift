internal import Parquet
internal import TextFormats

/// The names by which records, and data files without field IDs, refer to the fields of a table.
package struct NameMapping: Sendable {
    /// The table property that stores the mapping.
    package static let property = "schema.name-mapping.default"

    package private(set) var namesByFieldID: [Int: [String]] = [:]
    /// The mappings of the top-level fields, or nil if the table has no mapping.
    private(set) var fields: [ParquetNameMapping]?

    /// - Parameter text: The value of the property, or nil if the table does not have the property.
    package init(parsing text: String?) throws(IcebergError) {
        guard let text else { return }
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch {
            throw IcebergError("The table property \(Self.property) is \(error).")
        }
        guard let entries = json.array else {
            throw IcebergError("The table property \(Self.property) is not an array.")
        }
        do { fields = try add(entries) } catch {
            throw IcebergError("The table property \(Self.property) is invalid. \(error)")
        }
    }

    private mutating func add(_ entries: [JSONValue]) throws(IcebergError) -> [ParquetNameMapping] {
        var mappings: [ParquetNameMapping] = []
        for entry in entries {
            let names = try entry.required("names", \.array).compactMap(\.string)
            let id = try entry.optional("field-id", \.asInt)
            if let id { namesByFieldID[id] = names }
            let children = try add(entry.optional("fields", \.array) ?? [])
            mappings.append(
                ParquetNameMapping(names: names, id: id.map { Int32($0) }, children: children))
        }
        return mappings
    }
}
