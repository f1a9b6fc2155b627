public import Bytes
public import Model

/// A writer of compact JSON, sufficient for the output of Kafka's dump tools and for state files.
public struct JSONWriter: Sendable {
    /// The JSON written so far.
    public private(set) var text = ""
    private var needsComma = false

    public init() {}

    private mutating func separate() {
        if needsComma { text += "," }
        needsComma = true
    }

    /// Writes the name of an object member. The next call must write its value.
    public mutating func name(_ name: String) {
        separate()
        quoted(name)
        text += ":"
        needsComma = false
    }

    public mutating func beginObject() { open("{") }
    public mutating func endObject() { close("}") }
    public mutating func beginArray() { open("[") }
    public mutating func endArray() { close("]") }

    private mutating func open(_ bracket: String) {
        separate()
        text += bracket
        needsComma = false
    }

    private mutating func close(_ bracket: String) {
        text += bracket
        needsComma = true
    }

    public mutating func null() {
        separate()
        text += "null"
    }

    public mutating func bool(_ value: Bool) {
        separate()
        text += value ? "true" : "false"
    }

    public mutating func integer(_ value: some BinaryInteger) {
        separate()
        text += String(value)
    }

    public mutating func float64(_ value: Double) {
        separate()
        // JSON cannot represent NaN or infinity. Quote them, as Jackson does.
        text += value.isFinite ? "\(value)" : "\"\(value)\""
    }

    public mutating func string(_ value: String) {
        separate()
        quoted(value)
    }

    public mutating func uuid(_ value: UUID) { string(value.description) }

    /// Writes bytes as a padded base64 string.
    public mutating func bytes(_ value: SharedBytes) {
        separate()
        text += "\""
        text += value.base64
        text += "\""
    }

    private mutating func quoted(_ value: String) {
        text += "\""
        for scalar in value.unicodeScalars {
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case "\r": text += "\\r"
            case "\t": text += "\\t"
            case "\u{8}": text += "\\b"
            case "\u{c}": text += "\\f"
            case "\0"..."\u{1f}":
                let hex = String(scalar.value, radix: 16, uppercase: true)
                text += "\\u" + String(repeating: "0", count: 4 - hex.count) + hex
            default: text.unicodeScalars.append(scalar)
            }
        }
        text += "\""
    }
}
