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

/// The settings of the OAuth client credentials grant (RFC 6749 §4.4, KIP-768). It contains a secret, so it must never
/// be printed.
public struct OAuthTokenEndpoint: Hashable, Sendable {
    /// The HTTP or HTTPS URL [`sasl.oauthbearer.token.endpoint.url`].
    public var url: String
    public var clientID: String
    public var clientSecret: String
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

    public init(url: String, clientID: String, clientSecret: String) {
        self.url = url
        self.clientID = clientID
        self.clientSecret = clientSecret
    }
}
