internal import HTTP
internal import Model
internal import TextFormats

/// A value that can appear in a response of the console's API.
protocol JSONRepresentable {
    var json: JSONValue { get }
}

/// The members of a JSON object, in order.
typealias JSONMembers = KeyValuePairs<String, any JSONRepresentable>

/// Returns a JSON object with these members.
func object(_ members: JSONMembers) -> JSONValue {
    .object(members.map { JSONValue.Member(name: $0, value: $1.json) })
}

/// Returns a JSON object whose member names are data.
func object(entries: [(String, some JSONRepresentable)]) -> JSONValue {
    .object(entries.map { JSONValue.Member(name: $0, value: $1.json) })
}

extension JSONValue {
    /// Returns this object with further members.
    func adding(_ more: JSONMembers) -> JSONValue {
        .object((members ?? []) + more.map { Member(name: $0, value: $1.json) })
    }
}

extension HTTPResponse {
    init(json members: JSONMembers) { self.init(json: object(members)) }

    init(json value: JSONValue) { self.init(jsonText: value.text()) }

    init(jsonText: String) {
        self.init(status: 200, text: jsonText, contentType: "application/json; charset=utf-8")
    }
}

extension Int64: JSONRepresentable {
    /// A number, or a decimal string if JavaScript cannot represent the value exactly.
    var json: JSONValue { magnitude < 1 << 53 ? .number(JSONNumber(self)) : .string(String(self)) }
}

extension Double: JSONRepresentable {
    /// The number rounded to three decimal places.
    var json: JSONValue { JSONNumber((self * 1000).rounded() / 1000).map { .number($0) } ?? .null }
}

extension JSONValue: JSONRepresentable { var json: JSONValue { self } }
extension Bool: JSONRepresentable { var json: JSONValue { .bool(self) } }
extension String: JSONRepresentable { var json: JSONValue { .string(self) } }
extension Identifier: JSONRepresentable { var json: JSONValue { .string(text) } }
extension Int: JSONRepresentable { var json: JSONValue { Int64(self).json } }
extension Int32: JSONRepresentable { var json: JSONValue { Int64(self).json } }
extension BrokerID: JSONRepresentable { var json: JSONValue { rawValue.json } }
extension Offset: JSONRepresentable { var json: JSONValue { rawValue.json } }
extension Timestamp: JSONRepresentable { var json: JSONValue { rawValue.json } }

extension TopicPartition: JSONRepresentable {
    var json: JSONValue { object(["topic": topic, "partition": partition]) }
}

extension Optional: JSONRepresentable where Wrapped: JSONRepresentable {
    var json: JSONValue { map(\.json) ?? .null }
}

extension Array: JSONRepresentable where Element: JSONRepresentable {
    var json: JSONValue { .array(map(\.json)) }
}
