package import TextFormats

/// A position in a source system, as a flat map of primitive values, such as `["position": .int64(120)]`.
///
/// Offsets are stored as JSON, so every integer is read back as `.int64`. Use `Value.integer` to read an integer entry.
public struct SourceOffset: Hashable, Sendable, ExpressibleByDictionaryLiteral,
    CustomStringConvertible
{
    /// The entries in the order in which they are stored. The keys are strings.
    public var entries: [MapEntry]

    /// Creates an offset from its fields.
    public init(_ entries: [MapEntry]) { self.entries = entries }

    /// Creates an offset from a literal such as `["position": .int64(7)]`.
    public init(dictionaryLiteral elements: (String, Value)...) {
        entries = elements.map { MapEntry($0.0, $0.1) }
    }

    /// The value of the field with this name, or nil if there is no such field.
    public subscript(name: String) -> Value? {
        get { entries[name] }
        set { entries[name] = newValue }
    }

    public var description: String {
        do { return try json().text() } catch { return error.message }
    }

    /// Decodes a JSON object. Returns nil for any other value and for an object with nested values.
    package init?(json: JSONValue) {
        guard let members = json.members else { return nil }
        entries = []
        for member in members {
            let value: Value? =
                switch member.value {
                case .null: Value.null
                case .bool(let flag): .boolean(flag)
                case .string(let text): .string(text)
                case .number(let number):
                    Int64(number.text).map(Value.int64) ?? number.double.map(Value.float64)
                case .array, .object: nil
                }
            guard let value else { return nil }
            entries.append(MapEntry(member.name, value))
        }
    }

    /// Encodes the offset as a JSON object. Throws if an entry is not a null, a boolean, a number or a string.
    package func json() throws(ConnectError) -> JSONValue {
        var members: [JSONValue.Member] = []
        for entry in entries {
            guard let name = entry.key.string, let value = Self.json(of: entry.value) else {
                throw ConnectError(
                    .fatal,
                    "A source partition or offset contains a value of the type \(entry.value.typeName).",
                    remedy: "Change the connector to use only strings, finite numbers and booleans."
                )
            }
            members.append(JSONValue.Member(name: name, value: value))
        }
        return .object(members)
    }

    private static func json(of value: Value) -> JSONValue? {
        switch value {
        case .null: .null
        case .boolean(let flag): .bool(flag)
        case .string(let text): .string(text)
        case .int8, .int16, .int32, .int64: value.integer.map { .integer($0) }
        case .float32(let number): JSONNumber(text: number.javaText).map(JSONValue.number)
        case .float64(let number): JSONNumber(text: number.javaText).map(JSONValue.number)
        case .bytes, .array, .map, .struct, .decimal, .date, .time, .timestamp: nil
        }
    }
}

/// The identity of an ordered stream in a source system, such as `["filename": .string("a.log")]`.
///
/// Equality ignores the order of the entries and the width of integers. Create a partition once and use the same
/// instance for all records, because comparing an instance with itself and hashing take constant time.
public final class SourcePartition: Hashable, Sendable, ExpressibleByDictionaryLiteral,
    CustomStringConvertible
{
    /// The entries, sorted by key.
    public let fields: SourceOffset
    private let precomputedHash: Int

    /// Creates a source partition from its fields. Neither the order of the fields nor the width of an integer affects
    /// equality.
    public init(_ fields: SourceOffset) {
        let entries = fields.entries.map {
            MapEntry(key: $0.key, value: $0.value.integer.map(Value.int64) ?? $0.value)
        }
        self.fields = SourceOffset(entries.sorted { $0.key.string ?? "" < $1.key.string ?? "" })
        precomputedHash = self.fields.hashValue
    }

    /// Creates a source partition from a literal such as `["table": .string("orders")]`.
    public convenience init(dictionaryLiteral elements: (String, Value)...) {
        self.init(SourceOffset(elements.map { MapEntry($0.0, $0.1) }))
    }

    /// The value of the field with this name, or nil if there is no such field.
    public subscript(name: String) -> Value? { fields[name] }

    public var description: String { fields.description }

    public static func == (a: SourcePartition, b: SourcePartition) -> Bool {
        a === b || a.fields == b.fields
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(precomputedHash) }
}
