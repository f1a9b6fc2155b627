internal import Client
internal import Model

/// A value that has a representation in `--json` output. `docs/json-output.md` describes the documents.
protocol JSONConvertible {
    var jsonValue: JSONOutputValue { get }
}

extension JSONOutputValue: JSONConvertible, ExpressibleByDictionaryLiteral {
    static let null = JSONOutputValue.text(nil)

    var jsonValue: JSONOutputValue { self }

    /// Creates an object whose members keep the order of the literal.
    init(dictionaryLiteral members: (String, any JSONConvertible)...) {
        self = .object(members.map { (name: $0.0, value: $0.1.jsonValue) })
    }

    /// Returns an object with the members of this object followed by those of `other`.
    func merging(_ other: JSONOutputValue) -> JSONOutputValue {
        guard case .object(let first) = self, case .object(let second) = other else {
            preconditionFailure("Only JSON objects can be merged.")
        }
        return .object(first + second)
    }

    /// A string, or null if it is empty. The protocol uses the empty string for an unknown value.
    static func nonEmpty(_ text: String) -> JSONOutputValue { .text(text.isEmpty ? nil : text) }

    /// A number, or null if it is negative. The protocol uses -1 for an unknown value.
    static func nonNegative(_ value: some SignedInteger) -> JSONOutputValue {
        value < 0 ? .null : .number(Int64(value))
    }
}

extension ToolOutput {
    /// Prints the document of a `--json` command on one line of standard output.
    func json(_ document: JSONOutputValue) { line(document.rendered) }

    /// Prints an error message that Kafka's tool prints on standard output. With `--json` the message goes to
    /// standard error, so that standard output holds only the document.
    func failure(_ message: String, isJSON: Bool) {
        if isJSON { error(String(message.drop { $0 == "\n" })) } else { line(message) }
    }
}

// MARK: - Standard types

extension Identifier: JSONConvertible {
    var jsonValue: JSONOutputValue { .text(text) }
}

extension String: JSONConvertible {
    var jsonValue: JSONOutputValue { .text(self) }
}

extension Bool: JSONConvertible {
    var jsonValue: JSONOutputValue { .flag(self) }
}

extension Double: JSONConvertible {
    var jsonValue: JSONOutputValue { .real(self) }
}

extension JSONConvertible where Self: BinaryInteger {
    var jsonValue: JSONOutputValue { .number(Int64(self)) }
}

extension Int: JSONConvertible {}
extension Int16: JSONConvertible {}
extension Int32: JSONConvertible {}
extension Int64: JSONConvertible {}
extension UInt16: JSONConvertible {}

extension Optional: JSONConvertible where Wrapped: JSONConvertible {
    var jsonValue: JSONOutputValue { self?.jsonValue ?? .null }
}

extension Array: JSONConvertible where Element: JSONConvertible {
    var jsonValue: JSONOutputValue { .list(map(\.jsonValue)) }
}

// MARK: - Identifiers, whose sentinel values become null

extension BrokerID: JSONConvertible {
    var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension Offset: JSONConvertible {
    var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension LeaderEpoch: JSONConvertible {
    var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension ProducerID: JSONConvertible {
    var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension Timestamp: JSONConvertible {
    var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension TopicID: JSONConvertible {
    var jsonValue: JSONOutputValue { self == .zero ? .null : .text(description) }
}

extension DirectoryID: JSONConvertible {
    var jsonValue: JSONOutputValue { self == .unassigned ? .null : .text(description) }
}

extension TopicPartition: JSONConvertible {
    var jsonValue: JSONOutputValue { ["topic": topic, "partition": partition] }
}

extension NodeDescription: JSONConvertible {
    var jsonValue: JSONOutputValue { ["id": id, "host": address.host, "port": address.port] }
}
