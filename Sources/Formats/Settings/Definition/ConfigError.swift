/// A validation error for one setting, with its name, its value and the allowed values. Kafka's equivalent is
/// `ConfigException`.
public struct ConfigError: Error, Hashable, Sendable, CustomStringConvertible {
    public let name: String
    /// The value as configured, or nil if the setting is missing.
    public let value: String?
    /// A description of the allowed values.
    public let allowed: String
    /// For an error about an unknown setting name, the resource type (topic or group) that has no such setting.
    private var unknownTo: String?
    /// True if the dynamic update itself is not allowed for this setting, as opposed to its value being invalid.
    private var isForbiddenUpdate = false

    public init(_ name: String, value: String?, allowed: String) {
        self.name = name
        self.value = value
        self.allowed = allowed
    }

    /// Creates the error for a dynamic update that is not allowed for this setting, regardless of the new value.
    ///
    /// - Parameter allowed: how the setting can be changed, as a phrase that follows "must be".
    public init(cannotUpdate name: String, allowed: String) {
        self.init(name, value: nil, allowed: allowed)
        isForbiddenUpdate = true
    }

    /// Creates the error for an unknown topic setting.
    ///
    /// - Parameter nearest: A similar known name to suggest.
    public init(unknownToTopics name: String, nearest: String?) {
        self.init(unknownTo: "topic", name, nearest)
    }

    /// Creates the error for an unknown group setting.
    ///
    /// - Parameter nearest: A similar known name to suggest.
    public init(unknownToGroups name: String, nearest: String?) {
        self.init(unknownTo: "group", name, nearest)
    }

    private init(unknownTo kind: String, _ name: String, _ nearest: String?) {
        self.init(
            name, value: nil,
            allowed: "a known \(kind) configuration" + (nearest.map { ", perhaps \($0)" } ?? ""))
        unknownTo = kind
    }

    /// The error message, such as `Invalid value 12 for configuration log.segment.bytes: must be of type int, at
    /// least 1048576`.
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

/// An error that lists all problems found in a configuration. The list is never empty.
public struct InvalidConfiguration: Error, Hashable, Sendable, CustomStringConvertible {
    public let problems: [ConfigError]

    public init(_ problems: [ConfigError]) {
        precondition(!problems.isEmpty, "at least one problem is required")
        self.problems = problems
    }

    /// The error messages of all problems, one per line.
    public var description: String {
        problems.map(\.description).joined(separator: "\n")
    }
}

extension InvalidConfiguration {
    /// Validates each configuration override in name order. If all are valid, it also checks them for conflicts with
    /// each other. Returns the canonical values.
    static func validateOverrides(
        _ overrides: [String: String],
        each: (_ name: String, _ value: String) throws(ConfigError) -> String,
        together: ([String: String]) -> [ConfigError]
    ) throws(InvalidConfiguration) -> [String: String] {
        var problems: [ConfigError] = []
        var accepted: [String: String] = [:]
        for (name, value) in overrides.sorted(by: { $0.key < $1.key }) {
            do throws(ConfigError) {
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
