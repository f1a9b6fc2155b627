public import Model

/// A value that can be a member of a JSON document, as in `let json: JSONValue = ["topic": name, "offset": offset]`.
public protocol JSONConvertible {
    /// The exact value. Kafka's placeholders for an unknown ID or offset become null.
    var jsonValue: JSONValue { get }
    /// The value for a script in a browser, where every number is a `Double`. An integer that a `Double` cannot
    /// represent becomes a string, a fraction has three decimal places, and placeholders remain numbers.
    var browserValue: JSONValue { get }
}

extension JSONConvertible {
    public var browserValue: JSONValue { jsonValue }
}

extension JSONValue: JSONConvertible, ExpressibleByDictionaryLiteral {
    public var jsonValue: JSONValue { self }

    /// Creates an object with these members in order. A nil value becomes null.
    public init(dictionaryLiteral members: (String, any JSONConvertible)...) {
        self = .object(members.map { Member(name: $0, value: $1.jsonValue) })
    }

    /// Creates an object with these members in order. A nil value omits the member.
    public init(fields: KeyValuePairs<String, JSONValue?>) {
        self = .object(
            fields.compactMap { name, value in value.map { Member(name: name, value: $0) } })
    }

    /// Creates an object whose member names are data.
    public init(entries: [(String, some JSONConvertible)]) {
        self = .object(entries.map { Member(name: $0, value: $1.jsonValue) })
    }

    public static func integer(_ value: some BinaryInteger) -> JSONValue {
        .number(JSONNumber(value))
    }

    /// Returns a string, or null if `text` is empty. Kafka's protocol uses the empty string for an unknown value.
    public static func nonEmpty(_ text: String) -> JSONValue {
        text.isEmpty ? .null : .string(text)
    }

    /// Returns a number, or null if `value` is negative. Kafka's protocol uses -1 for an unknown value.
    public static func nonNegative(_ value: some SignedInteger) -> JSONValue {
        value < 0 ? .null : .integer(value)
    }

    /// Returns an object with the members of this object followed by the members of `other`.
    public func merging(_ other: JSONValue) -> JSONValue {
        .object((members ?? []) + (other.members ?? []))
    }
}

extension String: JSONConvertible { public var jsonValue: JSONValue { .string(self) } }
extension Identifier: JSONConvertible { public var jsonValue: JSONValue { .string(text) } }
extension Bool: JSONConvertible { public var jsonValue: JSONValue { .bool(self) } }

extension Double: JSONConvertible {
    /// The number, or null for NaN and infinity, which JSON cannot represent.
    public var jsonValue: JSONValue { JSONNumber(self).map(JSONValue.number) ?? .null }
    public var browserValue: JSONValue { ((self * 1000).rounded() / 1000).jsonValue }
}

extension JSONConvertible where Self: BinaryInteger {
    public var jsonValue: JSONValue { .integer(self) }
    public var browserValue: JSONValue {
        UInt64(magnitude) < 1 << 53 ? jsonValue : .string(String(self))
    }
}

extension Int: JSONConvertible {}
extension Int16: JSONConvertible {}
extension Int32: JSONConvertible {}
extension Int64: JSONConvertible {}
extension UInt16: JSONConvertible {}

extension Optional: JSONConvertible where Wrapped: JSONConvertible {
    public var jsonValue: JSONValue { self?.jsonValue ?? .null }
    public var browserValue: JSONValue { self?.browserValue ?? .null }
}

extension Array: JSONConvertible where Element: JSONConvertible {
    public var jsonValue: JSONValue { .array(map(\.jsonValue)) }
    public var browserValue: JSONValue { .array(map(\.browserValue)) }
}

/// A number of Kafka's protocol that is negative if it is unknown.
public protocol KafkaNumber: JSONConvertible {
    associatedtype RawValue: SignedInteger, JSONConvertible
    var rawValue: RawValue { get }
}

extension KafkaNumber {
    public var jsonValue: JSONValue { .nonNegative(rawValue) }
    public var browserValue: JSONValue { rawValue.browserValue }
}

extension BrokerID: KafkaNumber {}
extension Offset: KafkaNumber {}
extension LeaderEpoch: KafkaNumber {}
extension ProducerID: KafkaNumber {}
extension Timestamp: KafkaNumber {}

extension TopicID: JSONConvertible {
    public var jsonValue: JSONValue { self == .zero ? .null : .string(description) }
}

extension DirectoryID: JSONConvertible {
    public var jsonValue: JSONValue { self == .zero ? .null : .string(description) }
}

extension TopicPartition: JSONConvertible {
    public var jsonValue: JSONValue { ["topic": topic, "partition": partition] }
}
