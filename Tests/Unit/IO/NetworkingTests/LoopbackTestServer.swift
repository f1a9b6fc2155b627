import Bytes
import Ports
import Testing

@testable import Networking
@testable import Platform

/// A test server: a listener on a free local port and its event loops.
final class LoopbackTestServer: Sendable {
    let loops: [RunningLoop]
    let transport: LinuxTransport
    let listener: any Listener
    /// Accepted connections with their handlers, in order.
    let accepted = BlockingTestQueue<(connection: SendableConnection, recorder: RecordingHandler)>()
    var loop: EpollLoop { loops[0].loop }
    var port: UInt16 { listener.port }

    static let framing = Framing.lengthPrefixed(limit: 100 << 20)

    init(
        _ options: SocketOptions = SocketOptions(framing: LoopbackTestServer.framing),
        loops count: Int = 1,
        host: String = "127.0.0.1",
        prepare: @escaping @Sendable (RecordingHandler, any Connection) -> Void = { _, _ in }
    ) throws {
        loops = try (0..<count).map { _ in try RunningLoop() }
        transport = LinuxTransport()
        let accepted = accepted
        listener = try transport.listen(
            host: host, port: 0, options: options, loops: loops.map(\.loop)
        ) { connection in
            let recorder = RecordingHandler()
            prepare(recorder, connection)
            accepted.put((SendableConnection(connection: connection), recorder))
            return recorder
        }
    }

    /// Opens a client connection through this server's transport.
    func connect(
        _ options: SocketOptions = SocketOptions(framing: LoopbackTestServer.framing),
        host: String = "127.0.0.1",
        port: UInt16? = nil
    ) throws -> (connection: SendableConnection, recorder: RecordingHandler) {
        let recorder = RecordingHandler()
        let target = port ?? self.port
        let connection = try loops[0].run { [transport, loop] in
            SendableConnection(
                connection: transport.connect(
                    host: host, port: target, options: options, on: loop, handler: recorder))
        }
        return (connection, recorder)
    }

    deinit { listener.close() }
}

extension SharedBytes {
    /// The bytes with Kafka's 4-byte length prefix.
    var framed: SharedBytes {
        var writer = ByteWriter(capacity: count + 4)
        writer.int32(Int32(count))
        writer.bytes(self)
        return writer.finish()
    }
}
