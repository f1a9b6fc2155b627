/// Why a value is refused: the key, the value and what is allowed, in one line.
public struct SettingProblem: Error, Hashable, Sendable, CustomStringConvertible {
    public let name: String
    /// As it was written; nil if the setting is missing.
    public let value: String?
    /// What would have been right.
    public let allowed: String
    /// Of what kind of thing the setting would be, if it is none.
    private var unknownTo: String?
    /// True if the setting cannot be changed dynamically in the requested way, whatever the value.
    private var isForbiddenUpdate = false

    public init(_ name: String, value: String?, allowed: String) {
        self.name = name
        self.value = value
        self.allowed = allowed
    }

    /// A dynamic update that is not allowed for any value.
    ///
    /// - Parameter allowed: how the setting can be changed, as a phrase that follows "must be".
    public init(cannotUpdate name: String, allowed: String) {
        self.init(name, value: nil, allowed: allowed)
        isForbiddenUpdate = true
    }

    /// A topic has no such setting.
    ///
    /// - Parameter nearest: the name that may be meant.
    public init(unknownToTopics name: String, nearest: String?) {
        self.init(unknownTo: "topic", name, nearest)
    }

    /// A group has no such setting.
    ///
    /// - Parameter nearest: the name that may be meant.
    public init(unknownToGroups name: String, nearest: String?) {
        self.init(unknownTo: "group", name, nearest)
    }

    private init(unknownTo kind: String, _ name: String, _ nearest: String?) {
        self.init(
            name, value: nil,
            allowed: "a known \(kind) configuration" + (nearest.map { ", perhaps \($0)" } ?? ""))
        unknownTo = kind
    }

    /// `Invalid value 12 for configuration log.segment.bytes: must be int, at least 1048576`.
    public var description: String {
        if let unknownTo {
            return "Unknown \(unknownTo) config name: \(name); must be \(allowed)"
        }
        if isForbiddenUpdate {
            return "Cannot update these configs dynamically: \(name). It must be \(allowed)."
        }
        guard let value else { return "Missing configuration \(name): must be \(allowed)" }
        return "Invalid value \(value) for configuration \(name): must be \(allowed)"
    }
}

/// Everything wrong with a configuration, in the order of the table; never empty.
public struct InvalidConfiguration: Error, Hashable, Sendable, CustomStringConvertible {
    public let problems: [SettingProblem]

    public init(_ problems: [SettingProblem]) {
        precondition(!problems.isEmpty, "a refusal has a reason")
        self.problems = problems
    }

    /// One line for each problem.
    public var description: String {
        problems.map(\.description).joined(separator: "\n")
    }
}

extension InvalidConfiguration {
    /// The canonical texts of `overrides`: each is checked alone, in the order of names, and if nothing is wrong then,
    /// all together.
    static func accept(
        _ overrides: [String: String],
        each: (_ name: String, _ value: String) throws(SettingProblem) -> String,
        together: ([String: String]) -> [SettingProblem]
    ) throws(InvalidConfiguration) -> [String: String] {
        var problems: [SettingProblem] = []
        var accepted: [String: String] = [:]
        for (name, value) in overrides.sorted(by: { $0.key < $1.key }) {
            do throws(SettingProblem) {
                accepted[name] = try each(name, value)
            } catch {
                problems.append(error)
            }
        }
        if problems.isEmpty { problems = together(accepted) }
        guard problems.isEmpty else { throw InvalidConfiguration(problems) }
        return accepted
    }
}
