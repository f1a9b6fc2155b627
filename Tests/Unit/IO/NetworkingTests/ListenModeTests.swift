import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("Listeners that listen later or never")
struct ListenModeTests {
    private let server: LoopbackTestServer

    init() throws { server = try LoopbackTestServer() }

    /// Binds a listener that closes every connection that it accepts.
    private func bind(_ mode: ListenMode, port: UInt16 = 0) throws(NetworkError) -> any Listener {
        var options = SocketOptions(framing: .none)
        options.listenMode = mode
        return try server.transport.listen(
            host: "127.0.0.1", port: port, options: options, loops: [server.loop]
        ) { _ in nil }
    }

    private func expectRefused(_ port: UInt16, at location: SourceLocation = #_sourceLocation) {
        #expect(throws: BlockingSocketClient.CannotConnect.self, sourceLocation: location) {
            _ = try BlockingSocketClient(port: port)
        }
    }

    @Test func `a deferred listener refuses connections until it starts to listen`() throws {
        let listener = try bind(.deferred)
        defer { listener.close() }
        expectRefused(listener.port)
        try listener.startListening()
        #expect(try BlockingSocketClient(port: listener.port).receive(1) == [])
    }

    @Test func `a deferred listener keeps other listeners from binding its port`() throws {
        let listener = try bind(.deferred)
        defer { listener.close() }
        for mode in [ListenMode.immediate, .deferred] {
            let error = #expect(throws: NetworkError.self) { try bind(mode, port: listener.port) }
            #expect(error?.kind == .addressInUse)
        }
    }

    @Test func `a deferred listener does not listen after it was closed`() throws {
        let reservation = try bind(.reservation)
        defer { reservation.close() }
        let listener = try bind(.deferred, port: reservation.port)
        listener.close()
        try listener.startListening()
        expectRefused(listener.port)
    }

    @Test func `only the first of two listeners on a reserved port can listen`() throws {
        let reservation = try bind(.reservation)
        let first = try bind(.deferred, port: reservation.port)
        let second = try bind(.deferred, port: reservation.port)
        defer { for listener in [reservation, first, second] { listener.close() } }
        try first.startListening()
        let error = #expect(throws: NetworkError.self) { try second.startListening() }
        #expect(error?.kind == .addressInUse)
        #expect(error?.address == "127.0.0.1:\(reservation.port)")
    }
}
