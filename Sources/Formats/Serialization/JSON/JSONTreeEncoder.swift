internal import TextFormats

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A JSON value under construction. It is a class because containers fill it after their parent has stored it.
final class JSONNode {
    var scalar: JSONValue?
    var elements: [JSONNode]?
    var members: [String: JSONNode] = [:]
    /// True if the node represents a dictionary, to whose keys the key strategy does not apply.
    var isDictionary = false

    /// The finished value, with members sorted by their UTF-8 bytes. A node that received nothing is an empty object.
    var json: JSONValue {
        if let scalar { return scalar }
        if let elements { return .array(elements.map(\.json)) }
        let sorted = members.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
        return .object(sorted.map { JSONValue.Member(name: $0.key, value: $0.value.json) })
    }

    /// Sorts the array in groups of `width` elements, by the JSON text of each group's first element.
    func sortElements(width: Int) {
        guard let elements, elements.count.isMultiple(of: width) else { return }
        self.elements = stride(from: 0, to: elements.count, by: width)
            .map { (text: elements[$0].json.text(), run: elements[$0..<$0 + width]) }
            .sorted { $0.text.utf8.lexicographicallyPrecedes($1.text.utf8) }
            .flatMap(\.run)
    }

    /// Converts an array of alternating keys and values to an object, if the keys are scalars with distinct texts.
    func convertEntriesToMembers() {
        guard let elements, elements.count.isMultiple(of: 2) else { return }
        var converted: [String: JSONNode] = [:]
        for index in stride(from: 0, to: elements.count, by: 2) {
            guard let key = elements[index].scalar, key != .null,
                converted.updateValue(elements[index + 1], forKey: key.string ?? key.text()) == nil
            else { return }
        }
        (self.elements, members) = (nil, converted)
    }
}

/// An `Encoder` that builds a `JSONNode`.
struct JSONTreeEncoder: TreeEncoder {
    let node: JSONNode
    let options: SharedJSONOptions
    let codingPath: [any CodingKey]
    var elementCount: Int { node.elements?.count ?? 0 }

    func beginArray() { node.elements = node.elements ?? [] }

    func appendElement(codingPath: [any CodingKey]) -> JSONTreeEncoder {
        let child = JSONNode()
        node.elements?.append(child)
        return JSONTreeEncoder(node: child, options: options, codingPath: codingPath)
    }

    func member(_ key: some CodingKey) -> JSONTreeEncoder {
        let name =
            node.isDictionary
            ? key.stringValue : options.value.keys.memberName(forKey: key.stringValue)
        let child = node.members[name] ?? JSONNode()
        node.members[name] = child
        return JSONTreeEncoder(node: child, options: options, codingPath: codingPath + [key])
    }

    func encodeNull() { node.scalar = .null }

    func encodeValue<Value: Encodable>(_ value: Value) throws {
        // The encoder uses the parser's depth limit, so that every serialized value can be deserialized.
        guard codingPath.count < JSONValue.ParseOptions().depthMax else {
            throw SerializationError("The value is nested too deeply for JSON, or has a cycle.")
        }
        if Value.self == String.self, let text = value as? String {
            node.scalar = .string(text)
        } else if Value.self == Bool.self, let flag = value as? Bool {
            node.scalar = .bool(flag)
        } else if Value.self == Double.self || Value.self == Float.self
            || Value.self == Decimal.self
        {
            try encodeNumber("\(value)")
        } else if Value.self == Date.self, let date = value as? Date {
            try encodeDate(date)
        } else if Value.self == Data.self, let data = value as? Data {
            try encodeData(data)
        } else if Value.self == URL.self, let url = value as? URL {
            node.scalar = .string(url.absoluteString)
        } else if Value.self is any FixedWidthInteger.Type,
            let integer = value as? any FixedWidthInteger
        {
            node.scalar = .number(JSONNumber(integer))
        } else if Value.self is any AnyDictionaryType.Type {
            node.isDictionary = true
            try value.encode(to: self)
            if options.value.dictionaries == .object { node.convertEntriesToMembers() }
            node.sortElements(width: 2)
        } else {
            try value.encode(to: self)
            if Value.self is any AnySetType.Type { node.sortElements(width: 1) }
        }
    }

    /// Encodes the description of a floating-point number or a decimal. Like `JSONEncoder`, it omits the suffix `.0`.
    private func encodeNumber(_ text: String) throws {
        if let number = JSONNumber(text: text.hasSuffix(".0") ? String(text.dropLast(2)) : text) {
            node.scalar = .number(number)
            return
        }
        guard
            case .convertToString(let positive, let negative, let nan) = options.value
                .nonConformingFloats
        else {
            throw SerializationError(
                "JSON cannot represent the number \(text). Set JSONOptions.nonConformingFloats to write it as a string."
            )
        }
        node.scalar = .string(text == "inf" ? positive : text == "-inf" ? negative : nan)
    }

    private func encodeDate(_ date: Date) throws {
        func inRange<Converted>(_ converted: Converted?) throws -> Converted {
            guard let converted else {
                throw SerializationError(
                    "The date \(date.timeIntervalSince1970) s after 1970 is outside the range of JSONOptions.dates."
                )
            }
            return converted
        }
        switch options.value.dates {
        case .iso8601: try encodeValue(inRange(date.rfc3339))
        case .millisecondsSince1970: try encodeValue(inRange(date.unixTime(unitsPerSecond: 1_000)))
        case .secondsSince1970: try encodeValue(date.timeIntervalSince1970)
        case .deferredToDate: try date.encode(to: self)
        case .custom(let encode, _): try encode(date, self)
        }
    }

    private func encodeData(_ data: Data) throws {
        switch options.value.data {
        case .base64: node.scalar = .string(data.base64EncodedString())
        case .deferredToData: try data.encode(to: self)
        case .custom(let encode, _): try encode(data, self)
        }
    }
}
