/// A supported SASL authentication mechanism (RFC 4422).
public enum SASLMechanism: Hashable, Sendable {
    /// Authentication with a user name and password (RFC 4616).
    case plain
    /// A challenge-response proof of the password, which is never sent (RFC 5802).
    case scram(ScramMechanism)
    /// Authentication with a signed OAuth 2 bearer token from an identity provider (RFC 7628).
    case oauthBearer
    /// Authentication with a Kerberos ticket (RFC 4752).
    case gssapi

    /// All mechanisms, in the order in which they are advertised.
    public static let all: [SASLMechanism] =
        [.plain] + ScramMechanism.allCases.map { SASLMechanism.scram($0) } + [
            .oauthBearer, .gssapi,
        ]

    /// The SASL mechanism name.
    public var name: String {
        switch self {
        case .plain: "PLAIN"
        case .scram(let mechanism): mechanism.name
        case .oauthBearer: "OAUTHBEARER"
        case .gssapi: "GSSAPI"
        }
    }

    public init?(name: String) {
        guard let found = Self.all.first(where: { $0.name == name }) else { return nil }
        self = found
    }
}
