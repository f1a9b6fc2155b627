public import Model
public import SASL

/// The SASL configuration of one listener.
public struct SASLListenerConfig: Sendable {
    /// The enabled mechanisms, in the order advertised to clients. The list is never empty.
    public let mechanisms: [SASLMechanism]
    /// The PLAIN passwords by user name.
    public let passwords: [Identifier: String]
    /// The validation rules for OAUTHBEARER tokens.
    public let tokens: JWTValidationRules
    /// The maximum session lifetime for each mechanism (KIP-368). A mechanism without an entry has no configured limit.
    public let sessionLifetimeMax: [SASLMechanism: Duration]

    public init(
        mechanisms: [SASLMechanism], passwords: [Identifier: String] = [:],
        tokens: JWTValidationRules = JWTValidationRules(),
        sessionLifetimeMax: [SASLMechanism: Duration] = [:]
    ) {
        precondition(!mechanisms.isEmpty, "a SASL listener needs at least one mechanism")
        self.mechanisms = mechanisms
        self.passwords = passwords
        self.tokens = tokens
        self.sessionLifetimeMax = sessionLifetimeMax
    }
}
