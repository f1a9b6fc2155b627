internal import Client
public import ClientSetup
public import Configuration
public import Model
public import Ports
internal import RegistryCore
internal import RegistryService
internal import Synchronization
public import Telemetry
internal import TextFormats

/// The schema registry inside a broker. It serves the REST API if `schema.registry.listeners` is set, and it is the
/// broker's `SchemaDirectory` in any case. Without listeners, it starts nothing until a topic validates a schema ID.
public final class BrokerRegistry: SchemaDirectory {
    /// The time for which a Produce request with an unknown schema ID waits for the schemas topic.
    private static let refreshTimeout = Duration.seconds(5)

    private let node: NodeConfiguration
    private let logging: Logging
    private let metrics: Metrics
    private let store = SharedStore()
    private let instance = Mutex<RegistryInstance?>(nil)
    private let isStopped = Atomic(false)

    /// Throws if the broker serves the registry and its settings are invalid.
    public init(_ node: NodeConfiguration, logging: Logging, metrics: Metrics)
        throws(ClientSetupError)
    {
        (self.node, self.logging, self.metrics) = (node, logging, metrics)
        if node.servesSchemaRegistry { _ = try configuration(isServing: true) }
    }

    /// Binds the listeners, if there are any. A failure is logged and does not stop the broker.
    public func start() {
        guard node.servesSchemaRegistry else { return }
        let log = logging.log("schemaRegistry")
        do {
            let urls = try running(isServing: true).urls
            log.info("schemaRegistryListening", ["urls": urls.joined(separator: ",")])
        } catch {
            log.error(
                "schemaRegistryUnavailable",
                [
                    "cause": error,
                    "remedy": "Correct schema.registry.listeners, and restart the broker.",
                ])
        }
    }

    /// Stops the registry. Later calls have no effect, except that they call `then`.
    public func stop(then: @escaping @Sendable () -> Void) {
        guard !isStopped.exchange(true, ordering: .relaxed),
            let instance = instance.withLock({ $0 })
        else { return then() }
        instance.stop(then: then)
    }

    public func contains(id: Int32, under subjects: SubjectPattern) -> Bool {
        store.contains(id: id, under: subjects)
    }

    public func contains(guid: UUID, under subjects: SubjectPattern) -> Bool {
        store.contains(guid: guid, under: subjects)
    }

    public func refresh(completion: @escaping @Sendable (String?) -> Void) {
        do {
            try running(isServing: false).service.post {
                $0.whenReady {
                    $0.refresh(within: Self.refreshTimeout) { completion($0?.description) }
                }
            }
        } catch {
            completion(error.description)
        }
    }

    private func running(isServing: Bool) throws(ClientSetupError) -> RegistryInstance {
        try instance.withLock { instance throws(ClientSetupError) in
            if let instance { return instance }
            let started = try RegistryInstance(
                configuration(isServing: isServing), store: store,
                log: logging.log("schemaRegistry"),
                metrics: metrics, servesMetrics: false)
            instance = started
            return started
        }
    }

    private func configuration(isServing: Bool) throws(ClientSetupError) -> RegistryConfiguration {
        let prefix = Settings.schemaRegistryPrefix
        var properties = Properties()
        for (name, value) in node.settings.fromFile.sorted(by: <) where name.hasPrefix(prefix) {
            properties[name] = value
        }
        if !isServing {
            (properties[prefix + "listeners"], properties[prefix + "authentication.method"]) = (
                "", "NONE"
            )
        }
        return try RegistryConfiguration(
            RegistryProperties(properties, prefix: prefix), defaults: BrokerDefaults(node))
    }
}

/// The settings that a registry inside a broker derives from the broker's own.
struct BrokerDefaults {
    /// A connection with the broker's inter-broker address and credentials.
    let client: ClientConfiguration
    let hostName: String?
    /// The hosts of all advertised listeners.
    let advertisedHosts: [String]
    let replicationFactor: Int
    /// True if the broker authenticates or authorizes its clients, so that the registry must not be open to all.
    let isProtected: Bool
    /// The broker's password mechanisms. Those of the client listeners come first.
    let logins: [ServiceConfiguration.Login]

    init(_ node: NodeConfiguration) throws(ClientSetupError) {
        let name = node.interBrokerListener
        var client = try ClientConfiguration(localTo: node, listener: name)
        let advertised = node.advertisedListeners.first { $0.listener == name }
        if let advertised, client.tls != nil {
            // The client also connects to other brokers, so it verifies host names as the broker does.
            client.bootstrapServers = [ServerAddress(host: advertised.host, port: advertised.port)]
            do { client.tls = try node.tlsSettings(of: name) } catch {
                throw ClientSetupError("\(error)")
            }
        }
        client.credentials = try ClientConfiguration.interBrokerCredentials(of: node)
        client.clientID = "schema-registry"
        (self.client, hostName) = (client, advertised?.host)
        advertisedHosts = node.advertisedListeners.map(\.host)
        replicationFactor = node.settings.int("offsets.topic.replication.factor")
        let listeners = node.brokerListeners.filter(\.securityProtocol.usesSASL).map(\.listener)
        isProtected = node.settings.hasAuthorizer || !listeners.isEmpty
        var logins: [ServiceConfiguration.Login] = []
        for listener in listeners.filter({ $0 != name }) + listeners.filter({ $0 == name }) {
            var local = try ClientConfiguration(localTo: node, listener: listener)
            (local.isDirect, local.clientID) = (true, "schema-registry")
            logins += node.settings.mechanisms(of: listener).filter(\.usesPassword).map {
                .init(client: local, mechanism: $0)
            }
        }
        self.logins = logins
    }
}
