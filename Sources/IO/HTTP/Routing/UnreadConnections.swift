public import Bytes
public import Ports

/// The connections of a listener that have not yet sent enough bytes for `SocketOptions.handOff`. Such a listener reads
/// no request itself, and passes every connection to an HTTP server. The type is confined to one event loop.
public final class UnreadConnections: ConnectionHandler {
    private let connectionsMax: Int
    /// The open connections, oldest first.
    private var connections: [any Connection] = []

    /// - Parameter connectionsMax: The limit at which a new connection replaces the oldest connection, so that silent
    ///   clients can neither keep other clients out nor take the file descriptors that Kafka clients need.
    public init(connectionsMax: Int) { self.connectionsMax = connectionsMax }

    /// The options of the listener. The caller must set `handOff`.
    public static var socketOptions: SocketOptions {
        SocketOptions(framing: .none, backlog: 4_096, idleTimeout: .seconds(30))
    }

    /// Returns the handler of a new connection.
    public func accept(_ connection: any Connection) -> any ConnectionHandler {
        if connections.count >= connectionsMax { connections.removeFirst().close(discarding: true) }
        connections.append(connection)
        return self
    }
}

extension UnreadConnections {
    public func connected(_ connection: any Connection) {}
    public func drained(_ connection: any Connection) {}

    /// Closes a connection that no HTTP server has taken over.
    public func received(_ frames: [SharedBytes], on connection: any Connection) {
        connection.close(discarding: true)
    }

    public func closed(_ connection: any Connection, _ reason: CloseReason) {
        connections.removeAll { $0 === connection }
    }
}
