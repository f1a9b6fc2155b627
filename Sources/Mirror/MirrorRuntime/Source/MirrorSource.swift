internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import MirrorCore
internal import Model
internal import Ports
internal import TextFormats

/// The validated configuration of a mirror. The mirror uses this configuration to create the clients that connect to
/// the source cluster.
struct MirrorSource {
    /// Applies a mirror's client properties, such as the TLS and SASL settings, to a client's configuration. Returns
    /// the warnings about these properties.
    typealias Configure = @Sendable (inout ClientConfiguration, Properties) throws -> [String]

    /// The time limit of a request that transfers no records.
    static let controlTimeout = Duration.seconds(5)
    /// How long the mirror waits for an unresponsive source broker before it continues without that broker.
    ///
    /// The mirror queries the source brokers in each attempt. If a broker does not respond within this time, the
    /// attempt skips the partitions that the broker leads.
    private static let failureTimeout = Duration.seconds(10)

    let definition: ClusterMirrorDefinition
    let settings: MirrorSettings
    /// The reason why this broker cannot connect to the source cluster, such as a missing truststore. The broker can
    /// still coordinate a failover.
    private(set) var clientProblem: String?
    private(set) var warnings: [String] = []
    private let client: ClientConfiguration
    private let runtime: ClientRuntime

    init(
        _ definition: ClusterMirrorDefinition, named name: Identifier, runtime: ClientRuntime,
        configure: Configure
    )
        throws(MirrorError)
    {
        (self.definition, self.runtime) = (definition, runtime)
        settings = try MirrorSettings(definition)
        let properties = definition.allProperties
        guard let servers = properties["bootstrap.servers"] else {
            throw MirrorError(
                "The mirror's properties lack bootstrap.servers, the addresses of the source.",
                code: .invalidConfig)
        }
        var client = ClientConfiguration(bootstrapServers: [])
        client.clientID = Identifier("martlet-mirror-\(name.text.prefix(255))")
        do {
            warnings = try configure(&client, properties)
            client.bootstrapServers = try ServerAddress.list(servers)
        } catch {
            // The properties have failed to load, so the client may lack its security settings. Give the client no
            // addresses, so that it cannot open an insecure connection.
            client.bootstrapServers = []
            clientProblem = "The mirror's properties cannot be used: \(error)"
        }
        self.client = client
    }

    /// Creates a client of the source cluster. The client's metadata includes only the topics that `matches` accepts,
    /// `__consumer_offsets` and `__transaction_state`.
    func makeClient(
        timeout: Duration? = controlTimeout, matches: @escaping (Identifier) -> Bool = { _ in true }
    )
        -> SourceCluster
    {
        var client = client
        client.operationTimeout = timeout ?? client.operationTimeout
        return SourceCluster(
            client, runtime: runtime, selection: TopicSelection(matches: matches),
            failureTimeout: Self.failureTimeout)
    }
}

extension SourceCluster {
    /// Reads the source cluster's topics and partition leaders. Fails if the cluster ID in the response is not
    /// `clusterID`.
    func topology(ofCluster clusterID: String, then: @escaping Completion<ClusterTopology>) {
        topology { [self] result in
            switch result {
            case .success(let found) where found.clusterID == clusterID: then(result)
            case .success(let found):
                let message =
                    "The source's addresses now belong to cluster \(found.clusterID) instead of "
                    + "\(clusterID). Correct bootstrap.servers with --alter."
                then(.failure(BackupError(message)))
            case .failure(let error):
                changeTopologySource()
                then(.failure(BackupError("The source is unavailable. \(error)")))
            }
        }
    }
}
