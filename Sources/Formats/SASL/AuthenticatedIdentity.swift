public import Bytes
public import Cryptography
public import Model

/// The identity of an authenticated client.
public struct AuthenticatedIdentity: Hashable, Sendable {
    /// The principal, such as `User:ann`.
    public let principal: Identifier
    /// When the client's credential expires, or nil if it does not.
    public let expiry: Timestamp?
    /// Whether the client authenticated with a delegation token. Such a client may not manage tokens (KIP-48).
    public let isTokenAuthenticated: Bool

    public init(principal: Identifier, expiry: Timestamp? = nil, isTokenAuthenticated: Bool = false)
    {
        self.principal = principal
        self.expiry = expiry
        self.isTokenAuthenticated = isTokenAuthenticated
    }
}

/// A failed authentication, as seen by the server.
public struct ServerAuthenticationError: Error, Hashable, Sendable {
    /// The message for the client, or nil for the generic message about invalid credentials.
    public let clientMessage: String?
    /// The detailed cause, for the server log.
    public let cause: String

    public init(clientMessage: String? = nil, cause: String) {
        self.clientMessage = clientMessage
        self.cause = cause
    }

    /// Creates a failure whose cause is safe to send to the client.
    static func clientVisible(_ message: String) -> ServerAuthenticationError {
        ServerAuthenticationError(clientMessage: message, cause: message)
    }
}

/// The stored credential against which the server verifies a SCRAM client.
public struct ScramCredential: Sendable {
    public let keys: ScramKeys
    public let salt: SharedBytes
    public let iterations: Int32
    /// The identity of a client that authenticates with this credential.
    public let identity: AuthenticatedIdentity

    public init(
        keys: ScramKeys, salt: SharedBytes, iterations: Int32, identity: AuthenticatedIdentity
    ) {
        self.keys = keys
        self.salt = salt
        self.iterations = iterations
        self.identity = identity
    }
}

/// The key for looking up a SCRAM credential.
public struct ScramLookupKey: Hashable, Sendable {
    /// A user's name, or the id of a delegation token.
    public let name: Identifier
    public let mechanism: ScramMechanism
    public let isToken: Bool

    public init(name: Identifier, mechanism: ScramMechanism, isToken: Bool = false) {
        self.name = name
        self.mechanism = mechanism
        self.isToken = isToken
    }
}

/// The server's current credentials, signing keys and time, used to verify a client's message.
public struct SASLServerContext {
    /// Looks up the SCRAM credential of a user or delegation token. For an unknown name it returns a decoy that matches
    /// no password, which prevents user enumeration.
    public let credential: (ScramLookupKey) -> ScramCredential
    /// The public keys for verifying OAUTHBEARER tokens.
    public let tokenKeys: JWKS
    public let now: Timestamp

    public init(
        credential: @escaping (ScramLookupKey) -> ScramCredential, tokenKeys: JWKS, now: Timestamp
    ) {
        self.credential = credential
        self.tokenKeys = tokenKeys
        self.now = now
    }
}
