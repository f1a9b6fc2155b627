public import Model
public import SASL

/// How clients log in to one listener.
public struct LoginTerms: Sendable {
    /// In the order in which clients are told of them; never empty.
    public let mechanisms: [SASLMechanism]
    /// Those of PLAIN, by user.
    public let passwords: [Identifier: String]
    /// What a token of OAUTHBEARER must say.
    public let tokens: TokenRules
    /// How long a session may last at most, by mechanism; absent for as long as the connection (KIP-368).
    public let sessionMax: [SASLMechanism: Duration]

    public init(
        mechanisms: [SASLMechanism], passwords: [Identifier: String] = [:],
        tokens: TokenRules = TokenRules(), sessionMax: [SASLMechanism: Duration] = [:]
    ) {
        precondition(!mechanisms.isEmpty, "nobody could log in")
        self.mechanisms = mechanisms
        self.passwords = passwords
        self.tokens = tokens
        self.sessionMax = sessionMax
    }
}
