/// A validation error of one setting. A plug-in returns these errors from `validate` instead of throwing them.
public typealias ConfigProblem = ConfigError

extension ConnectError {
    /// Creates an error of the kind `config` that lists `problems`.
    public init(_ problems: [ConfigProblem]) {
        self.init(.config, problems.map(\.message).joined(separator: " "))
    }
}

extension ConfigDefinition {
    /// Validates `properties`, and returns the configuration that they define.
    ///
    /// - Throws: An error of the kind `config` that lists all problems.
    public func parse(_ properties: [String: String]) throws(ConnectError) -> Config {
        let problems = validate(properties)
        guard problems.isEmpty else { throw ConnectError(problems) }
        return Config(validated: properties, by: self)
    }
}
