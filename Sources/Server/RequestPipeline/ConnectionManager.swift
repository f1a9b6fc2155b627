internal import Configuration
internal import Metadata
internal import Model
package import Ports
package import ServerCore
internal import Telemetry

/// The state that the client connections of one shard share: admission, SCRAM credentials and forced refreshes.
package final class ConnectionManager {
    let context: ShardContext
    /// The credentials for SCRAM authentication.
    package var credentials = ScramCredentials()
    package private(set) lazy var clientRefresher = ClientMetadataRefresher(context)
    private(set) lazy var provisionalConnections = ProvisionalConnections(
        loop: context.loop, descriptorLimit: context.node.descriptorLimit,
        loopCount: context.node.world.dataLoops.count)

    package init(context: ShardContext) { self.context = context }

    /// Applies the connection rate quota and the connection limits to a new connection. Returns the reason to reject
    /// it, or nil if it is admitted and counted. Controller listeners have no quotas.
    func connectionRejection(ofConnectionFrom address: String, by listener: ListenerContext)
        -> ConnectionRejection?
    {
        if listener.kind == .broker, context.image.hasQuotas,
            let rate = context.image.quota(
                .connectionCreationRate, address: Identifier(address),
                alias: PeerAddress.aclHost(of: address)),
            !context.node.clientQuotas.tryConsumeOne(
                of: .init(limit: .connectionCreationRate, address: address), rate: rate,
                burstSeconds: context.quotaBurstSeconds, at: context.loop.now)
        {
            return .creationRate
        }
        guard context.node.configuration.limitsConnections(to: listener) else { return nil }
        return context.node.connections.admit(address) ? nil : .connectionLimit
    }

    /// Applies the connection limits to a new connection. Returns its handler, or nil to close it.
    package func admit(
        _ connection: any Connection, to listener: ListenerContext,
        makeServer: () -> RequestDispatcher
    ) -> ClientConnection? {
        func makeHandler() -> ClientConnection {
            ClientConnection(server: makeServer(), connection: connection)
        }
        let mayBeBroker = expectsBrokers(on: listener)
        let usesDescriptorReserve =
            mayBeBroker && context.node.configuration.limitsConnections(to: listener)
            && context.node.world.transport.descriptorPressure >= .rejectingClients
        let address = PeerAddress.host(of: connection.peer)
        let cause: ConnectionRejection? =
            usesDescriptorReserve
            ? .descriptors : connectionRejection(ofConnectionFrom: address, by: listener)
        guard let rejection = cause else { return makeHandler() }
        guard mayBeBroker, provisionalConnections.reserveSlot() else {
            recordRejection(rejection, of: connection.peer, by: listener)
            return nil
        }
        let handler = makeHandler()
        provisionalConnections.add(
            handler, reason: rejection,
            isEncrypted: context.node.security.tls(of: listener.name) != nil)
        return handler
    }

    /// Whether other brokers connect to `listener`.
    package func expectsBrokers(on listener: ListenerContext) -> Bool {
        listener.kind == .broker && listener.name == context.node.configuration.interBrokerListener
            && context.image.allBrokers.contains { $0.id != context.nodeID }
    }

    /// Counts and logs a rejected connection.
    func recordRejection(
        _ reason: ConnectionRejection, of peer: String, by listener: ListenerContext
    ) {
        context.metrics.network.listener(listener.name).connectionRejected(reason)
        context.node.log.write(
            .warn, "connectionRejected", peer: PeerAddress.host(of: peer),
            ["peer": peer, "listener": listener.name, "cause": reason.cause])
    }
}
