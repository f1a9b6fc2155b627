/// A schema that cannot be parsed, refers to something that does not exist, or exceeds a limit.
public struct SchemaError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The cause, with its position in the schema if there is one.
    public var description: String

    public init(_ description: String) { self.description = description }
}

/// A payload or a value that is malformed, does not match its schema, or exceeds a limit.
public struct PayloadError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The cause, with the path of the field if there is one.
    public var description: String

    public init(_ description: String) { self.description = description }
}
