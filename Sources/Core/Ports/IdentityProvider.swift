public import Bytes
public import Model

/// A failure of Kerberos or of an OAuth token endpoint.
public struct LoginError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A message for the operator. It contains no secrets.
    public let description: String
    /// Whether the same login may succeed later, for example because the service was unreachable.
    public let isRetriable: Bool

    public init(_ description: String, isRetriable: Bool = false) {
        self.description = description
        self.isRetriable = isRetriable
    }
}

/// One side of a SASL exchange whose steps may block, and therefore run outside the event loops.
public protocol ExternalSASLExchange<Step>: AnyObject, Sendable {
    associatedtype Step: Sendable

    /// Processes the peer's token without blocking. A client's first call passes an empty token. Call it again only
    /// after `completion` has run, and never after an error.
    ///
    /// `completion` runs once, on any thread. It may not run at all if the caller releases the exchange first.
    func evaluate(
        _ token: SharedBytes, completion: @escaping @Sendable (Result<Step, LoginError>) -> Void)
}

/// A SASL token for a client to send.
public struct SASLClientToken: Hashable, Sendable {
    public let bytes: SharedBytes
    /// True if this is the client's last token.
    public let isLast: Bool

    public init(_ bytes: SharedBytes, isLast: Bool) {
        self.bytes = bytes
        self.isLast = isLast
    }
}

/// The result of one step of a GSSAPI server.
public enum KerberosServerStep: Hashable, Sendable {
    case challenge(SharedBytes)
    /// The client has proved that it is `principal`, such as `ann@EXAMPLE.COM`.
    case authenticated(principal: String)
}

/// The server side of GSSAPI for one keytab.
public protocol KerberosAcceptor: Sendable {
    /// The default realm of the Kerberos configuration, or an empty string if it has none.
    var defaultRealm: String { get }

    func makeExchange() -> any ExternalSASLExchange<KerberosServerStep>
}

/// Access to Kerberos and to OAuth token endpoints. An implementation caches and renews tickets and tokens.
public protocol IdentityProvider: AnyObject, Sendable {
    /// Returns the client side of one SASL exchange with the server `host`.
    func makeClientExchange(_ login: ExternalLogin, host: String) -> any ExternalSASLExchange<
        SASLClientToken
    >

    /// Checks that the keytab has a key for the login's principal. May block on disk I/O, but never contacts the KDC.
    func makeKerberosAcceptor(_ login: KerberosLogin) throws(LoginError) -> any KerberosAcceptor

    /// Throws unless this process may fetch tokens or signing keys from `url` and has the library to do so.
    func checkAllowed(oauthURL url: String) throws(LoginError)
}

/// A type that logs a warning when a Kafka client cannot reload its key store or trust store. Some clients have no
/// logger of their own. Such a client reports the failure to its `IdentityProvider`, if that provider adopts this
/// protocol.
public protocol RenewalFailureReporter: Sendable {
    /// Logs that a client keeps its previous credentials because their renewal has failed. Thread-safe.
    func reportRenewalFailure(_ cause: String)
}
