public import Bytes
public import Cryptography
public import Model

/// Who somebody has proved to be.
public struct ProvenIdentity: Hashable, Sendable {
    /// As `User:ann`.
    public let principal: Identifier
    /// From then on what he has shown is worth nothing.
    public let expiry: Timestamp?
    /// By a delegation token, which gives no right to tokens (KIP-48).
    public let isByToken: Bool

    public init(principal: Identifier, expiry: Timestamp? = nil, isByToken: Bool = false) {
        self.principal = principal
        self.expiry = expiry
        self.isByToken = isByToken
    }
}

/// Why somebody is not let in.
public struct LoginRefusal: Error, Hashable, Sendable {
    /// What is told to him; nil for the words that are the same for every wrong credential.
    public let told: String?
    /// What the server's log says.
    public let cause: String

    public init(told: String? = nil, cause: String) {
        self.told = told
        self.cause = cause
    }

    /// He may know it too.
    static func open(_ words: String) -> LoginRefusal { LoginRefusal(told: words, cause: words) }
}

/// What a server compares a SCRAM login with.
public struct ScramCredential: Sendable {
    public let keys: ScramKeys
    public let salt: SharedBytes
    public let iterations: Int32
    /// Who a client is that knows the password.
    public let identity: ProvenIdentity

    public init(
        keys: ScramKeys, salt: SharedBytes, iterations: Int32, identity: ProvenIdentity
    ) {
        self.keys = keys
        self.salt = salt
        self.iterations = iterations
        self.identity = identity
    }
}

/// Whose credential is asked for.
public struct ScramName: Hashable, Sendable {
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

/// What a server knows at the moment at which it looks at what a client shows.
public struct LoginKnowledge {
    /// The credential of that name. For one that there is not it is a decoy, which no password fits: strangers shall
    /// not find out who has one.
    public let credential: (ScramName) -> ScramCredential
    /// The keys that tokens are signed with.
    public let tokenKeys: WebKeySet
    public let now: Timestamp

    public init(
        credential: @escaping (ScramName) -> ScramCredential, tokenKeys: WebKeySet, now: Timestamp
    ) {
        self.credential = credential
        self.tokenKeys = tokenKeys
        self.now = now
    }
}
