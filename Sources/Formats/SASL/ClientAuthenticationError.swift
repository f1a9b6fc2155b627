public import Model

/// A client's authentication failure. It is not retriable with the same credentials.
public struct ClientAuthenticationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The server's error code, or `.none` if the client aborted the exchange.
    public let code: ErrorCode
    /// The error message. It never contains a secret.
    public let description: String

    init(_ code: ErrorCode, _ description: String) {
        self.code = code
        self.description = description
    }

    /// Creates a failure that the client detected itself.
    public init(_ description: String) { self.init(.none, description) }

    static let malformed = ClientAuthenticationError("the server sent a malformed SASL response")
}
