/// A SASL login whose tokens come from an external service: a Kerberos KDC or an OAuth token endpoint.
public enum ExternalLogin: Hashable, Sendable {
    case kerberos(KerberosLogin)
    case oauth(OAuthTokenEndpoint)

    public var mechanism: SASLMechanism {
        switch self {
        case .kerberos: .gssapi
        case .oauth: .oauthBearer
        }
    }
}

/// The Kerberos credentials of a client or server, from the options of Java's `Krb5LoginModule`.
public struct KerberosLogin: Hashable, Sendable {
    /// The principal, such as `kafka/host@EXAMPLE.COM`. If nil, a client uses the principal of its ticket cache, and a
    /// server accepts tickets for any principal in its keytab.
    public var principal: String?
    public var usesKeytab = false
    /// The path of the keytab, or nil for the default keytab.
    public var keytab: String?
    /// Whether a client takes its ticket from a ticket cache. It falls back to the keytab if `usesKeytab` is also set.
    public var usesTicketCache = false
    /// The path of the ticket cache, or nil for the default cache.
    public var ticketCache: String?
    /// The first component of the brokers' principals [`sasl.kerberos.service.name`]. Only clients use it.
    public var serviceName = "kafka"
    /// The fraction of its lifetime after which the ticket in a ticket cache is renewed, from 0 to 1
    /// [`sasl.kerberos.ticket.renew.window.factor`].
    public var renewWindowFactor = 0.8

    public init() {}
}

/// A JWT with which a client proves its identity to a token endpoint (RFC 7523).
public enum OAuthAssertion: Hashable, Sendable {
    /// The settings of an assertion that the client signs itself. They contain a secret, so they must never be printed.
    /// The names in brackets follow `sasl.oauthbearer.assertion.`.
    public struct Signing: Hashable, Sendable {
        /// The path of the private key in PEM format [`private.key.file`].
        public var keyFile: String
        /// The passphrase of an encrypted private key [`private.key.passphrase`].
        public var passphrase: String?
        /// The signature algorithm, `RS256` or `ES256` [`algorithm`].
        public var algorithm = "RS256"
        /// The claims `iss`, `sub` and `aud` by name [`claim.iss`, `claim.sub`, `claim.aud`].
        public var claims: [String: String] = [:]
        /// The path of a JSON file with further `header` and `payload` members [`template.file`].
        public var templateFile: String?
        /// The number of seconds for which the assertion is valid [`claim.exp.seconds`].
        public var lifetimeSeconds = 300
        /// The number of seconds before its creation from which the assertion is valid [`claim.nbf.seconds`].
        public var notBeforeSeconds = 60
        /// Whether each assertion has a unique `jti` claim [`claim.jti.include`].
        public var includesID = false

        public init(keyFile: String) { self.keyFile = keyFile }
    }

    /// The path of a file in which another program keeps a valid assertion [`sasl.oauthbearer.assertion.file`].
    case file(String)
    case signed(Signing)
}

/// The settings with which a client requests access tokens (KIP-768). They contain a secret, so they must never be
/// printed.
public struct OAuthTokenEndpoint: Hashable, Sendable {
    /// The OAuth grant and the proof of the client's identity.
    public enum Grant: Hashable, Sendable {
        /// The client credentials grant with a secret (RFC 6749 §4.4).
        case clientSecret(clientID: String, secret: String)
        /// The client credentials grant with an assertion instead of a secret (RFC 7523 §2.2, KIP-1258).
        case clientAssertion(clientID: String?, OAuthAssertion)
        /// The JWT bearer grant (RFC 7523 §2.1, KIP-1139).
        case jwtBearer(OAuthAssertion)
    }

    /// The HTTP or HTTPS URL [`sasl.oauthbearer.token.endpoint.url`].
    public var url: String
    public var grant: Grant
    public var scope: String?
    /// The SASL extensions that the client sends to the broker with the token (KIP-342).
    public var extensions: [String: String] = [:]
    /// Whether the client ID and secret are URL-encoded in the Authorization header
    /// [`sasl.oauthbearer.header.urlencode`].
    public var encodesCredentials = false
    /// The TLS settings for an HTTPS URL.
    public var tls = TLSSettings()
    /// The timeout for connecting to the endpoint [`sasl.login.connect.timeout.ms`].
    public var connectTimeout = Duration.seconds(10)
    /// The additional time allowed for the response [`sasl.login.read.timeout.ms`].
    public var readTimeout = Duration.seconds(10)
    /// The initial backoff before a failed request is retried [`sasl.login.retry.backoff.ms`].
    public var retryBackoff = Duration.milliseconds(100)
    /// The time after which retries stop [`sasl.login.retry.backoff.max.ms`].
    public var retryBackoffMax = Duration.seconds(10)
    /// The fraction of its lifetime after which a token is replaced, from 0 to 1 [`sasl.login.refresh.window.factor`].
    public var refreshWindowFactor = 0.8

    public init(url: String, grant: Grant) {
        self.url = url
        self.grant = grant
    }
}
