package import TextFormats

extension IcebergSchema {
    /// Parses a schema. Throws if two fields have the same ID.
    package init(json: JSONValue) throws(IcebergError) {
        self.init(
            id: try json.optional("schema-id", \.asInt) ?? 0,
            fields: try json.required("fields", \.array).map(IcebergField.init(json:)),
            identifierFieldIDs: try json.optional("identifier-field-ids", \.asInts) ?? [])
        var seen: Set<Int> = []
        for field in allFields where !seen.insert(field.id).inserted {
            throw IcebergError("The schema \(id) has two fields with the ID \(field.id).")
        }
    }

    package var json: JSONValue {
        JSONValue(fields: [
            "type": .string("struct"), "schema-id": .integer(id),
            "identifier-field-ids": identifierFieldIDs.isEmpty ? nil : identifierFieldIDs.jsonValue,
            "fields": .array(fields.map(\.json)),
        ])
    }
}

extension IcebergField {
    fileprivate init(json: JSONValue) throws(IcebergError) {
        self.init(
            id: try json.required("id", \.asInt), name: try json.required("name", \.string),
            type: try IcebergType(json: json.required("type", \.self)),
            isRequired: try json.required("required", \.bool),
            doc: try json.optional("doc", \.string))
        initialDefault = try json.optional("initial-default", \.self)
        writeDefault = try json.optional("write-default", \.self)
    }

    /// Parses the `element` of a list, or the `key` or the `value` of a map.
    fileprivate init(_ name: String, ofCollection json: JSONValue) throws(IcebergError) {
        self.init(
            id: try json.required("\(name)-id", \.asInt), name: name,
            type: try IcebergType(json: json.required(name, \.self)),
            isRequired: name == "key" ? true : try json.required("\(name)-required", \.bool))
    }

    fileprivate var json: JSONValue {
        JSONValue(fields: [
            "id": .integer(id), "name": .string(name), "required": .bool(isRequired),
            "type": type.json, "doc": doc?.jsonValue, "initial-default": initialDefault,
            "write-default": writeDefault,
        ])
    }
}

extension IcebergType {
    private static let unparameterized: [IcebergType] = [
        .boolean, .int, .long, .float, .double, .date, .time, .timestamp, .timestamptz, .string,
        .uuid, .binary,
    ]

    fileprivate init(json: JSONValue) throws(IcebergError) {
        if let name = json.string {
            self.init(primitiveName: name)
            return
        }
        switch try json.required("type", \.string) {
        case "struct":
            self = .struct(try json.required("fields", \.array).map(IcebergField.init(json:)))
        case "list": self = .list(element: try IcebergField("element", ofCollection: json))
        case "map":
            self = .map(
                key: try IcebergField("key", ofCollection: json),
                value: try IcebergField("value", ofCollection: json))
        case let other:
            throw IcebergError("The nested type '\(other)' is not supported.", kind: .unsupported)
        }
    }

    private init(primitiveName name: String) {
        let text = name.lowercased()
        if let type = Self.unparameterized.first(where: { $0.description == text }) {
            self = type
        } else if let numbers = text.integers(between: "decimal(", and: ")"), numbers.count == 2,
            (1...Self.decimalPrecisionMax).contains(numbers[0]),
            (0...Self.decimalPrecisionMax).contains(numbers[1])
        {
            self = .decimal(precision: numbers[0], scale: numbers[1])
        } else if let length = text.positiveInteger(between: "fixed[", and: "]") {
            self = .fixed(length: length)
        } else {
            self = .unsupported(name)
        }
    }

    fileprivate var json: JSONValue {
        if case .struct(let fields) = self {
            return ["type": "struct", "fields": fields.map(\.json)]
        }
        if case .list(let element) = self {
            return [
                "type": "list", "element-id": element.id, "element": element.type.json,
                "element-required": element.isRequired,
            ]
        }
        if case .map(let key, let value) = self {
            return [
                "type": "map", "key-id": key.id, "key": key.type.json, "value-id": value.id,
                "value": value.type.json, "value-required": value.isRequired,
            ]
        }
        return .string(description)
    }
}

extension String {
    /// Returns the comma-separated 32-bit integers of a name such as `decimal(9, 2)`.
    fileprivate func integers(between prefix: String, and suffix: String) -> [Int]? {
        guard hasPrefix(prefix), hasSuffix(suffix) else { return nil }
        let parts = dropFirst(prefix.count).dropLast(suffix.count)
            .split(separator: ",", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Int32($0.trimmed) }
        return numbers.count == parts.count ? numbers.map { Int($0) } : nil
    }

    /// Returns the parameter of a name such as `bucket[16]`.
    func positiveInteger(between prefix: String, and suffix: String) -> Int? {
        guard let numbers = integers(between: prefix, and: suffix), numbers.count == 1,
            numbers[0] > 0
        else { return nil }
        return numbers[0]
    }
}

extension Substring {
    /// The text without leading and trailing white space.
    var trimmed: String {
        var text = drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }
}
