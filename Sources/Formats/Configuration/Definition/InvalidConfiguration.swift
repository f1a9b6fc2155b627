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

extension ConfigError {
    /// Creates the error for a dynamic update that is not allowed for this setting, regardless of the new value.
    ///
    /// - Parameter allowed: how the setting can be changed, as a phrase that follows "must be".
    public init(cannotUpdate name: String, allowed: String) {
        let message = "Cannot update these configs dynamically: [\(name)]. It must be \(allowed)."
        self.init(name, message, allowed: allowed)
    }

    /// Creates the error for a name that is not in `table`, which defines the settings of a topic or a group.
    init(unknown name: String, to resource: String, in table: [Setting]) {
        let nearest = table.nearestName(to: name)
        let allowed =
            "a known \(resource) configuration" + (nearest.map { ", perhaps \($0)" } ?? "")
        self.init(
            name, "Unknown \(resource) config name: \(name); must be \(allowed)", allowed: allowed)
    }
}
