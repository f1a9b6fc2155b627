/// A JSON value (RFC 8259) that preserves the order of object members and the exact text of numbers.
///
/// Equality is structural: objects with a different member order are different, and so are `1` and `1.0`.
public enum JSONValue: Hashable, Sendable {
    case null
    case bool(Bool)
    case number(JSONNumber)
    case string(String)
    case array([JSONValue])
    /// The members in document order, including any with duplicate names.
    case object([Member])

    /// A name and its value in a JSON object.
    public struct Member: Hashable, Sendable {
        public var name: String
        public var value: JSONValue

        public init(name: String, value: JSONValue) {
            self.name = name
            self.value = value
        }
    }

    /// The value of the last member with this name, or nil if there is none or this value is not an object.
    ///
    /// Names are compared without Unicode normalization. The lookup takes time linear in the number of members.
    public subscript(name: String) -> JSONValue? {
        members?.last { $0.name.utf8.elementsEqual(name.utf8) }?.value
    }

    /// The members of an object, or nil for any other value.
    public var members: [Member]? {
        guard case .object(let members) = self else { return nil }
        return members
    }

    /// The elements of an array, or nil for any other value.
    public var array: [JSONValue]? {
        guard case .array(let elements) = self else { return nil }
        return elements
    }

    /// The contents of a string, or nil for any other value.
    public var string: String? {
        guard case .string(let text) = self else { return nil }
        return text
    }

    /// The value of `true` or `false`, or nil for any other value.
    public var bool: Bool? {
        guard case .bool(let value) = self else { return nil }
        return value
    }

    /// The number, or nil for any other value. Use its accessors to convert it, as in `value.number?.int64`.
    public var number: JSONNumber? {
        guard case .number(let number) = self else { return nil }
        return number
    }

    /// Returns the value as JSON text without a trailing newline.
    public func text(
        layout: JSONWriter.Layout = .compact, escaping: JSONWriter.Escaping = .standard
    ) -> String {
        var writer = JSONWriter(layout: layout, escaping: escaping)
        writer.value(self)
        return writer.text
    }
}
