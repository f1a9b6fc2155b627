internal import ClientRuntime
package import Model

/// A value that has a representation in `--json` output. `docs/json-output.md` describes the documents.
package protocol JSONConvertible {
    var jsonValue: JSONOutputValue { get }
}

extension JSONOutputValue: JSONConvertible, ExpressibleByDictionaryLiteral {
    static let null = JSONOutputValue.text(nil)

    package var jsonValue: JSONOutputValue { self }

    /// Creates a JSON object from a dictionary literal, preserving the order of its members.
    package init(dictionaryLiteral members: (String, any JSONConvertible)...) {
        self = .object(members.map { (name: $0.0, value: $0.1.jsonValue) })
    }

    /// Returns an object with the members of this object followed by those of `other`.
    package func merging(_ other: JSONOutputValue) -> JSONOutputValue {
        guard case .object(let first) = self, case .object(let second) = other else {
            preconditionFailure("Only JSON objects can be merged.")
        }
        return .object(first + second)
    }

    /// Returns a JSON string, or null if `text` is empty. Kafka's protocol uses the empty string for an unknown value.
    package static func nonEmpty(_ text: String) -> JSONOutputValue {
        .text(text.isEmpty ? nil : text)
    }

    /// Returns a JSON number, or null if `value` is negative. Kafka's protocol uses -1 for an unknown value.
    package static func nonNegative(_ value: some SignedInteger) -> JSONOutputValue {
        value < 0 ? .null : .number(Int64(value))
    }
}

extension ToolOutput {
    /// Prints the document of a `--json` command on one line of standard output.
    package func json(_ document: JSONOutputValue) { line(document.rendered) }

    /// Prints an error message on standard output, as Kafka's equivalent tool does. With `--json`, the message goes to
    /// standard error instead, so that standard output contains only the JSON document.
    package func failure(_ message: String, isJSON: Bool) {
        if isJSON { error(String(message.drop { $0 == "\n" })) } else { line(message) }
    }
}

// MARK: - Standard types

extension Identifier: JSONConvertible {
    package var jsonValue: JSONOutputValue { .text(text) }
}

extension String: JSONConvertible {
    package var jsonValue: JSONOutputValue { .text(self) }
}

extension Bool: JSONConvertible {
    package var jsonValue: JSONOutputValue { .flag(self) }
}

extension Double: JSONConvertible {
    package var jsonValue: JSONOutputValue { .real(self) }
}

extension JSONConvertible where Self: BinaryInteger {
    package var jsonValue: JSONOutputValue { .number(Int64(self)) }
}

extension Int: JSONConvertible {}
extension Int16: JSONConvertible {}
extension Int32: JSONConvertible {}
extension Int64: JSONConvertible {}
extension UInt16: JSONConvertible {}

extension Optional: JSONConvertible where Wrapped: JSONConvertible {
    package var jsonValue: JSONOutputValue { self?.jsonValue ?? .null }
}

extension Array: JSONConvertible where Element: JSONConvertible {
    package var jsonValue: JSONOutputValue { .list(map(\.jsonValue)) }
}

// MARK: - Identifiers, whose sentinel values become null

extension BrokerID: JSONConvertible {
    package var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension Offset: JSONConvertible {
    package var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension LeaderEpoch: JSONConvertible {
    package var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension ProducerID: JSONConvertible {
    package var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension Timestamp: JSONConvertible {
    package var jsonValue: JSONOutputValue { .nonNegative(rawValue) }
}

extension TopicID: JSONConvertible {
    package var jsonValue: JSONOutputValue { self == .zero ? .null : .text(description) }
}

extension DirectoryID: JSONConvertible {
    package var jsonValue: JSONOutputValue { self == .zero ? .null : .text(description) }
}

extension TopicPartition: JSONConvertible {
    package var jsonValue: JSONOutputValue { ["topic": topic, "partition": partition] }
}

extension NodeDescription: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        ["id": id, "host": address.host, "port": address.port]
    }
}
