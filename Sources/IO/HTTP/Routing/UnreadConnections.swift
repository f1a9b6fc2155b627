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

    /// Returns the options of the listener. The caller must set `handOff`.
    ///
    /// - Parameter bufferBytes: The size of the kernel's send and receive buffers, or nil for automatic tuning.
    public static func socketOptions(bufferBytes: Int?) -> SocketOptions {
        SocketOptions(
            framing: .none, sendBufferBytes: bufferBytes ?? 0, receiveBufferBytes: bufferBytes ?? 0,
            backlog: 4_096, idleTimeout: .seconds(30))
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
