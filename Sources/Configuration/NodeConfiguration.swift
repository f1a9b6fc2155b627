public import Model

/// A node's `server.properties`, checked as a whole: what the door starts a node from.
///
/// `parse` collects every problem before it refuses, so that an operator mends a file once. What is merely
/// odd (an unknown name) becomes a warning. The room reads nothing itself: text in, value out.
public struct NodeConfiguration: Sendable {
    /// `node.id`.
    public let nodeID: BrokerID
    public let isBroker: Bool
    public let isController: Bool
    /// Every setting of the file, and the layers that run-time changes add.
    public var settings: BrokerSettings

    /// Where brokers and clients connect, in the order written. Empty on a controller.
    public let brokerListeners: [Endpoint]
    /// Where the quorum connects, in the order written. Empty on a broker.
    public let controllerListeners: [Endpoint]
    /// What clients and brokers are told. Empty on a controller.
    public internal(set) var advertisedListeners: [Endpoint]
    /// What the quorum is told. Empty on a broker.
    public internal(set) var advertisedControllerListeners: [Endpoint]
    /// The listener brokers use among themselves.
    public let interBrokerListener: String
    /// `controller.listener.names`; the first is used to talk to the quorum.
    public let controllerListenerNames: [String]

    /// How this node's listeners are protected, and the one by which it speaks to the quorum.
    public let securityProtocols: [String: SecurityProtocol]

    /// `controller.quorum.voters`, by id; empty with a dynamic quorum.
    public let staticVoters: [StaticVoter]
    /// `controller.quorum.bootstrap.servers`.
    public let bootstrapServers: [HostAndPort]

    /// `log.dirs`, absolute or as written, without duplicates.
    public let logDirectories: [String]
    /// `metadata.log.dir`, or the first log directory.
    public let metadataDirectory: String
    /// All that must be formatted: the log directories, and that of the metadata if it is none of them.
    public var directories: [String] {
        logDirectories.contains(metadataDirectory)
            ? logDirectories : logDirectories + [metadataDirectory]
    }

    /// One line each, for the log.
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

/// Something odd in a configuration that does not stop the start.
public struct ConfigurationWarning: Hashable, Sendable, CustomStringConvertible {
    public let name: String
    public let reason: String

    public var description: String { "\(name): \(reason)" }
}
