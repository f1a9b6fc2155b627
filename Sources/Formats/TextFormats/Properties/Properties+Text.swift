public import Model

extension Properties {
    /// The properties as `key=value` lines, in order of first appearance. Punctuation in values is not escaped.
    public var text: String { lines(for: keys, likeJava: false) }

    /// Returns the text that Java's `Properties.store` writes: an empty comment, a date comment, and the properties
    /// sorted by key. Unlike `text`, it escapes `=`, `:`, `#` and `!` in values.
    public func storedText(at time: Timestamp) -> String {
        "#\n#\(time.javaDate)\n" + lines(for: keys.sorted(), likeJava: true)
    }

    private func lines(for keys: [String], likeJava: Bool) -> String {
        keys.map { key in
            let value = self[key] ?? ""
            let leadingSpaces = value.unicodeScalars.prefix { $0 == " " }.count
            return Self.escaped(key, spacesBefore: .max, punctuation: true) + "="
                + Self.escaped(
                    value, spacesBefore: likeJava ? 1 : leadingSpaces, punctuation: likeJava) + "\n"
        }.joined()
    }

    /// Escapes a key or value for a properties file: backslashes, tabs, line breaks and form feeds, and punctuation if
    /// `punctuation` is true. Spaces are escaped only in the first `end` Unicode scalars.
    private static func escaped(_ text: String, spacesBefore end: Int, punctuation: Bool) -> String
    {
        var result = ""
        for (offset, scalar) in text.unicodeScalars.enumerated() {
            switch scalar {
            case "\\": result += "\\\\"
            case "\n": result += "\\n"
            case "\r": result += "\\r"
            case "\t": result += "\\t"
            case "\u{0C}": result += "\\f"
            case " " where offset < end: result += "\\ "
            case "=", ":", "#", "!": result += punctuation ? "\\\(scalar)" : String(scalar)
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
