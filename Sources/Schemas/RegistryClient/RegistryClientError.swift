/// An error from a schema registry request, or from using the schema that the registry returned.
public struct RegistryClientError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The category of a registry client error.
    public enum Kind: Hashable, Sendable {
        /// The registry rejected the request. The first three digits of `code` are the HTTP status.
        case rejected(code: Int)
        /// Every registry instance was unreachable or reported a temporary failure, and no retries remain.
        case unavailable
        /// A setting is invalid, the TLS handshake failed, or the HTTP library is not installed.
        case invalidConfiguration
        /// The registry's response does not have the format that the REST API specifies.
        case invalidResponse
        /// A schema or one of its references cannot be used.
        case invalidSchema
        /// A key or value has no schema ID, or does not match its schema.
        case invalidPayload
    }

    /// The category of the error.
    public let kind: Kind
    /// The cause of the error. The text contains no credentials.
    public let description: String

    /// Creates an error from its category and its cause.
    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// Whether the same operation may succeed later.
    public var isRetriable: Bool { kind == .unavailable }

    /// The registry's `error_code`, such as 40401 for an unknown subject.
    public var errorCode: Int? {
        if case .rejected(let code) = kind { code } else { nil }
    }
}
