/// A schema that cannot be parsed, refers to something that does not exist, or exceeds a limit.
public struct SchemaError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The cause, with its position in the schema if the position is known.
    public var description: String

    /// Creates an error with the reason why a schema was rejected.
    public init(_ description: String) { self.description = description }
}

/// A payload or a value that is malformed, does not match its schema, or exceeds a limit.
public struct PayloadError: Error, Hashable, Sendable, CustomStringConvertible {
    private let reason: String
    /// The names of the enclosing fields, from the innermost outward.
    private var fields: [String] = []

    /// Creates an error with the reason why a value or a payload was rejected.
    public init(_ reason: String) { self.reason = reason }

    /// The cause, preceded by the path of the field if the error concerns a field.
    public var description: String {
        fields.isEmpty ? reason : "Field '\(fieldPath(fields.reversed()))': \(reason)"
    }

    /// Returns this error with the name of an enclosing field added to its path.
    package func inside(_ field: String) -> PayloadError {
        var error = self
        error.fields.append(field)
        return error
    }
}

/// Joins the names of nested fields for a message, and abbreviates a long path.
func fieldPath(_ names: [String]) -> String {
    let shownMax = 8
    return (names.count > shownMax ? "..." : "") + names.suffix(shownMax).joined(separator: ".")
}
