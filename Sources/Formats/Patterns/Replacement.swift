/// A replacement text in Java's syntax. `$1` and `${name}` refer to capture groups, and a backslash escapes the next
/// character. As in Kafka's `SslPrincipalMapper`, a reference to a group that does not exist is literal text.
public struct Replacement: Sendable {
    enum Part: Sendable {
        case text(String)
        case group(Int)
    }

    private(set) var parts: [Part] = []

    /// Parses a replacement. It may be used only with `pattern`.
    public init(_ replacement: String, for pattern: CapturingPattern) {
        var text = ""
        var rest = replacement[...]
        while let letter = rest.popFirst() {
            if letter == "\\", let next = rest.popFirst() {
                text.append(next)
            } else if letter == "$", let group = Self.consumeGroup(&rest, of: pattern) {
                parts += [.text(text), .group(group)]
                text = ""
            } else {
                text.append(letter)
            }
        }
        parts.append(.text(text))
    }

    /// Consumes a group name in braces, or the longest run of digits that is a valid group number.
    private static func consumeGroup(_ rest: inout Substring, of pattern: CapturingPattern) -> Int?
    {
        if rest.first == "{", let end = rest.firstIndex(of: "}"),
            let number = pattern.group(named: String(rest[..<end].dropFirst()))
        {
            rest = rest[end...].dropFirst()
            return number
        }
        var found: Int?
        while let letter = rest.first, letter.isASCII, let digit = letter.wholeNumberValue {
            let number = (found ?? 0) * 10 + digit
            guard number <= pattern.groupCount else { break }
            found = number
            rest = rest.dropFirst()
        }
        return found
    }
}
