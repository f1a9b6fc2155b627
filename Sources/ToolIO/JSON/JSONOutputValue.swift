/// A JSON value for output. Object members keep their insertion order.
package indirect enum JSONOutputValue: Sendable {
    /// A string, or `null` if the value is nil.
    case text(String?)
    case number(Int64)
    case real(Double)
    case flag(Bool)
    case list([JSONOutputValue])
    case object([(name: String, value: JSONOutputValue)])

    /// The value as compact, single-line JSON.
    package var rendered: String {
        switch self {
        case .text(let text): text.map(JSONEscaping.quoted) ?? "null"
        case .number(let number): String(number)
        // JSON cannot represent NaN or infinity.
        case .real(let number): number.isFinite ? String(number) : "null"
        case .flag(let flag): flag ? "true" : "false"
        case .list(let elements): "[" + elements.map(\.rendered).joined(separator: ",") + "]"
        case .object(let members):
            "{"
                + members.map { JSONEscaping.quoted($0.name) + ":" + $0.value.rendered }
                .joined(separator: ",") + "}"
        }
    }
}
