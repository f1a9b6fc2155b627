public import HTTPClient
public import Model
internal import Platform
public import Ports
internal import Synchronization

/// The URLs from which a process may fetch OAuth tokens and signing keys. The restriction keeps a user who may change
/// settings from directing requests, and client secrets, to other servers (CVE-2025-27817).
public enum AllowedOAuthURLs: Hashable, Sendable {
    /// No restriction, for a program whose settings all come from its operator.
    case all
    case only(Set<String>)

    /// The Java system property that lists the URLs in Kafka.
    public static let propertyName = "org.apache.kafka.sasl.oauthbearer.allowed.urls"

    func check(_ url: String) throws(LoginError) {
        guard case .only(let urls) = self, !urls.contains(url) else { return }
        throw LoginError(
            "The URL \(url) is not allowed. To allow it, add -D\(Self.propertyName)=\(url) to "
                + "KAFKA_OPTS. Separate several URLs with commas.")
    }
}

/// The `IdentityProvider` that uses MIT krb5 and libcurl. It loads no library and starts no thread until it is used.
public final class LinuxIdentityProvider: IdentityProvider {
    /// The maximum number of pending Kerberos steps, for clients and for servers.
    private static let pendingMax = 4_096
    /// The maximum number of OAuth clients with a cached token. The cache is cleared when it reaches this size.
    private static let tokenCachesMax = 256

    private let serverPool = BoundedWorkerPool(
        name: "kerberos-server", threadsMax: 2, pendingMax: LinuxIdentityProvider.pendingMax)
    /// One thread, so that concurrent connections share one request to the KDC.
    private let clientPool = BoundedWorkerPool(
        name: "kerberos-client", threadsMax: 1, pendingMax: LinuxIdentityProvider.pendingMax)
    private let renewer: TicketRenewer
    private let tokenCaches = Mutex<[OAuthTokenEndpoint: OAuthTokenCache]>([:])
    private let http: CurlHTTPClient
    private let allowedURLs: AllowedOAuthURLs
    private let warn: @Sendable (String) -> Void

    /// - Parameter warn: Called on any thread when a Kerberos ticket, an OAuth token or a client's key store cannot be
    ///   renewed.
    public init(
        http: CurlHTTPClient = CurlHTTPClient(), allowedURLs: AllowedOAuthURLs,
        warn: @escaping @Sendable (String) -> Void
    ) {
        self.http = http
        self.allowedURLs = allowedURLs
        self.warn = warn
        renewer = TicketRenewer(warn: warn)
    }

    public func makeClientExchange(
        _ login: ExternalLogin, host: String
    ) -> any ExternalSASLExchange<SASLClientToken> {
        switch login {
        case .kerberos(let login):
            return BlockingExchange(
                GSSAPIClient(login, host: host, renewer: renewer), on: clientPool)
        case .oauth(let endpoint):
            let cache = tokenCache(for: endpoint)
            return BlockingExchange(
                OAuthBearerClient(cache: cache, allowedURLs: allowedURLs), on: cache.pool)
        }
    }

    public func makeKerberosAcceptor(
        _ login: KerberosLogin
    ) throws(LoginError) -> any KerberosAcceptor {
        try KeytabAcceptor(login, on: serverPool)
    }

    public func checkAllowed(oauthURL url: String) throws(LoginError) {
        try allowedURLs.check(url)
        // Without libcurl the node would start and then fail every authentication.
        do throws(HTTPClientError) {
            try http.checkAvailable()
        } catch {
            throw LoginError(error.description)
        }
    }

    private func tokenCache(for endpoint: OAuthTokenEndpoint) -> OAuthTokenCache {
        tokenCaches.withLock { caches in
            if let cache = caches[endpoint] { return cache }
            if caches.count >= Self.tokenCachesMax { caches.removeAll() }
            let cache = OAuthTokenCache(endpoint, http: http, warn: warn)
            caches[endpoint] = cache
            return cache
        }
    }
}

extension LinuxIdentityProvider: RenewalFailureReporter {
    public func reportRenewalFailure(_ cause: String) { warn(cause) }
}
