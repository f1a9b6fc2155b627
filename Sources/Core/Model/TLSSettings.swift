/// The TLS configuration of one endpoint, from Kafka's `ssl.*` settings: its key store, trust store, protocol versions
/// and cipher suites. It contains keys and passwords, so it must never be printed.
public struct TLSSettings: Hashable, Sendable {
    /// The source of a key store or trust store.
    public enum Store: Hashable, Sendable {
        /// A PEM file, with the password that decrypts its private key.
        case pemFile(String, password: String?)
        /// Inline PEM text, with the password that decrypts its private key.
        case pemText(String, password: String?)
        /// A PKCS#12, JKS or JCEKS file, with the password of the store. The content determines the format.
        case pkcs12File(String, password: String?)
    }

    /// The server's policy for client certificates (`ssl.client.auth`).
    public enum ClientCertificate: String, Hashable, Sendable {
        case none
        /// The server requests a certificate, but also accepts clients without one.
        case requested
        case required
    }

    /// The side that an endpoint takes in handshakes. The role determines which certificates the endpoint can use.
    package enum Role: Hashable, Sendable {
        case client
        case server
        /// The server of the controller quorum's listener, and a client of the other controllers if there are any.
        case controller
        /// The server of the inter-broker listener, and a client of the other brokers.
        case interBroker
    }

    public enum Version: String, Hashable, Sendable, CaseIterable {
        case tls12 = "TLSv1.2"
        case tls13 = "TLSv1.3"
    }

    /// The key store: the private key and its certificate chain, leaf certificate first. A server requires one.
    public var keyStore: Store?
    /// The password of the private keys in a JKS or JCEKS key store, or nil if it is the password of the store.
    public var keyPassword: String?
    /// The trust store, or nil to use the system's certificate authorities.
    public var trustStore: Store?
    package var role = Role.client
    public var clientCertificate = ClientCertificate.none
    public var versions = Set(Version.allCases)
    /// Standard cipher suite names (`TLS_AES_256_GCM_SHA384`) in order of preference. Empty uses the library's
    /// defaults.
    public var cipherSuites: [String] = []
    /// Whether the endpoint's own certificate must validate against `trustStore`. Nodes that share these settings would
    /// reject each other's certificate if it did not.
    public var verifiesOwnCertificate = false
    /// Whether hostname verification of the server's certificate is enabled.
    public var checksHostNames = true
    /// Whether a reloaded certificate may have a different subject (`ssl.allow.dn.changes`).
    public var allowsDNChanges = false
    /// Whether a reloaded certificate may omit subject alternative names of the old one (`ssl.allow.san.changes`).
    public var allowsSANChanges = false

    public init() {}
}
