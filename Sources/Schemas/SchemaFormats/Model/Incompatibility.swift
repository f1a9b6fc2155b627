/// One reason why a reader's schema cannot read all data that a writer's schema permits.
public struct Incompatibility: Hashable, Sendable {
    /// The consequence of a difference between two schemas.
    public enum Severity: Hashable, Sendable {
        /// The schemas are incompatible, and the registry rejects the new schema.
        case error
        /// The schemas are formally compatible, but the change alters the meaning of data, such as a decimal's scale.
        case warning
    }

    /// The name that Confluent's registry uses for this kind of difference, such as `TYPE_MISMATCH`.
    public var kind: String
    /// The location of the difference, in the notation of the format.
    public var path: String
    /// A sentence that names the field and describes the difference.
    public var description: String
    /// A record of the writer's schema that the reader would reject or misread, as JSON. Nil if none was found.
    public var example: String?
    /// A sentence that describes a compatible way to make the change.
    public var suggestion: String
    /// Whether the difference makes the schemas incompatible, or is only a warning.
    public var severity: Severity

    /// Creates the description of a difference.
    public init(
        kind: String, path: String, description: String, example: String? = nil,
        suggestion: String, severity: Severity = .error
    ) {
        self.kind = kind
        self.path = path
        self.description = description
        self.example = example
        self.suggestion = suggestion
        self.severity = severity
    }
}

/// The registry's `compatibilityPolicy`. Only JSON Schema distinguishes the two policies.
public enum CompatibilityPolicy: String, Hashable, Sendable {
    /// The default policy, whose rules are the strictest.
    case strict = "STRICT"
    /// A policy that also permits adding optional properties to an open content model, removing properties, and closing
    /// the content model.
    case lenient = "LENIENT"
}
