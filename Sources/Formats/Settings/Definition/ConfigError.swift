/// A validation error of one setting. Kafka's equivalent is `ConfigException`.
public struct ConfigError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The name of the setting.
    public var name: String
    /// The text for the user, which names the setting. It never contains a secret.
    public var message: String
    /// The value as configured, or nil if the setting is missing or if only `message` contains the value.
    public let value: String?
    /// A description of the allowed values that can follow "must be".
    public let allowed: String

    /// Creates an error with a message of its own, which is a complete sentence.
    public init(_ name: String, _ message: String, allowed: String = "valid") {
        (self.name, self.message, value, self.allowed) = (name, message, nil, allowed)
    }

    /// Creates an error with a message such as `Invalid value 12 for configuration log.segment.bytes: must be of type
    /// int, at least 1048576`.
    public init(_ name: String, value: String?, allowed: String) {
        let subject = value.map { "Invalid value \($0) for" } ?? "Missing"
        message = "\(subject) configuration \(name): must be \(allowed)"
        (self.name, self.value, self.allowed) = (name, value, allowed)
    }

    public var description: String { message }
}
