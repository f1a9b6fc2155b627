internal import Configuration
internal import Health
internal import Metadata
internal import Model
package import Ports
package import ServerCore
internal import Telemetry

/// The state that the client connections of one shard share: admission, SCRAM credentials and forced refreshes.
package final class ConnectionManager {
    let context: ShardContext
    let monitor: RequestMonitor
    var stalledRequests = StalledRequestDetector()
    /// The credentials for SCRAM authentication.
    package var credentials = ScramCredentials()
    package private(set) lazy var clientRefresher = ClientMetadataRefresher(context)
    private(set) lazy var provisionalConnections = ProvisionalConnections(
        loop: context.loop, descriptorLimit: context.node.descriptorLimit,
        loopCount: context.node.world.dataLoops.count)

    /// The open connections of the listeners that a dynamic config can remove, by `ClientConnection.trackingID`.
    private var removable: [UInt64: ClientConnection] = [:]
    private var nextTrackingID: UInt64 = 0

    package init(context: ShardContext) {
        self.context = context
        monitor = RequestMonitor(context)
    }

    /// Applies the connection rate quota and the connection limits to a new connection. Returns the reason to reject
    /// it, or nil if it is admitted and counted. Controller listeners have no quotas.
    ///
    /// - Parameter isLimited: Whether the broker-wide limits apply in addition to the listener's own limit.
    private func connectionRejection(
        ofConnectionFrom address: String, by listener: ListenerContext, isLimited: Bool
    ) -> ConnectionRejection? {
        if listener.kind == .broker, context.image.hasQuotas,
            let rate = context.image.quota(
                .connectionCreationRate, address: Identifier(address),
                alias: PeerAddress.aclHost(of: address)),
            !context.node.clientQuotas.tryRecordOne(
                of: .init(limit: .connectionCreationRate, address: address), limit: rate,
                over: context.quotaWindows, at: context.loop.now)
        {
            return .creationRate
        }
        let limiter = context.node.connections
        guard limiter.admit(toListener: listener.name) else { return .connectionLimit }
        if isLimited, !limiter.admit(address) {
            limiter.release(fromListener: listener.name)
            return .addressLimit
        }
        return nil
    }

    /// Removes a closed connection from the connection counts.
    func connectionClosed(_ connection: ClientConnection) {
        if let id = connection.trackingID { removable[id] = nil }
        guard connection.identity.countsTowardsLimit else { return }
        let listener = connection.server.listener
        context.node.connections.release(fromListener: listener.name)
        if connection.identity.countsTowardsBrokerLimit {
            context.node.connections.release(PeerAddress.host(of: connection.peer))
        }
    }

    /// Closes this shard's connections to listeners that have been removed.
    package func closeConnections(toListeners names: Set<String>) {
        for (_, connection) in removable.sorted(by: { $0.key < $1.key })
        where names.contains(connection.server.listener.name) {
            connection.close()
        }
    }

    /// Logs a request that has waited too long for its response. The shard calls this method once a second.
    package func checkStalledRequests() {
        stalledRequests.check(at: context.loop.now, log: context.node.log)
    }

    /// Drops all connections when a simulated process ends.
    package func processEnded() {
        removable = [:]
        clientRefresher.removeAll()
    }

    private func trackIfRemovable(_ connection: ClientConnection, on listener: ListenerContext) {
        let advertised = context.node.configuration.advertisedListeners
        guard listener.kind == .broker,
            !advertised.contains(where: { $0.listener == listener.name })
        else { return }
        connection.trackingID = nextTrackingID
        removable[nextTrackingID] = connection
        nextTrackingID += 1
    }

    /// Applies the connection limits to a new connection. Returns its handler, or nil to close it.
    package func admit(
        _ connection: any Connection, to listener: ListenerContext,
        makeServer: () -> RequestDispatcher
    ) -> ClientConnection? {
        func makeHandler() -> ClientConnection {
            let handler = ClientConnection(server: makeServer(), connection: connection)
            trackIfRemovable(handler, on: listener)
            return handler
        }
        let mayBeBroker = expectsBrokers(on: listener)
        let usesDescriptorReserve =
            mayBeBroker && context.node.configuration.limitsConnections(to: listener)
            && context.node.world.transport.descriptorPressure >= .rejectingClients
        let address = PeerAddress.host(of: connection.peer)
        let node = context.node
        let isLimited = node.limitsConnections(to: listener)
        let slot = node.brokerConnections.acquire(
            limit: listener.kind == .broker
                ? node.connectionsMax : controllerConnectionsMax(isFromNode: false))
        let cause: ConnectionRejection? =
            if usesDescriptorReserve {
                .descriptors
            } else if slot == nil {
                .memoryLimit
            } else {
                connectionRejection(ofConnectionFrom: address, by: listener, isLimited: isLimited)
            }
        guard let rejection = cause else {
            let handler = makeHandler()
            handler.identity.slot = slot
            handler.identity.countsTowardsBrokerLimit = isLimited
            return handler
        }
        let mayBeNode = mayBeBroker || (listener.kind == .controller && slot == nil)
        guard mayBeNode, provisionalConnections.reserveSlot() else {
            recordRejection(rejection, of: connection.peer, by: listener)
            return nil
        }
        let handler = makeHandler()
        provisionalConnections.add(
            handler, reason: rejection,
            isEncrypted: context.node.security.tls(of: listener.name) != nil)
        return handler
    }

    /// Returns the number of connections on all listeners up to which a controller listener accepts a connection.
    ///
    /// The limit is an eighth higher than the limit of the broker listeners, so that their clients cannot keep an
    /// administrator out. Another eighth is reserved for the connections of other nodes.
    func controllerConnectionsMax(isFromNode: Bool) -> Int {
        let node = context.node
        guard node.memory.limit != nil else { return .max }
        let planned = node.memory.connectionsMax
        // A value of `max.connections` in the configuration file replaces the planned limit of the broker listeners.
        let configured =
            node.connectionsMax == .max && node.configuration.isBroker
            ? node.configuration.settings.int("max.connections") : 0
        return max(planned, configured) + planned / (isFromNode ? 4 : 8)
    }

    /// Whether other brokers connect to `listener`.
    package func expectsBrokers(on listener: ListenerContext) -> Bool {
        listener.kind == .broker && listener.name == context.node.configuration.interBrokerListener
            && context.image.allBrokers.contains { $0.id != context.nodeID }
    }

    /// Counts and logs a pause in which the listener accepts no connections (KIP-612).
    package func recordDelay(_ delay: Duration, by listener: ListenerContext) {
        context.metrics.network.listener(listener.name).acceptThrottled(for: delay)
        context.node.log.write(
            .warn, "connectionsDelayed", peer: listener.name,
            [
                "listener": listener.name,
                "cause": "New connections wait, because they exceed max.connection.creation.rate.",
                "remedy": Remedy.raiseConnectionLimits,
            ])
    }

    /// Counts and logs a rejected connection.
    package func recordRejection(
        _ reason: ConnectionRejection, of peer: String, by listener: ListenerContext
    ) {
        context.metrics.network.listener(listener.name).connectionRejected(reason)
        var fields: LogFields = ["peer": peer, "listener": listener.name, "cause": reason.cause]
        if !reason.remedies.isEmpty { fields.append("remedy", reason.remedies.text) }
        context.node.log.write(
            .warn, "connectionRejected", peer: PeerAddress.host(of: peer), fields)
    }
}
