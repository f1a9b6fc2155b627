import Bytes
import Model
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("LinuxTransport")
struct ConnectingTests {
    /// Returns the error with which a connection attempt failed.
    private func failure(_ recorder: RecordingHandler) throws -> NetworkError? {
        guard case .closed(.failed(let error)) = try recorder.events.take() else { return nil }
        return error
    }

    @Test(arguments: ["127.0.0.1", "localhost"])
    func `data sent before the connection is established is delivered in order`(host: String) throws
    {
        let server = try LoopbackTestServer(host: host)
        let recorder = RecordingHandler()
        recorder.onConnected = { $0.send([.bytes([0, 0, 0, 1, 2])]) }
        let (transport, loop, port) = (server.transport, server.loop, server.port)
        _ = try server.loops[0].run {
            let connection = transport.connect(
                host: host, port: port, options: SocketOptions(framing: LoopbackTestServer.framing),
                on: loop,
                handler: recorder)
            connection.send([.bytes([0, 0, 0, 1, 1])])
            #expect(connection.unsentByteCount == 5)
            return 0
        }
        #expect(try recorder.events.take() == .connected)
        let (handle, accepted) = try server.accepted.take()
        #expect(try accepted.frames(2) == [[1], [2]])
        #expect(try server.loops[0].run { handle.connection.peer }.contains(":"))
        try server.loops[0].run { handle.connection.close(discarding: false) }
        #expect(try accepted.events.take() == .closed(.closedLocally))
        #expect(try recorder.events.take() == .closed(.closedByPeer))
    }

    @Test(arguments: ["", "0.0.0.0", "::"], ["127.0.0.1", "::1"])
    func `a wildcard listener accepts IPv4 and IPv6 clients and reports IPv4 peers as IPv4`(
        wildcard: String, host: String
    ) throws {
        let server = try LoopbackTestServer(host: wildcard)
        let (client, _) = try server.connect(host: host)
        let (accepted, _) = try server.accepted.take()
        let peer = try server.loops[0].run { accepted.connection.peer }
        #expect(peer.hasPrefix(host == "::1" ? "[::1]:" : "127.0.0.1:"))
        withExtendedLifetime(client) {}
    }

    @Test func `the IP addresses of a host name are tried in rotation after failures`() throws {
        let addresses = try ["10.0.0.1", "::1", "10.0.0.2"].flatMap {
            try Resolver.addresses(of: $0, port: 1, .numeric, operation: "connect")
        }
        let failed = FailedAddresses()
        var tried: [String?] = []
        for _ in 0..<5 {
            let first = failed.ordered(addresses)[0]
            tried.append(first.host)
            failed.recordFailure(of: first.text)
        }
        #expect(tried == ["10.0.0.1", "::1", "10.0.0.2", "10.0.0.1", "::1"])
    }

    @Test func `connecting to a closed port fails with connection refused`() throws {
        let server = try LoopbackTestServer()
        let closed = try LoopbackTestServer().port
        let (_, recorder) = try server.connect(port: closed)
        let error = try failure(recorder)
        #expect(error?.kind == .refused)
        #expect(error?.address == "127.0.0.1:\(closed)")
        #expect(error?.operation == "connect")
    }

    @Test func `connecting to an unresolvable host name fails`() throws {
        let server = try LoopbackTestServer()
        let (_, recorder) = try server.connect(host: "no-such-host.invalid")
        let error = try failure(recorder)
        #expect(error?.kind == .unresolvable || error?.kind == .timedOut)
    }

    @Test(arguments: ["127.0.0.1", "::1"])
    func `loopback connections use Reno congestion control`(host: String) throws {
        let server = try LoopbackTestServer(host: host)
        let (connecting, _) = try server.connect(host: host)
        let (accepted, _) = try server.accepted.take()
        for end in [connecting, accepted] {
            let name = try server.loops[0].run {
                let socket = (end.connection as? TCPConnection)?.socket?.raw
                return TestSystemCalls.congestionControl(of: socket ?? -1)
            }
            #expect(name == "reno")
        }
    }

    @Test func `connecting to an unresponsive host times out`() throws {
        // A listener with a full backlog silently drops further connection attempts.
        let server = try LoopbackTestServer()
        let full = try BoundSocket(
            .any(family: 2, port: 0), SocketOptions(framing: .none, backlog: 0), isDualStack: false)
        let port = try #require(full.port)
        let options = SocketOptions(framing: .none, connectTimeout: .milliseconds(100))
        var outcomes: [NetworkError?] = []
        for _ in 0..<8 {
            let (_, recorder) = try server.connect(options, port: port)
            switch try recorder.events.take() {
            case .closed(.failed(let error)): outcomes.append(error)
            default: outcomes.append(nil)
            }
        }
        #expect(outcomes.contains { $0?.kind == .timedOut })
    }

    @Test func `a connection can be closed while it is still connecting`() throws {
        let server = try LoopbackTestServer()
        let (handle, recorder) = try server.connect(host: "no-such-host.invalid")
        try server.loops[0].run { handle.connection.close(discarding: false) }
        // Name resolution may already have failed, so accept any close reason.
        guard case .closed = try recorder.events.take() else {
            Issue.record("the connection must be closed")
            return
        }
    }

