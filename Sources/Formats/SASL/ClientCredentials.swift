internal import Bytes
public import Model
internal import TextFormats

/// A client's SASL credentials, as configured by `sasl.mechanism` and `sasl.jaas.config`.
public enum ClientCredentials: Hashable, Sendable {
    case plain(user: String, password: String)
    /// SCRAM credentials. If `isToken` is true, `user` is a delegation token id and `password` is the token's HMAC
    /// (KIP-48).
    case scram(ScramMechanism, user: String, password: String, isToken: Bool)
    case token(BearerToken)
    /// A Kerberos login, or an OAuth client that gets its tokens from a token endpoint.
    case external(ExternalLogin)

    public var mechanism: SASLMechanism {
        switch self {
        case .plain: .plain
        case .scram(let mechanism, _, _, _): .scram(mechanism)
        case .token: .oauthBearer
        case .external(let login): login.mechanism
        }
    }

    /// An error for a missing or invalid login module option.
    public struct InvalidOption: Error, Hashable, Sendable, CustomStringConvertible {
        public let description: String

        public init(_ description: String) { self.description = description }
    }

    /// Creates credentials that need no external service. For GSSAPI and token endpoints, use `external`.
    ///
    /// - Parameters:
    ///   - options: The options of the JAAS login module.
    ///   - token: The issued OAUTHBEARER token, or nil if the options describe an unsigned token.
    public init(
        _ mechanism: SASLMechanism, options: [Identifier: String], token: String? = nil
    ) throws(InvalidOption) {
        guard mechanism != .gssapi else { throw InvalidOption("GSSAPI needs a Kerberos login") }
        if mechanism == .oauthBearer {
            if let token {
                self = .token(.issued(token))
            } else {
                self = .token(.unsigned(try UnsignedToken(options)))
            }
            return
        }
        guard let user = options["username"], !user.isEmpty else {
            throw InvalidOption("the login module has no username=\"…\"")
        }
        guard let password = options["password"], !password.isEmpty else {
            throw InvalidOption("the login module has no password=\"…\"")
        }
        guard case .scram(let mechanism) = mechanism else {
            self = .plain(user: user, password: password)
            return
        }
        let isToken = options["tokenauth"]?.lowercased() == "true"
        self = .scram(mechanism, user: user, password: password, isToken: isToken)
    }
}

/// The source of a client's OAUTHBEARER token.
public enum BearerToken: Hashable, Sendable {
    /// A token issued by an identity provider.
    case issued(String)
    /// An OAUTHBEARER token that the application refreshes before it expires. Each authentication uses the current
    /// token.
    case renewable(BearerTokenSource)
    /// An unsigned token that the client creates itself, for development only (KIP-255).
    case unsigned(UnsignedToken)

    func text(at now: Timestamp) -> String {
        switch self {
        case .issued(let text): text
        case .renewable(let source): source.current()
        case .unsigned(let token): token.text(at: now)
        }
    }
}

/// A provider of OAUTHBEARER tokens. Its closure `current` returns the current token without blocking. Two providers
/// are equal only if they are the same object.
public final class BearerTokenSource: Hashable, Sendable {
    public let current: @Sendable () -> String

    public init(current: @escaping @Sendable () -> String) { self.current = current }

    public static func == (first: BearerTokenSource, second: BearerTokenSource) -> Bool {
        first === second
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

/// An unsigned JWT, configured by Kafka's `unsecuredLogin…` options.
public struct UnsignedToken: Hashable, Sendable {
    private var stringClaims: [String: String] = [:]
    private var listClaims: [String: [String]] = [:]
    private var lifetime: Int64 = 3600

    init(_ options: [Identifier: String]) throws(ClientCredentials.InvalidOption) {
        for (option, value) in options {
            if option.hasPrefix("unsecuredLoginStringClaim_") {
                stringClaims[String(option.text.dropFirst("unsecuredLoginStringClaim_".count))] =
                    value
            } else if option.hasPrefix("unsecuredLoginListClaim_") {
                // The value's first character is the list delimiter.
                let parts = value.first.map { value.dropFirst().split(separator: $0) } ?? []
                listClaims[String(option.text.dropFirst("unsecuredLoginListClaim_".count))] =
                    parts.map { String($0) }
            } else if option == "unsecuredLoginLifetimeSeconds" {
                guard let seconds = Int64(value), (1...1 << 32).contains(seconds) else {
                    throw .init("unsecuredLoginLifetimeSeconds must be a positive integer")
                }
                lifetime = seconds
            }
        }
        guard stringClaims[options["unsecuredLoginPrincipalClaimName"] ?? "sub"]?.isEmpty == false
        else {
            throw .init(
                "No OAUTHBEARER token is configured. "
                    + "Set sasl.oauthbearer.token.endpoint.url, or for development set "
                    + "unsecuredLoginStringClaim_sub=\"…\" in the login module.")
        }
    }

    func text(at now: Timestamp) -> String {
        var claims = JSONWriter()
        claims.beginObject()
        for (name, value) in stringClaims.sorted(by: { $0.key < $1.key }) {
            claims.name(name)
            claims.string(value)
        }
        for (name, values) in listClaims.sorted(by: { $0.key < $1.key }) {
            claims.name(name)
            claims.beginArray()
            for value in values { claims.string(value) }
            claims.endArray()
        }
        let seconds = now.rawValue / 1000
        claims.name("iat")
        claims.integer(seconds)
        claims.name("exp")
        claims.integer(seconds + lifetime)
        claims.endObject()
        let parts = [#"{"alg":"none"}"#, claims.text].map { SharedBytes(utf8: $0).base64URL }
        return parts.joined(separator: ".") + "."
    }
}
