internal import Configuration
internal import Patterns

/// The rules that map a certificate subject to a user name (`ssl.principal.mapping.rules`, KIP-371), like Kafka's
/// `SslPrincipalMapper`.
///
/// The first matching rule applies. `DEFAULT` returns the subject unchanged. `RULE:pattern/replacement/` rewrites a
/// subject that matches the pattern in full, and a trailing `L` or `U` converts the result to lower or upper case.
struct SSLPrincipalMapper: Sendable {
    private static let setting = "ssl.principal.mapping.rules"

    private enum Rule {
        case identity
        case rewrite(CapturingPattern, [ReplacementPart], LetterCase)
    }

    private enum ReplacementPart {
        case text(String)
        case group(Int)
    }

    private enum LetterCase {
        case unchanged
        case lower
        case upper
    }

    private var rules: [Rule] = []

    init(_ text: String) throws(ConfigError) {
        var rest = text[...]
        while true {
            rest = rest.drop { $0.isWhitespace || $0 == "," }
            guard !rest.isEmpty else { return }
            if rest.hasPrefix("DEFAULT") {
                rest = rest.dropFirst("DEFAULT".count)
                rules.append(.identity)
            } else if rest.hasPrefix("RULE:") {
                rest = rest.dropFirst("RULE:".count)
                rules.append(try Self.rule(&rest, in: text))
            } else {
                throw Self.invalidRulesError(of: text)
            }
            rest = rest.drop { $0.isWhitespace }
            guard rest.isEmpty || rest.first == "," else { throw Self.invalidRulesError(of: text) }
        }
    }

    private static func invalidRulesError(of text: String, _ reason: String = "") -> ConfigError {
        ConfigError(
            setting, value: text,
            allowed:
                "a comma-separated list of DEFAULT or RULE:pattern/replacement/[L|U]"
                + reason)
    }

    private static func rule(
        _ rest: inout Substring, in text: String
    ) throws(ConfigError) -> Rule {
        guard let pattern = consumeField(&rest), let replacement = consumeField(&rest) else {
            throw invalidRulesError(of: text)
        }
        var letterCase = LetterCase.unchanged
        if let letter = rest.first, letter == "L" || letter == "U" {
            letterCase = letter == "L" ? .lower : .upper
            rest = rest.dropFirst()
        }
        do throws(PatternError) {
            let compiled = try CapturingPattern(pattern)
            return .rewrite(
                compiled, parseReplacement(of: replacement, groupCount: compiled.groupCount),
                letterCase)
        } catch {
            throw invalidRulesError(of: text, "; \(pattern): \(error)")
        }
    }

    /// Consumes and returns the text up to the next unescaped slash. Returns nil if there is no such slash.
    private static func consumeField(_ rest: inout Substring) -> String? {
        var end = rest.startIndex
        while end < rest.endIndex, rest[end] != "/" {
            if rest[end] == "\\" { end = rest.index(after: end) }
            guard end < rest.endIndex else { return nil }
            end = rest.index(after: end)
        }
        guard end < rest.endIndex else { return nil }
        defer { rest = rest[rest.index(after: end)...] }
        return String(rest[..<end])
    }

    /// Parses a replacement in Java's syntax: `$1` refers to a capture group, and a backslash escapes the next
    /// character. A reference to a group that does not exist is literal text.
    private static func parseReplacement(of replacement: String, groupCount: Int)
        -> [ReplacementPart]
    {
        var parts: [ReplacementPart] = []
        var text = ""
        var rest = replacement[...]
        while let letter = rest.popFirst() {
            if letter == "\\", let next = rest.popFirst() {
                text.append(next)
            } else if letter == "$", let group = group(&rest, groupCount) {
                parts += [.text(text), .group(group)]
                text = ""
            } else {
                text.append(letter)
            }
        }
        return parts + [.text(text)]
    }

    /// Consumes the longest run of digits that forms a valid capture group number, and returns that number.
    private static func group(_ rest: inout Substring, _ groupCount: Int) -> Int? {
        var found: Int?
        while let digit = rest.first?.wholeNumberValue {
            let number = (found ?? 0) * 10 + digit
            guard number <= groupCount else { break }
            found = number
            rest = rest.dropFirst()
        }
        return found
    }

    /// Returns the user name for a certificate subject, or nil if no rule matches.
    func name(for subject: String) -> String? {
        for rule in rules {
            switch rule {
            case .identity: return subject
            case .rewrite(let pattern, let parts, let letterCase):
                guard let groups = pattern.groups(in: subject) else { continue }
                let name = parts.map { piece in
                    switch piece {
                    case .text(let text): text
                    case .group(let group): groups[group]
                    }
                }.joined()
                return switch letterCase {
                case .unchanged: name
                case .lower: name.lowercased()
                case .upper: name.uppercased()
                }
            }
        }
        return nil
    }
}
