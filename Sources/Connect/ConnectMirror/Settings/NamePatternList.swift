internal import ConnectAPI
internal import Patterns

/// A list of names or regular expressions, which must match a whole name. An empty list matches nothing.
struct NamePatternList: Sendable {
    private let pattern: CapturingPattern?

    init(_ entries: [String]) throws(InvalidValue) {
        do {
            pattern = entries.isEmpty ? nil : try CapturingPattern(entries.joined(separator: "|"))
        } catch {
            throw InvalidValue("The value must be a list of regular expressions: \(error)")
        }
    }

    func matches(_ name: String) throws(ConnectError) -> Bool {
        do { return try pattern?.matches(name) ?? false } catch {
            throw ConnectError(
                .config,
                "An include or exclude pattern cannot be applied to the name '\(name)': \(error)",
                remedy: "Simplify the regular expressions in the include and exclude lists.")
        }
    }
}

/// An include list and an exclude list. The exclude list takes precedence.
struct NameFilter: Sendable {
    let include: NamePatternList
    let exclude: NamePatternList

    func accepts(_ name: String) throws(ConnectError) -> Bool {
        try exclude.matches(name) ? false : include.matches(name)
    }
}
