/// The check for a pattern that is stored in the cluster's metadata. Kafka compiles such a pattern after a rollback, so
/// it must not use syntax that only PCRE2 has.
///
/// The check accepts a list of constructs that both libraries support. PCRE2 checks the remaining rules, such as the
/// nesting of groups. Back references, comments and most Unicode properties are not on the list.
public enum PortablePattern {
    private typealias Scalars = Substring.UnicodeScalarView

    private static let unicodeCategories = Set(
        """
        L Lu Ll Lt Lm Lo M Mn Mc Me N Nd Nl No P Pc Pd Ps Pe Pi Pf Po S Sm Sc Sk So Z Zs Zl Zp C Cc Cf Co Cn
        """.split(separator: " ").map { String($0) })

    /// Compiles `text`, and throws if it has a construct that `java.util.regex` may reject.
    public static func compile(_ text: String) throws(PatternError) -> CapturingPattern {
        var rest = text[...].unicodeScalars
        while let scalar = rest.popFirst() {
            switch scalar {
            case "\\": try checkEscape(&rest, isInClass: false)
            case "[": try checkClass(&rest)
            case "(": try checkGroupStart(&rest)
            case "{": try checkRepetition(&rest)
            default: break
            }
        }
        return try CapturingPattern(text)
    }

    private static func unsupported(_ start: String, _ rest: Scalars) -> PatternError {
        .invalid("the construct at \(start)\(String(rest.prefix(8))) is not supported")
    }

    /// Consumes and returns the longest prefix of `rest` that consists of the ASCII characters in `allowed`.
    private static func take(_ rest: inout Scalars, while allowed: (Character) -> Bool) -> String {
        let taken = rest.prefix { $0.isASCII && allowed(Character($0)) }
        rest = rest[taken.endIndex...]
        return String(taken)
    }

    private static func skip(_ text: String, _ rest: inout Scalars) -> Bool {
        guard rest.starts(with: text.unicodeScalars) else { return false }
        rest = rest.dropFirst(text.unicodeScalars.count)
        return true
    }

    private static func checkRepetition(_ rest: inout Scalars) throws(PatternError) {
        let error = unsupported("{", rest)
        guard !take(&rest, while: \.isNumber).isEmpty else { throw error }
        if skip(",", &rest) { _ = take(&rest, while: \.isNumber) }
        guard skip("}", &rest) else { throw error }
    }

    private static func checkGroupStart(_ rest: inout Scalars) throws(PatternError) {
        let error = unsupported("(", rest)
        guard rest.first != "*" else { throw error }
        guard skip("?", &rest) else { return }
        for kind in [":", "=", "!", ">", "<=", "<!"] where skip(kind, &rest) { return }
        if skip("<", &rest) {
            let name = take(&rest) { $0.isLetter || $0.isNumber }
            guard name.first?.isLetter == true, skip(">", &rest) else { throw error }
            return
        }
        _ = take(&rest) { "idmsu".contains($0) }
        if skip("-", &rest) { _ = take(&rest) { "idmsu".contains($0) } }
        guard skip(":", &rest) || skip(")", &rest) else { throw error }
    }

    /// Checks the character class after a `[`.
    private static func checkClass(_ rest: inout Scalars) throws(PatternError) {
        let error = unsupported("[", rest)
        var depth = 1
        var isAtStart = true
        _ = skip("^", &rest)
        while depth > 0, let scalar = rest.popFirst() {
            // Java rejects some operators that lack an operand.
            if scalar == "&", skip("&", &rest), isAtStart || rest.first != "[" { throw error }
            if scalar == "-", rest.first == "&" { throw error }
            if scalar == "]", !isAtStart { depth -= 1 }
            if scalar == "\\" { try checkEscape(&rest, isInClass: true) }
            isAtStart = scalar == "["
            guard isAtStart else { continue }
            depth += 1
            _ = skip("^", &rest)
        }
    }

    /// Checks the escape sequence after a backslash.
    private static func checkEscape(_ rest: inout Scalars, isInClass: Bool) throws(PatternError) {
        let error = unsupported("\\", rest)
        guard let scalar = rest.popFirst() else { throw error }
        let letter = Character(scalar)
        guard scalar.isASCII, letter.isLetter || letter.isNumber else { return }
        switch letter {
        case "Q" where !isInClass:
            while !skip("\\E", &rest), rest.popFirst() != nil {}
        case "x", "u":
            let count = letter == "x" ? 2 : 4
            let digits = rest.prefix(count).filter { $0.isASCII && $0.properties.isASCIIHexDigit }
            guard digits.count == count else { throw error }
        case "p", "P":
            guard skip("{", &rest) else { throw error }
            let name = take(&rest, while: \.isLetter)
            guard unicodeCategories.contains(name) || JavaPatternSyntax.posixClasses.contains(name),
                skip("}", &rest)
            else { throw error }
        case "b", "B", "A", "G", "Z", "z":
            guard !isInClass, rest.first != "{" else { throw error }
        default:
            guard "aefnrtdDsSwWhHvV".contains(letter) else { throw error }
        }
    }
}
