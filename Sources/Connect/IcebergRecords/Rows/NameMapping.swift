internal import ConnectAPI
internal import TextFormats

/// The other names of a table's fields, from the table property `schema.name-mapping.default`.
struct NameMapping {
    private(set) var namesByFieldID: [Int: [String]] = [:]

    init(json: String?) throws(ConnectError) {
        guard let json else { return }
        let parsed: JSONValue
        do { parsed = try JSONValue(parsing: json) } catch { throw Self.malformed }
        try add(parsed)
    }

    private mutating func add(_ mappings: JSONValue) throws(ConnectError) {
        guard let mappings = mappings.array else { throw Self.malformed }
        for mapping in mappings {
            if let id = mapping["field-id"]?.number?.int64 {
                namesByFieldID[Int(id)] = mapping["names"]?.array?.compactMap(\.string)
            }
            if let children = mapping["fields"], children != .null { try add(children) }
        }
    }

    private static let malformed = ConnectError(
        .fatal,
        "The table property schema.name-mapping.default is not a JSON list of field mappings.",
        remedy: "Correct or remove the property.")
}
