public import Bytes
public import Model

/// A streaming JSON writer that inserts commas and indentation.
///
/// The caller must balance the `begin` and `end` calls, and call `name` before each value in an object.
public struct JSONWriter: Sendable {
    /// The whitespace between tokens.
    public enum Layout: Hashable, Sendable {
        /// One line without whitespace.
        case compact
        /// One member or element per line, indented by two spaces per level.
        case pretty
    }

    /// The style of escaping control characters other than `\n`, `\r` and `\t`. Both styles parse to the same string.
    public enum Escaping: Hashable, Sendable {
        /// `\b`, `\f` and uppercase escapes such as `\u001F`, as Jackson writes them.
        case standard
        /// Only lowercase escapes, such as `\u0008` and `\u001f`.
        case lowercaseHex
    }

    /// The JSON written so far.
    public private(set) var text = ""
    private let layout: Layout
    private let escaping: Escaping
    private var depth = 0
    private var needsComma = false
    private var isAfterName = false

    public init(layout: Layout = .compact, escaping: Escaping = .standard) {
        self.layout = layout
        self.escaping = escaping
    }

    // MARK: Objects and arrays

    /// Writes the name of an object member. The next call must write its value.
    public mutating func name(_ name: String) {
        string(name)
        text += layout == .pretty ? ": " : ":"
        isAfterName = true
    }

    public mutating func beginObject() { open("{") }
    public mutating func endObject() { close("}") }
    public mutating func beginArray() { open("[") }
    public mutating func endArray() { close("]") }

    // MARK: Values

    public mutating func null() { token("null") }
    public mutating func bool(_ value: Bool) { token(value ? "true" : "false") }
    public mutating func integer(_ value: some BinaryInteger) { token(String(value)) }
    public mutating func number(_ value: JSONNumber) { token(value.text) }

    /// Writes a number. JSON cannot represent NaN or infinity, so this method writes them as strings.
    public mutating func float64(_ value: Double) {
        token(value.isFinite ? "\(value)" : "\"\(value)\"")
    }

    /// Writes a UUID as a string in Kafka's base64 format.
    public mutating func uuid(_ value: UUID) { string(value.description) }

    /// Writes bytes as a padded base64 string.
    public mutating func bytes(_ value: SharedBytes) { token("\"\(value.base64)\"") }

    /// Writes a string. Non-ASCII characters are not escaped.
    public mutating func string(_ value: String) {
        token("\"")
        for scalar in value.unicodeScalars {
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case "\r": text += "\\r"
            case "\t": text += "\\t"
            case "\u{8}" where escaping == .standard: text += "\\b"
            case "\u{c}" where escaping == .standard: text += "\\f"
            case "\0"..."\u{1f}":
                let hex = String(scalar.value, radix: 16, uppercase: escaping == .standard)
                text += "\\u" + String(repeating: "0", count: 4 - hex.count) + hex
            default: text.unicodeScalars.append(scalar)
            }
        }
        text += "\""
    }

    /// Writes a complete value, including its members or elements.
    public mutating func value(_ json: JSONValue) {
        switch json {
        case .null: null()
        case .bool(let contents): bool(contents)
        case .number(let contents): number(contents)
        case .string(let contents): string(contents)
        case .array(let elements):
            beginArray()
            for element in elements { value(element) }
            endArray()
        case .object(let members):
            beginObject()
            for member in members {
                name(member.name)
                value(member.value)
            }
            endObject()
        }
    }

    // MARK: Separators

    private mutating func token(_ token: String) {
        if !isAfterName {
            if needsComma { text += "," }
            if depth > 0 { breakLine() }
        }
        text += token
        isAfterName = false
        needsComma = true
    }

    private mutating func open(_ bracket: String) {
        token(bracket)
        depth += 1
        needsComma = false
    }

    private mutating func close(_ bracket: String) {
        precondition(depth > 0, "There is no open object or array to end.")
        depth -= 1
        if needsComma { breakLine() }
        text += bracket
        needsComma = true
    }

    private mutating func breakLine() {
        if layout == .pretty { text += "\n" + String(repeating: "  ", count: depth) }
    }
}
