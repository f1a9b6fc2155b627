internal import TextFormats

/// A JSON value in a tool's output, serialized by the `TextFormats` module. Object members keep their insertion order.
package indirect enum JSONOutputValue: Sendable {
    /// A string, or `null` if the value is nil.
    case text(String?)
    case number(Int64)
    case real(Double)
    case flag(Bool)
    case list([JSONOutputValue])
    case object([(name: String, value: JSONOutputValue)])

    /// The value as compact, single-line JSON.
    package var rendered: String { value.text(escaping: .lowercaseHex) }

    private var value: JSONValue {
        switch self {
        case .text(let text): text.map(JSONValue.string) ?? .null
        case .number(let number): .number(JSONNumber(number))
        // JSON cannot represent NaN or infinity.
        case .real(let number): JSONNumber(number).map(JSONValue.number) ?? .null
        case .flag(let flag): .bool(flag)
        case .list(let elements): .array(elements.map(\.value))
        case .object(let members):
            .object(members.map { JSONValue.Member(name: $0.name, value: $0.value.value) })
        }
    }
}
