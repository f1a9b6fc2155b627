internal import TextFormats

extension JSONValue {
    static func nonEmpty(_ elements: [JSONValue]) -> JSONValue? {
        elements.isEmpty ? nil : .array(elements)
    }

    /// Returns the member of a JSON object with this name, or nil if the member is missing or null.
    func field(_ name: String) -> JSONValue? { self[name].flatMap { $0 == .null ? nil : $0 } }

    func adding(_ fields: KeyValuePairs<String, JSONValue?>) -> JSONValue {
        merging(JSONValue(fields: fields))
    }

    /// The integer value of a JSON number or of a numeric string. Confluent's registry accepts both forms.
    var int32: Int32? {
        number?.int64.flatMap { Int32(exactly: $0) } ?? string.flatMap { Int32($0) }
    }

    /// The text of a string, a number or a Boolean.
    var scalarText: String? {
        switch self {
        case .string(let text): text
        case .number, .bool: text()
        case .null, .array, .object: nil
        }
    }
}
