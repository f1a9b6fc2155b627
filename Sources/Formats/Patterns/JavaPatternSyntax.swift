/// The translation from the syntax of `java.util.regex` to that of PCRE2. Most of the syntax is the same. A construct
/// that PCRE2 would accept with another meaning is translated or rejected, because a different match would grant a
/// client another user's permissions.
enum JavaPatternSyntax {
    private typealias Scalars = Substring.UnicodeScalarView

    /// The ASCII-only classes that Java writes as `\p{Alpha}`.
    static let posixClasses: Set<String> = [
        "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank",
        "Cntrl", "XDigit", "Space",
    ]

    static func translate(_ pattern: String) throws(PatternError) -> String {
        var rest = pattern[...].unicodeScalars
        var output = ""
        while let scalar = rest.popFirst() {
            switch scalar {
            case "\\": output += escape(&rest, isInClass: false)
            case "[": output += try characterClass(&rest, depth: 0)
            case "(" where rest.first == "?": output += "(" + (try inlineFlags(&rest))
            default: output.unicodeScalars.append(scalar)
            }
        }
        return output
    }

    /// Translates the flags in `(?iu)` or `(?iu:`, and consumes nothing of any other group.
    private static func inlineFlags(_ rest: inout Scalars) throws(PatternError) -> String {
        let flags = rest.dropFirst().prefix { "idmsuxU-".unicodeScalars.contains($0) }
        guard !flags.contains("U") else { throw .invalid("the flag (?U) is not supported") }
        rest = rest[flags.endIndex...]
        // PCRE2 always behaves as with `u` (Unicode case folding) and `d` (only \n ends a line).
        return "?" + String(flags).filter { $0 != "u" && $0 != "d" }
    }

    /// Translates the escape sequence after a backslash.
    private static func escape(_ rest: inout Scalars, isInClass: Bool) -> String {
        guard let letter = rest.popFirst() else { return "\\" }
        switch letter {
        case "Q":
            var quoted = "\\Q"
            while !rest.starts(with: "\\E".unicodeScalars), let scalar = rest.popFirst() {
                quoted.unicodeScalars.append(scalar)
            }
            rest = rest.dropFirst(2)
            return quoted + "\\E"
        case "u":
            defer { rest = rest.dropFirst(4) }
            return "\\x{\(String(rest.prefix(4)))}"
        case "0":
            let length = rest.first.map { $0 <= "3" } == true ? 3 : 2
            let digits = rest.prefix(length).prefix { ("0"..."7").contains($0) }
            rest = rest[digits.endIndex...]
            return "\\o{\(String(digits))}"
        case "p", "P":
            guard rest.first == "{", let end = rest.firstIndex(of: "}") else { break }
            let name = String(rest[..<end].dropFirst())
            rest = rest[end...].dropFirst()
            guard posixClasses.contains(name) else {
                return "\\\(letter){\(name.hasPrefix("Is") ? String(name.dropFirst(2)) : name)}"
            }
            let member = "[:\(letter == "P" ? "^" : "")\(name.lowercased()):]"
            return isInClass ? member : "[\(member)]"
        default: break
        }
        return "\\\(letter)"
    }

    /// Translates the character class after a `[`. PCRE2 has no nested classes and no `&&`, so a union becomes an
    /// alternation and an intersection becomes a look-ahead.
    private static func characterClass(
        _ rest: inout Scalars, depth: Int
    ) throws(PatternError) -> String {
        guard depth < 16 else { throw .invalid("character classes are nested too deeply") }
        let isNegated = rest.first == "^"
        if isNegated { rest = rest.dropFirst() }
        var operands: [String] = []
        var (members, nested) = ("", [String]())
        func endOperand() {
            let alternatives = (members.isEmpty ? [] : ["[\(members)]"]) + nested
            if !alternatives.isEmpty { operands.append(alternatives.joined(separator: "|")) }
            (members, nested) = ("", [])
        }
        var isFirst = true
        while let scalar = rest.popFirst() {
            defer { isFirst = false }
            switch scalar {
            case "]" where !isFirst:
                if operands.isEmpty, nested.isEmpty, !members.isEmpty {
                    return "[\(isNegated ? "^" : "")\(members)]"
                }
                endOperand()
                let all = operands.map { "(?=\($0))" }.joined()
                return "(?:\(isNegated ? "(?!\(all))" : all)(?s:.))"
            case "[": nested.append(try characterClass(&rest, depth: depth + 1))
            case "&" where rest.first == "&":
                rest = rest.dropFirst()
                endOperand()
            case "\\": members += escape(&rest, isInClass: true)
            case "]", "^", ":", ".", "=": members += "\\\(scalar)"
            default: members.unicodeScalars.append(scalar)
            }
        }
        throw .invalid("a character class has no closing bracket")
    }
}
