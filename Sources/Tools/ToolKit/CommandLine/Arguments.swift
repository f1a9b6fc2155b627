/// A parsed command line, validated against the flags that a tool declares.
///
/// The syntax is that of Kafka's tools: `--name value`, `--name=value` or `-x value`. `--` ends the flags.
package struct Arguments: Sendable {
    private var valuesByName: [String: [String]] = [:]
    /// The names of the given flags in command-line order, with one entry per occurrence.
    package private(set) var order: [String] = []
    /// The positional arguments, such as subcommands.
    package private(set) var positionals: [String] = []
    /// The deprecated flag names on the command line, each with its current name.
    private(set) var deprecatedFlags: [(old: String, new: String)] = []

    /// Parses command-line arguments against the flags that a tool declares.
    ///
    /// - Parameter lastValueWins: If true, the last value wins when a single-valued flag is repeated. If false, the
    ///   repetition is an error.
    /// - Throws: `usage` if a flag is unknown, has been removed, lacks its value, or is required but missing.
    package init(
        _ words: [String], flags: [Flag], maxPositionals: Int = 0, lastValueWins: Bool = false
    ) throws(ToolFailure) {
        var rest = words[...]
        while let word = rest.popFirst() {
            if word == "--" {
                positionals += rest
                break
            }
            guard word.hasPrefix("-"), word.count > 1 else {
                positionals.append(word)
                continue
            }
            try parseFlag(word, &rest, flags)
        }
        for flag in flags where !flag.acceptsMultipleValues {
            guard let values = valuesByName[flag.name], values.count > 1 else { continue }
            guard lastValueWins else {
                throw .usage(
                    "Found multiple arguments for option \(flag.name), but you asked for only one")
            }
            valuesByName[flag.name] = values.suffix(1)
        }
        guard positionals.count <= maxPositionals else {
            let word = positionals[maxPositionals]
            throw .usage("\(word) is not an option" + Self.suggestion(for: word, flags))
        }
        if isHelpRequested || has("version") { return }
        for flag in flags where flag.isRequired && valuesByName[flag.name] == nil {
            throw .usage("Missing required argument \"[\(flag.name)]\"")
        }
    }

    private mutating func parseFlag(
        _ word: String, _ rest: inout ArraySlice<String>, _ flags: [Flag]
    ) throws(ToolFailure) {
        let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let given = String(parts[0])
        guard let flag = Self.find(given, flags) else {
            let name = String(given.drop { $0 == "-" })
            throw .usage("\(name) is not a recognized option" + Self.suggestion(for: name, flags))
        }
        if flag.aliases.contains(String(given.drop { $0 == "-" })),
            !deprecatedFlags.contains(where: { $0.old == given })
        {
            deprecatedFlags.append((given, "--\(flag.name)"))
        }
        order.append(flag.name)
        let attached = parts.count > 1 ? String(parts[1]) : nil
        switch flag.kind {
        case .removed(let instead):
            throw .usage("\(given) was removed. Use \(instead) instead.")
        case .boolean:
            guard attached == nil else { throw .usage("\(given) takes no value") }
            valuesByName[flag.name] = []
        case .value, .values:
            guard let value = attached ?? Self.next(&rest) else {
                throw .usage("Option \(flag.name) requires an argument")
            }
            valuesByName[flag.name, default: []].append(value)
        case .optional:
            let value = attached ?? Self.next(&rest)
            valuesByName[flag.name, default: []] += value.map { [$0] } ?? []
        case .list:
            var values = attached.map { [$0] } ?? []
            while let first = rest.first, !first.hasPrefix("--") {
                values.append(first)
                rest.removeFirst()
            }
            guard !values.isEmpty else {
                throw .usage("Option \(flag.name) requires an argument")
            }
            valuesByName[flag.name, default: []] += values
        }
    }

    /// Returns the declared flag that the argument `word` refers to. A long name may also follow a single dash, and may
    /// be abbreviated to any unambiguous prefix.
    private static func find(_ word: String, _ flags: [Flag]) -> Flag? {
        let name = word.drop { $0 == "-" }
        if !word.hasPrefix("--"), name.count == 1 { return flags.first { $0.letter == name.first } }
        if let flag = flags.first(where: { $0.name == name || $0.aliases.contains(String(name)) }) {
            return flag
        }
        let similar = flags.filter { $0.name.hasPrefix(name) }
        return similar.count == 1 ? similar[0] : nil
    }

    /// Returns a spelling suggestion for the unknown flag `name`. If `name` resembles a deprecated flag, the suggestion
    /// is that flag's current name.
    private static func suggestion(for name: String, _ flags: [Flag]) -> String {
        let flags = flags.filter { !$0.isUnavailable }
        let line = SpellingSuggestion.line(for: name, among: flags.map(\.name), prefix: "--")
        guard line.isEmpty,
            let alias = SpellingSuggestion.similar(to: name, among: flags.flatMap(\.aliases)).first,
            let flag = flags.first(where: { $0.aliases.contains(alias) })
        else { return line }
        return SpellingSuggestion.line(for: flag.name, among: [flag.name], prefix: "--")
    }

    /// Consumes the next argument as a flag's value. Returns nil if that argument is itself a flag. A negative number
    /// counts as a value.
    private static func next(_ rest: inout ArraySlice<String>) -> String? {
        guard let word = rest.first else { return nil }
        if word.hasPrefix("-"), word.count > 1, Int64(word) == nil { return nil }
        return rest.popFirst()
    }

    // MARK: Reading

    /// Whether the flag was given.
    package func has(_ name: String) -> Bool { valuesByName[name] != nil }

    var isHelpRequested: Bool { has("help") }

    /// True if the command must print a JSON document instead of text.
    package var isJSON: Bool { has("json") }

    /// Returns a copy of the arguments without the flag `name`.
    package func without(_ name: String) -> Arguments {
        var others = self
        others.valuesByName[name] = nil
        return others
    }

    /// Returns a copy of the arguments in which the flag `name` has `value`, unless the flag was given.
    package func defaulting(_ name: String, to value: String) -> Arguments {
        var others = self
        others.valuesByName[name] = valuesByName[name] ?? [value]
        return others
    }

    /// Returns a copy of the arguments in which the values of the flag `name` belong to the flag `other`.
    package func renaming(_ name: String, to other: String) -> Arguments {
        guard let values = valuesByName[name] else { return self }
        var others = without(name)
        others.valuesByName[other] = values
        return others
    }

    /// The flag's last value.
    package func value(_ name: String) -> String? { valuesByName[name]?.last }

    /// All values of the flag.
    package func values(_ name: String) -> [String] { valuesByName[name] ?? [] }

    /// Parses the flag's value as an integer within `range`. Returns nil if the flag is absent.
    package func number(
        _ name: String, in range: ClosedRange<Int64> = .min ... .max
    ) throws(ToolFailure) -> Int64? {
        guard let text = value(name) else { return nil }
        guard let number = Int64(text) else {
            throw .usage("Cannot parse argument '\(text)' of option \(name): not a number")
        }
        guard range.contains(number) else {
            throw .usage(
                "Argument \(number) of option \(name) is not between \(range.lowerBound) and "
                    + "\(range.upperBound)")
        }
        return number
    }

    /// Parses the flag's value as a limit. Returns nil if the flag is absent or negative. As in Kafka, a negative value
    /// means unlimited.
    package func limit(
        _ name: String, atMost most: Int64 = .max
    ) throws(ToolFailure) -> Int64? {
        try number(name, in: .min...most).flatMap { $0 < 0 ? nil : $0 }
    }

    /// Returns the flag's value. Throws a usage error if the flag is absent.
    package func required(_ name: String) throws(ToolFailure) -> String {
        guard let value = value(name) else {
            throw .usage("Missing required argument \"[\(name)]\"")
        }
        return value
    }

    /// Throws a usage error if both flags were given.
    package func checkMutuallyExclusive(_ a: String, _ b: String) throws(ToolFailure) {
        if has(a), has(b) { throw .usage("Option \"[\(a)]\" can't be used with option \"[\(b)]\"") }
    }

    /// Returns the one flag of `names` that was given. Throws a usage error unless exactly one was given.
    package func exactlyOne(of names: [String]) throws(ToolFailure) -> String {
        let given = names.filter(has)
        let all = names.map { "--\($0)" }.joined(separator: ", ")
        guard let first = given.first, given.count == 1 else {
            throw .usage("Command must include exactly one action: \(all)")
        }
        return first
    }
}
