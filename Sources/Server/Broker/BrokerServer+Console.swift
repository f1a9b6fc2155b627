internal import ClusterMembership
public import HTTP
internal import InternalRecords
internal import Metadata
public import Model
public import Ports
internal import ServerCore
public import Telemetry

/// The node's data for the web console, which the executable connects to the node.
extension BrokerServer {
    /// A function that starts an HTTP server without a port for the probes and the metrics. It returns a function that
    /// passes a duplicate of an unread connection to that server, and returns false if it cannot.
    public typealias HTTPServerStarter =
        (_ handler: @escaping HTTPHandler) throws -> @Sendable (_ descriptor: Int32) -> Bool

    /// Offers each new connection to `http.listener` to another server. See `SocketOptions.handOff`.
    ///
    /// - Returns: False if the node has no HTTP listener.
    public func shareHTTPListener(
        _ handOff: @escaping @Sendable ([UInt8], Int32) -> HandOffDecision
    ) -> Bool {
        metricsListener?.share(with: handOff)
        return metricsListener != nil
    }

    /// Responds to a request for `/metrics`, `/ready` or `/live` that arrived on a connection that was handed off.
    public func respondToProbe(
        _ request: HTTPRequest, _ send: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        metricsListener?.respond(to: request, send)
    }

    /// Passes the cluster's recent changes to `receive`, on the metadata loop.
    public func recentChanges(_ receive: @escaping @Sendable (ClusterChangeLog) -> Void) {
        cluster.post { receive($0.publisher.recentChanges) }
    }

    /// Passes the advertised listeners of all registered brokers to `receive`, on the metadata loop.
    public func brokerEndpoints(_ receive: @escaping @Sendable ([Endpoint]) -> Void) {
        cluster.post { receive($0.publisher.image.allBrokers.flatMap(\.endpoints)) }
    }

    /// Passes the owner of a delegation token to `receive`, on the metadata loop. It is nil for an unknown token.
    public func owner(ofToken id: Identifier, _ receive: @escaping @Sendable (Identifier?) -> Void)
    {
        cluster.post { receive($0.publisher.image.delegationToken(id)?.owner) }
    }

    /// Returns the principal of a certificate's subject on a listener, or nil if no mapping rule matches.
    public func principal(ofSubject subject: String, on listener: String) -> Identifier? {
        node.security.principal(ofSubject: subject, by: listener)
    }
}