    @Test func `a listener without a host accepts IPv4 clients on its dual-stack socket`() throws {
        let server = try LoopbackTestServer(host: "")
        let (_, four) = try server.connect(host: "127.0.0.1")
        #expect(try four.events.take() == .connected)
        let (handle, _) = try server.accepted.take()
        #expect(try server.loops[0].run { handle.connection.peer }.hasPrefix("127.0.0.1:"))
    }

    @Test func `listening fails if the port is in use or the address is not local`() throws {
        let server = try LoopbackTestServer()
        do {
            _ = try server.transport.listen(
                host: "127.0.0.1", port: server.port, options: SocketOptions(framing: .none),
                loops: [server.loop]
            ) { _ in nil }
            Issue.record("listening on a port in use must fail")
        } catch {
            #expect(error.kind == .addressInUse)
            #expect(error.address == "127.0.0.1:\(server.port)")
        }
        do {
            _ = try server.transport.listen(
                host: "192.0.2.1", port: 0, options: SocketOptions(framing: .none),
                loops: [server.loop]
            ) { _ in nil }
            Issue.record("listening on a non-local address must fail")
        } catch {
            #expect(error.kind == .addressNotAvailable)
        }
    }

    @Test func `closing a listener releases its port`() throws {
        let server = try LoopbackTestServer()
        server.listener.close()
        func listenAgain() throws -> any Listener {
            try server.transport.listen(
                host: "127.0.0.1", port: server.port, options: SocketOptions(framing: .none),
                loops: [server.loop]
            ) { _ in nil }
        }
        // The close is asynchronous, and a process that another test spawns can briefly inherit the socket.
        var retried: (any Listener)?
        for _ in 0..<100_000 where retried == nil {
            _ = try server.loops[0].run { 0 }
            retried = try? listenAgain()
        }
        let again = try retried ?? listenAgain()
        #expect(again.port == server.port)
        again.close()
    }

    @Test func `an accepted connection is closed if the accept callback returns no handler`() throws
    {
        let server = try LoopbackTestServer()
        let listener = try server.transport.listen(
            host: "127.0.0.1", port: 0, options: SocketOptions(framing: .none), loops: [server.loop]
        ) { _ in nil }
        let peer = try BlockingSocketClient(port: listener.port)
        #expect(peer.receive(1) == [])
        listener.close()
    }

    @Test func `the accept callback can send data on a new connection and close it immediately`()
        throws
    {
        let server = try LoopbackTestServer(prepare: { _, connection in
            connection.send([.bytes([5])])
            connection.close(discarding: false)
        })
        let peer = try BlockingSocketClient(port: server.port)
        #expect(peer.receive(2) == [5])
        #expect(try server.accepted.take().recorder.events.take() == .closed(.closedLocally))

        let rude = try LoopbackTestServer(prepare: { _, connection in
            connection.close(discarding: true)
        })
        let other = try BlockingSocketClient(port: rude.port)
        #expect(other.receive(1) == [])
        #expect(try rude.accepted.take().recorder.events.take() == .closed(.closedLocally))
    }

    @Test func `very large idle and connect timeouts do not overflow`() throws {
        let options = SocketOptions(
            framing: LoopbackTestServer.framing, idleTimeout: .milliseconds(Int64.max),
            connectTimeout: .milliseconds(Int64.max))
        let server = try LoopbackTestServer(options)
        let (_, recorder) = try server.connect(options)
        #expect(try recorder.events.take() == .connected)
        _ = try server.accepted.take()
    }

    @Test func `a listener distributes 1,000 connections evenly across its event loops`() throws {
        let server = try LoopbackTestServer(
            SocketOptions(framing: LoopbackTestServer.framing, backlog: 1024), loops: 2,
            prepare: { recorder, _ in
                recorder.onFrames = { frames, connection in
                    connection.send(frames.map { .bytes($0.framed) })
                }
            })
        let peers = try (0..<1_000).map { _ in try BlockingSocketClient(port: server.port) }
        for peer in peers { peer.send([0, 0, 0, 1, 7]) }
        for peer in peers { #expect(peer.receive(5) == [0, 0, 0, 1, 7]) }
        var onFirst = 0
        for _ in peers {
            let (handle, _) = try server.accepted.take()
            if handle.connection.loop === server.loops[0].loop { onFirst += 1 }
        }
        #expect(onFirst == 500)
    }

    @Test func `stopping an event loop closes its connections`() throws {
        let running = try RunningLoop()
        let transport = LinuxTransport()
        let accepted = BlockingTestQueue<Int>()
        let listener = try transport.listen(
            host: "127.0.0.1", port: 0, options: SocketOptions(framing: .none),
            loops: [running.loop]
        ) { _ in
            accepted.put(1)
            return RecordingHandler()
        }
        let peer = try BlockingSocketClient(port: listener.port)
        _ = try accepted.take()
        running.loop.stop()
        running.loop.join()
        #expect(peer.receive(1)?.isEmpty ?? true)
    }
}
