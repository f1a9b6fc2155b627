public import Model

/// A validated `server.properties` from which a node starts. Kafka's equivalent is `KafkaConfig`.
///
/// `parse` collects all errors before it throws, so an operator can fix the file in one pass. Harmless problems, such
/// as an unknown name, become warnings. Parsing performs no I/O.
public struct NodeConfiguration: Sendable {
    /// The id of this node (`node.id`).
    public let nodeID: BrokerID
    public let isBroker: Bool
    public let isController: Bool
    /// All settings from the file, plus the dynamic configuration layers.
    public var settings: BrokerSettings

    /// The listeners for clients and brokers, in configured order. Empty on a controller-only node.
    public let brokerListeners: [Endpoint]
    /// The controller listeners, in configured order. Empty on a broker-only node.
    public let controllerListeners: [Endpoint]
    /// The endpoints advertised to clients and brokers. Empty on a controller-only node.
    public internal(set) var advertisedListeners: [Endpoint]
    /// The endpoints advertised to the controller quorum. Empty on a broker-only node.
    public internal(set) var advertisedControllerListeners: [Endpoint]
    /// The name of the inter-broker listener.
    public let interBrokerListener: String
    /// The controller listener names (`controller.listener.names`). The node connects to the controller quorum through
    /// the first one.
    public let controllerListenerNames: [String]

    /// The security protocol by listener name, for this node's listeners and the first controller listener.
    public let securityProtocols: [String: SecurityProtocol]

    /// The voters from `controller.quorum.voters`. Empty for a dynamic quorum.
    public let staticVoters: [StaticVoter]
    /// The addresses used to discover the controller quorum (`controller.quorum.bootstrap.servers`).
    public let bootstrapServers: [HostAndPort]

    /// The log directories (`log.dirs`), without duplicates.
    public let logDirectories: [String]
    /// The directory of the metadata log: `metadata.log.dir` if it is set, and otherwise the first log directory.
    public let metadataDirectory: String
    /// All directories that must be formatted: the log directories and the metadata log directory.
    public var directories: [String] {
        logDirectories.contains(metadataDirectory)
            ? logDirectories : logDirectories + [metadataDirectory]
    }

    /// The canonical name of this host, if a listener without a host required it to be looked up.
    let hostName: String?

    /// The warnings to log at startup.
    public let warnings: [ConfigurationWarning]

    /// Returns a copy in which each advertised port 0 is replaced by the port that its listener has bound.
    ///
    /// - Parameter ports: The bound ports by listener name.
    public func advertising(boundPorts ports: [String: UInt16]) -> NodeConfiguration {
        func corrected(_ endpoint: Endpoint) -> Endpoint {
            guard endpoint.port == 0, let port = ports[endpoint.listener] else { return endpoint }
            return Endpoint(
                listener: endpoint.listener, host: endpoint.host, port: port,
                securityProtocol: endpoint.securityProtocol)
        }
        var copy = self
        copy.advertisedListeners = advertisedListeners.map(corrected)
        copy.advertisedControllerListeners = advertisedControllerListeners.map(corrected)
        return copy
    }
}

/// A configuration problem that does not prevent startup.
public struct ConfigurationWarning: Hashable, Sendable, CustomStringConvertible {
    public let name: String
    public let reason: String

    public var description: String { "\(name): \(reason)" }
}
