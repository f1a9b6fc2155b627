public import Model

/// A kind of credentials with which a user can log in to the console (docs/design/tools-and-console.md).
public enum LoginMethod: Sendable {
    /// A user name and a password, for PLAIN or SCRAM.
    case password(SASLMechanism)
    /// An OAUTHBEARER token. The claim `subjectClaim` contains the user's name.
    case accessToken(subjectClaim: String)
    /// The ID and the HMAC of a delegation token (KIP-48), which Kerberos users can create for themselves.
    case delegationToken(ScramMechanism)
    /// A client certificate and its private key. The certificate must be valid according to the listener's trust store.
    case certificate(listener: String, trustStore: TLSSettings.Store?)

    /// Creates the method for one of `ClusterAccess.loginMechanisms`.
    public init(_ mechanism: SASLMechanism, subjectClaim: String?) {
        self =
            mechanism == .oauthBearer
            ? .accessToken(subjectClaim: subjectClaim ?? "sub") : .password(mechanism)
    }

    /// The value of `mechanism` in the login form.
    var name: String {
        switch self {
        case .password(let mechanism): mechanism.name
        case .accessToken: SASLMechanism.oauthBearer.name
        case .delegationToken: "DELEGATION_TOKEN"
        case .certificate: "CERTIFICATE"
        }
    }
}

/// A credential, such as a certificate, that only a node can map to a principal name.
public enum LoginCredential: Sendable {
    case delegationToken(id: Identifier)
    case certificate(subject: String, listener: String)
}
