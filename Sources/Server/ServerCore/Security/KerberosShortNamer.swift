internal import Configuration
internal import Patterns
internal import SASL

/// The rules that map a Kerberos principal to a user name (`sasl.kerberos.principal.to.local.rules`), like Kafka's
/// `KerberosShortNamer`.
///
/// The first matching rule applies. `DEFAULT` returns the first component of a principal in the default realm.
/// `RULE:[n:format](filter)s/pattern/replacement/g/L` applies to principals with `n` components. It fills in `format`,
/// where `$0` is the realm and `$1` and `$2` are the components. If `filter` matches the result in full, the rule
/// applies the substitution and converts to lower (`L`) or upper (`U`) case. The parts after `]` are optional.
struct KerberosShortNamer: Sendable {
    private struct Rewrite {
        var componentCount = 0
        var format: [FormatPart] = []
        var filter: CapturingPattern?
        var substitution: (pattern: CapturingPattern, replacement: Replacement, isGlobal: Bool)?
        var letterCase = LetterCase.unchanged
    }

    private enum FormatPart {
        case text(Substring)
        case component(Int)
    }

    private enum Rule {
        case defaultRealm
        case rewrite(Rewrite)
    }

    private var rules: [Rule] = []
    private let defaultRealm: String

    init(_ rules: [String], defaultRealm: String) throws(ConfigError) {
        self.defaultRealm = defaultRealm
        for text in rules {
            do throws(PatternError) {
                self.rules.append(
                    text == "DEFAULT" ? .defaultRealm : .rewrite(try Self.parse(text)))
            } catch {
                throw ConfigError(
                    "sasl.kerberos.principal.to.local.rules", value: text,
                    allowed: "DEFAULT or RULE:[n:format](filter)s/pattern/replacement/[g][/L|/U]; "
                        + "\(error)")
            }
        }
    }

    private static func parse(_ text: String) throws(PatternError) -> Rewrite {
        var rest = text[...]
        func consume(_ prefix: String) -> Bool {
            guard rest.hasPrefix(prefix) else { return false }
            rest = rest.dropFirst(prefix.count)
            return true
        }
        func field(endingWith end: Character) throws(PatternError) -> String {
            guard let index = rest.firstIndex(of: end) else { throw .invalid("\(end) is missing") }
            defer { rest = rest[index...].dropFirst() }
            return String(rest[..<index])
        }
        var rule = Rewrite()
        guard consume("RULE:["), let count = Int(try field(endingWith: ":")), count >= 0 else {
            throw .invalid("the number of components is missing")
        }
        rule.componentCount = count
        rule.format = try parseFormat(try field(endingWith: "]"), componentCount: count)
        if consume("(") { rule.filter = try CapturingPattern(try field(endingWith: ")")) }
        if consume("s/") {
            let pattern = try CapturingPattern(try field(endingWith: "/"))
            let replacement = Replacement(try field(endingWith: "/"), for: pattern)
            rule.substitution = (pattern, replacement, consume("g"))
        }
        _ = consume("/")
        rule.letterCase = LetterCase(consuming: &rest)
        guard rest.isEmpty else { throw .invalid("\(rest) is unexpected") }
        return rule
    }

    private static func parseFormat(
        _ format: String, componentCount: Int
    ) throws(PatternError) -> [FormatPart] {
        let pieces = format.split(separator: "$", omittingEmptySubsequences: false)
        var parts = [FormatPart.text(pieces[0])]
        for piece in pieces.dropFirst() {
            let digits = piece.prefix(while: \.isNumber)
            guard let index = Int(digits), index <= componentCount else {
                throw .invalid("the format may refer only to $0 to $\(componentCount)")
            }
            parts += [.component(index), .text(piece[digits.endIndex...])]
        }
        return parts
    }

    /// Returns the user name for a principal such as `kafka/host@EXAMPLE.COM`.
    func name(for principal: String) throws(ServerAuthenticationError) -> String {
        func failure(_ reason: String) -> ServerAuthenticationError {
            ServerAuthenticationError(
                cause: "the Kerberos principal \(principal) has no user name: \(reason). "
                    + "Check sasl.kerberos.principal.to.local.rules")
        }
        let halves = principal.utf8.split(
            separator: UInt8(ascii: "@"), omittingEmptySubsequences: false)
        let components = halves[0].split(
            separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard halves.count == 2, components.count <= 2 else { throw failure("it is malformed") }
        let values = ([halves[1]] + components).map { String(decoding: $0, as: UTF8.self) }
        for rule in rules {
            let name: String?
            do throws(PatternError) {
                name = try apply(rule, to: values)
            } catch {
                throw failure(error.description)
            }
            guard let name else { continue }
            guard !name.utf8.contains(where: "/@".utf8.contains) else {
                throw failure("the result \(name) contains / or @")
            }
            return name
        }
        throw failure("no rule matches")
    }

    /// - Parameter values: The realm, followed by the components.
    private func apply(_ rule: Rule, to values: [String]) throws(PatternError) -> String? {
        guard case .rewrite(let rule) = rule else {
            return values[0].utf8.elementsEqual(defaultRealm.utf8) ? values[1] : nil
        }
        guard rule.componentCount == values.count - 1 else { return nil }
        var name = rule.format.map { part in
            switch part {
            case .text(let text): String(text)
            case .component(let index): values[index]
            }
        }.joined()
        guard try rule.filter?.matches(name) != false else { return nil }
        if let (pattern, replacement, isGlobal) = rule.substitution {
            name = try pattern.replacing(in: name, with: replacement, all: isGlobal)
        }
        return rule.letterCase.apply(to: name)
    }
}
