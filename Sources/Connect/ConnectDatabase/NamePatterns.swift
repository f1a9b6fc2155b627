package import ConnectAPI
internal import Patterns

/// A list of regular expressions, each of which must match a whole name.
package struct NamePatterns: Sendable {
    package let texts: [String]
    private let patterns: [CapturingPattern]

    package init(_ texts: [String], ignoresCase: Bool = true) throws(InvalidValue) {
        self.texts = texts
        patterns = try texts.map { text throws(InvalidValue) in
            do { return try CapturingPattern(ignoresCase ? "(?i)" + text : text) } catch {
                throw InvalidValue("The regular expression '\(text)' is invalid: \(error)")
            }
        }
    }

    /// Splits a list at the commas that are neither escaped nor inside brackets, as in `a{1,2},b`.
    package init(list: String, ignoresCase: Bool = true) throws(InvalidValue) {
        var (depth, isEscaped) = (0, false)
        let texts = list.split { character in
            defer { isEscaped = !isEscaped && character == "\\" }
            guard !isEscaped else { return false }
            if "([{".contains(character) {
                depth += 1
            } else if ")]}".contains(character) {
                depth -= 1
            }
            return character == "," && depth <= 0
        }
        try self.init(texts.map(\.trimmedAsInJava), ignoresCase: ignoresCase)
    }

    package var isEmpty: Bool { patterns.isEmpty }

    package func matches(_ name: String) throws(ConnectError) -> Bool {
        try Self.matches(name, anyOf: patterns)
    }

    /// Returns the expressions that match none of `names`.
    package func expressions(matchingNoneOf names: [String]) throws -> [String] {
        // Look up plain names in a set first. Most expressions are plain names, and matching every pair would be slow.
        let literals = Set(names)
        return try zip(texts, patterns).filter { text, pattern in
            try !literals.contains(text.filter { $0 != "\\" })
                && !names.contains { try Self.matches($0, anyOf: [pattern]) }
        }.map(\.0)
    }

    private static func matches(_ name: String, anyOf patterns: [CapturingPattern])
        throws(ConnectError) -> Bool
    {
        do { return try patterns.contains { try $0.matches(name) } } catch {
            throw ConnectError(
                .config, "A regular expression cannot be applied to the name '\(name)': \(error)",
                remedy: "Simplify the regular expression.")
        }
    }
}

/// A pair of an include list and an exclude list. An empty include list includes everything.
package struct NameFilter: Sendable {
    private let include: NamePatterns
    private let exclude: NamePatterns

    package init(include: NamePatterns, exclude: NamePatterns) {
        self.include = include
        self.exclude = exclude
    }

    package func accepts(_ name: String) throws(ConnectError) -> Bool {
        guard try !exclude.matches(name) else { return false }
        return include.isEmpty ? true : try include.matches(name)
    }
}

extension ConfigKey<NamePatterns> {
    /// Returns a setting that holds a comma-separated list of regular expressions, and is empty by default.
    package static func patternListSetting(_ name: String, _ documentation: String) -> Self {
        Self(name, kind: .list, defaultText: "", documentation) { text throws(InvalidValue) in
            try NamePatterns(list: text)
        }
    }
}
