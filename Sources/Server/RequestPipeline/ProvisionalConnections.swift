internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Wire

/// The connections of one event loop that exceed a connection limit, but stay open provisionally because they may come
/// from another node. Only the inter-broker listener and the controller listeners have such connections.
///
/// A follower must be able to connect even during a flood of connections. However, the source address does not show
/// whether the peer is a broker. A connection over the limit therefore stays open until its requests show whether the
/// peer is a node (docs/design/requests.md).
///
/// The first request must be ApiVersions with a node's client ID. The connection is then *announced*, and is allowed to
/// send SASL requests and further ApiVersions requests. Its first inter-broker request admits the connection.
///
/// The connection is rejected in these cases:
///
/// - It sends any other request before it is admitted.
/// - It times out.
/// - It is evicted to free capacity for another connection.
/// - The capacity that is reserved for other brokers (`PeerReserve`) is used up.
final class ProvisionalConnections {
    /// The upper bound on the number of provisional connections per event loop.
    static let capacityMax = 128
    /// How long a plaintext connection may stay open without sending a request. Also how long a connection that has
    /// sent a broker's client ID is protected from eviction.
    static let gracePeriod = Duration.seconds(1)
    /// How long a connection may stay provisional, including the TLS and SASL handshakes.
    static let timeout = Duration.seconds(10)

    private struct Entry {
        let connection: ClientConnection
        let reason: ConnectionRejection
        let acceptedAt: Instant
        var timer: TimerID
        var isAnnounced = false
    }

    private let loop: any EventLoop
    private let capacity: Int
    /// The provisional connections, oldest first.
    private var entries: [Entry] = []

    /// Creates the pool of provisional connections for one event loop. All pools together use at most 1/64 of the file
    /// descriptor limit. That is half of the margin between `FileDescriptorPressure.rejectingClients` and
    /// `.rejectingAllConnections`.
    init(loop: any EventLoop, descriptorLimit: Int, loopCount: Int) {
        self.loop = loop
        capacity = min(max(descriptorLimit / 64 / loopCount, 1), Self.capacityMax)
    }

    /// Evicts a connection if the pool is full. Returns false if all entries are safe from eviction.
    func reserveSlot() -> Bool {
        guard entries.count >= capacity else { return true }
        let candidate =
            entries.first { !$0.isAnnounced }
            ?? entries.first { loop.now - $0.acceptedAt >= Self.gracePeriod }
        guard let victim = candidate else { return false }
        reject(victim.connection)
        return true
    }

    /// Adds a connection for which `reserveSlot` returned true.
    func add(_ connection: ClientConnection, reason: ConnectionRejection, isEncrypted: Bool) {
        connection.provisionalPool = self
        connection.identity.countsTowardsLimit = false
        let timer = rejectLater(connection, after: isEncrypted ? Self.timeout : Self.gracePeriod)
        entries.append(
            Entry(connection: connection, reason: reason, acceptedAt: loop.now, timer: timer))
    }

    /// Returns true if a request on a provisional connection may be handled. Rejects the connection unless its first
    /// request identifies the peer as a broker.
    func allows(_ frame: SharedBytes, on connection: ClientConnection) -> Bool {
        guard let index = entries.firstIndex(where: { $0.connection === connection }),
            !entries[index].isAnnounced
        else { return true }
        guard Self.announcesNode(frame, on: connection.server.listener) else {
            reject(connection)
            return false
        }
        loop.cancelTimer(entries[index].timer)
        entries[index].timer = rejectLater(connection, after: Self.timeout)
        entries[index].isAnnounced = true
        return true
    }

    /// Moves a provisional connection that has sent an inter-broker request to its `PeerReserve`, or rejects the
    /// connection if that reserve is full.
    func admitToReserve(_ connection: ClientConnection) {
        guard let slot = reservedSlot(for: connection) else { return reject(connection) }
        connection.identity.slot = slot
        remove(connection)
    }

    private func reservedSlot(for connection: ClientConnection) -> ConnectionCounter.Slot? {
        let context = connection.server.context
        guard connection.server.listener.kind == .broker else {
            return context.node.brokerConnections.acquire(
                limit: connection.server.connectionManager.controllerConnectionsMax(
                    isFromNode: true))
        }
        let isVerified = connection.identity.isVerifiedFollower
        let otherBrokers = max(context.image.allBrokers.count - 1, 1)
        let limit = otherBrokers * context.node.reservedConnectionsPerBroker(isVerified: isVerified)
        let reserve = context.node.peerReserve(isVerified: isVerified)
        return reserve.connections.acquire(limit: limit)
    }

    /// Removes a provisional connection that has closed or has been admitted.
    func remove(_ connection: ClientConnection) { _ = takeEntry(of: connection) }

    /// Closes a provisional connection and counts the rejection.
    func reject(_ connection: ClientConnection) {
        guard let entry = takeEntry(of: connection) else { return }
        let server = connection.server
        server.connectionManager.recordRejection(
            entry.reason, of: connection.peer, by: server.listener)
        connection.close()
    }

    private func takeEntry(of connection: ClientConnection) -> Entry? {
        connection.provisionalPool = nil
        guard let index = entries.firstIndex(where: { $0.connection === connection }) else {
            return nil
        }
        loop.cancelTimer(entries[index].timer)
        return entries.remove(at: index)
    }

    private func rejectLater(_ connection: ClientConnection, after delay: Duration) -> TimerID {
        loop.scheduleTimer(at: loop.now + delay) { self.reject(connection) }
    }

    private static func announcesNode(_ frame: SharedBytes, on listener: ListenerContext) -> Bool {
        do throws(DecodeError) {
            var reader = ByteReader(frame)
            let header = try RequestHeader(request: &reader)
            guard header.apiKey == .apiVersions, let clientID = header.clientID else {
                return false
            }
            if clientID.hasPrefix("broker-") { return true }
            // An Apache Kafka broker uses its node ID as the client ID of its channels to the controller.
            return listener.kind == .controller
                && (clientID.hasPrefix("raft-client-") || clientID == "feature-probe"
                    || Int32("\(clientID)") != nil)
        } catch {
            return false
        }
    }
}

extension ClientConnection {
    /// Admits this connection to the reserve for other nodes if it is provisional. Has no effect otherwise.
    package func admitIfProvisional() { provisionalPool?.admitToReserve(self) }
}
