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
        case rewrite(CapturingPattern, Replacement, LetterCase)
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
        let letterCase = LetterCase(consuming: &rest)
        do throws(PatternError) {
            let compiled = try CapturingPattern(pattern)
            return .rewrite(compiled, Replacement(replacement, for: compiled), letterCase)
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

    /// Returns the user name for a certificate subject. Returns nil if no rule matches, or if a rule exceeds the match
    /// limit, because a later rule could then assign the wrong name.
    func name(for subject: String) -> String? {
        for rule in rules {
            guard case .rewrite(let pattern, let replacement, let letterCase) = rule else {
                return subject
            }
            do throws(PatternError) {
                guard try pattern.matches(subject) else { continue }
                return letterCase.apply(
                    to: try pattern.replacing(in: subject, with: replacement, all: true))
            } catch {
                return nil
            }
        }
        return nil
    }
}
