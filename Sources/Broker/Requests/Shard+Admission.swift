internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import Telemetry
internal import Wire

extension Shard {
    /// Applies the connection limits to a new connection. Returns its handler, or nil to close it.
    func admit(
        _ connection: any Connection, to listener: ListenerContext, table: APITable
    ) -> ClientConnection? {
        func makeHandler() -> ClientConnection {
            let server = RequestDispatcher(listener: listener, shard: self, table: table)
            return ClientConnection(server: server, connection: connection)
        }
        let mayBeBroker = expectsBrokers(on: listener)
        let usesDescriptorReserve =
            mayBeBroker && node.configuration.limitsConnections(to: listener)
            && node.world.transport.descriptorPressure >= .rejectingClients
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
            handler, reason: rejection, isEncrypted: node.security.tls(of: listener.name) != nil)
        return handler
    }

    /// Whether other brokers connect to `listener`.
    func expectsBrokers(on listener: ListenerContext) -> Bool {
        listener.kind == .broker && listener.name == node.configuration.interBrokerListener
            && image.allBrokers.contains { $0.id != nodeID }
    }

    /// Counts and logs a rejected connection.
    func recordRejection(
        _ reason: ConnectionRejection, of peer: String, by listener: ListenerContext
    ) {
        metrics.network.listener(listener.name).connectionRejected(reason)
        node.log.write(
            .warn, "connectionRejected", peer: PeerAddress.host(of: peer),
            ["peer": peer, "listener": listener.name, "cause": reason.cause])
    }
}

extension Node {
    /// Resolves `max.connections.per.ip.overrides` to addresses in the format of `Connection.peer`.
    static func overrideAddresses(
        _ settings: BrokerSettings, _ transport: any Transport, _ log: Log
    ) -> [String: [String]] {
        var addresses: [String: [String]] = [:]
        for host in ConnectionLimits(settings).overrides.keys.sorted() {
            do throws(NetworkError) {
                addresses[host] = try transport.addresses(of: host)
            } catch {
                log.warn(
                    "configuration",
                    [
                        "warning": "max.connections.per.ip.overrides: Ignoring \(host), which does "
                            + "not resolve (\(error.reason)). Correct the name and restart."
                    ])
            }
        }
        return addresses
    }
}
