public import Configuration
public import HTTP
public import Model
internal import Networking
internal import RegistryCore

/// The listeners of a node's schema registry. The broker process binds them, and passes their connections to the
/// `BrokerHostedRegistry` in its child process.
public struct RegistryListeners: Sendable {
    private let configuration: RegistryConfiguration

    /// Returns nil if the node serves no registry.
    ///
    /// - Throws: An error if any setting of the registry is invalid.
    public init?(of node: NodeConfiguration) throws(ConfigError) {
        guard node.servesSchemaRegistry else { return nil }
        configuration = try RegistryConfiguration(of: node, isServing: true)
    }

    /// The addresses in the order of `schema.registry.listeners`. An empty host means all interfaces.
    public var addresses: [(host: String, port: UInt16, isEncrypted: Bool)] {
        configuration.listeners.map { ($0.host, $0.port, $0.isEncrypted) }
    }

    /// The TLS settings of the encrypted listeners, or nil if there are no such listeners.
    public var tls: TLSSettings? { configuration.tls }

    /// The warnings about settings that the registry ignores.
    public var warnings: [String] { configuration.warnings }

    /// Returns the URL of each listener, given the ports that were bound.
    public func urls(ports: [UInt16]) -> [String] {
        zip(configuration.listeners, ports).map { listener, port in
            let host =
                listener.isWildcard
                ? configuration.hostName ?? LocalHost.canonicalName : listener.host
            return listener.url(host: host, port: port)
        }
    }

    /// Returns a 503 response in the registry's error format.
    public static func unavailableResponse(_ message: String) -> HTTPResponse {
        HTTPResponse(
            status: 503, text: RegistryError(.unavailable, message).body,
            contentType: "application/vnd.schemaregistry.v1+json")
    }
}
