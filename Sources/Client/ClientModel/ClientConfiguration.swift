public import Model
public import SASL

/// The connection, security and timeout settings common to all clients. Names in brackets are the corresponding Kafka
/// client properties.
public struct ClientConfiguration: Hashable, Sendable {
    /// The kind of node that the bootstrap addresses point to.
    public enum EndpointType: Hashable, Sendable {
        case brokers
        /// Controllers of the metadata quorum (`bootstrap.controllers`, KIP-919).
        case controllers
    }

    /// The servers used for the initial connection, and again when every known node has failed [`bootstrap.servers`].
    public var bootstrapServers: [ServerAddress]
    public var endpointType: EndpointType = .brokers
    /// The TLS settings for all connections, or nil for plaintext [`security.protocol`, `ssl.*`].
    public var tls: TLSSettings?
    /// The SASL credentials [`sasl.mechanism`, `sasl.jaas.config`]. Nil disables SASL authentication
    /// [`security.protocol` without SASL].
    public var credentials: ClientCredentials?
    /// The client ID sent in every request header [`client.id`].
    public var clientID: Identifier = "martlet"
    /// How long the client waits for a response before it closes the connection [`request.timeout.ms`].
    public var requestTimeout: Duration = .seconds(30)
    /// The timeout of an operation, including all retries [`default.api.timeout.ms`].
    public var operationTimeout: Duration = .seconds(60)
    /// The timeout for establishing a connection [`socket.connection.setup.timeout.ms`].
    public var connectTimeout: Duration = .seconds(10)
    /// The timeout of the ApiVersions request that starts every connection. The kernel accepts connections even for a
    /// hung process, so this timeout must be short for the client to try another server in time.
    public var apiVersionsTimeout: Duration = .seconds(2)
    /// How long a request may be in flight before the client refreshes its metadata. The server may be hung, and
    /// another node may have taken over its role.
    public var slowResponseThreshold: Duration = .seconds(1)
    /// The initial backoff before reconnecting to a server. It doubles with each failure [`reconnect.backoff.ms`].
    public var reconnectBackoff: Duration = .milliseconds(50)
    /// The maximum reconnect backoff [`reconnect.backoff.max.ms`].
    public var reconnectBackoffMax: Duration = .seconds(1)
    /// The initial backoff before retrying a request. It doubles with each failure [`retry.backoff.ms`].
    public var retryBackoff: Duration = .milliseconds(100)
    /// The maximum retry backoff [`retry.backoff.max.ms`].
    public var retryBackoffMax: Duration = .seconds(1)
    /// The age at which the client refreshes its metadata [`metadata.max.age.ms`].
    public var metadataMaxAge: Duration = .minutes(5)
    /// The maximum response size in bytes. The client closes the connection if a response is larger.
    public var responseBytesMax = Int(Int32.max)
    /// The maximum number of queued and in-flight requests per server. Further requests fail.
    public var requestsPerServerMax: Int = 1_000

    /// If true, an `Admin` sends every request to the first bootstrap server, without retries and without fetching
    /// metadata. Health checks use this to test one specific server.
    public var isDirect = false

    public init(bootstrapServers: [ServerAddress]) {
        self.bootstrapServers = bootstrapServers
    }
}
