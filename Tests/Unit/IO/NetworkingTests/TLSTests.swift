import Bytes
import Model
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("TLS connections")
struct TLSTests {
    let certificates: TestCertificateAuthority
    let node: TLSSettings

    init() throws {
        certificates = try TestCertificateAuthority()
        node = certificates.settings(try certificates.make("node"))
    }

    private func options(
        _ settings: TLSSettings, connectTimeout: Duration = .seconds(10)
    ) throws -> SocketOptions {
        SocketOptions(
            framing: LoopbackTestServer.framing, tls: try LinuxTransport().makeTLSContext(settings),
            connectTimeout: connectTimeout)
    }

    private static func echo(_ recorder: RecordingHandler, _ connection: any Connection) {
        recorder.onFrames = { frames, connection in
            connection.send(frames.map { .bytes($0.framed) })
        }
    }

    /// Connects with the given client and server settings, and returns the error with which each side closed.
    private func handshakeErrors(
        _ client: TLSSettings, by server: TLSSettings, host: String = "localhost"
    ) throws -> (client: NetworkError?, server: NetworkError?) {
        let server = try LoopbackTestServer(try options(server), host: "127.0.0.1")
        let (_, recorder) = try server.connect(try options(client), host: host)
        return (try failure(of: recorder), try failure(of: try server.accepted.take().recorder))
    }

    private func end(of recorder: RecordingHandler) throws -> CloseReason {
        while true {
            if case .closed(let reason) = try recorder.events.take() { return reason }
        }
    }

    private func failure(of recorder: RecordingHandler) throws -> NetworkError? {
        guard case .failed(let error) = try end(of: recorder) else { return nil }
        return error
    }

    /// Returns the next `count` frames, skipping `connected` and `drained` events.
    private func frames(_ count: Int, of recorder: RecordingHandler) throws -> [SharedBytes] {
        var all: [SharedBytes] = []
        while all.count < count {
            switch try recorder.events.take() {
            case .received(let frames): all += frames
            case .connected, .drained: continue
            case .closed(let reason): throw RecordingHandler.Unexpected(event: .closed(reason))
            }
        }
        return all
    }

    @Test func `a TLS connection carries small and large frames in both directions`() throws {
        let server = try LoopbackTestServer(try options(node), prepare: Self.echo)
        let (client, recorder) = try server.connect(
            try options(certificates.settings()), host: "localhost")
        let large = SharedBytes((0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 ^ $0 >> 9) })
        let small = (0..<3_000).map { SharedBytes(utf8: "request \($0)") }
        server.loop.post {
            client.connection.send([.bytes(large.framed)])
            for frame in small { client.connection.send([.bytes(frame.framed)]) }
        }
        #expect(try recorder.events.take() == .connected)
        #expect((try frames(1 + small.count, of: recorder) == [large] + small) as Bool)
        #expect(try server.loops[0].run { client.connection.peerSubject } == "CN=node,O=Example")
        server.loop.post { client.connection.close(discarding: false) }
        #expect(try end(of: try server.accepted.take().recorder) == .closedByPeer)
    }

    /// The server waits for the rest of a frame with `SO_RCVLOWAT`, while OpenSSL may hold most of a record.
    @Test func `a large TLS frame is delivered although no bytes follow it`() throws {
        var limited = try options(node)
        limited.receiveBufferBytes = 100_000
        let server = try LoopbackTestServer(limited, prepare: Self.echo)
        let (client, recorder) = try server.connect(
            try options(certificates.settings()), host: "localhost")
        for size in stride(from: 30_000, to: 400_000, by: 9_973) {
            let frame = SharedBytes([UInt8](repeating: UInt8(size & 0xff), count: size))
            server.loop.post { client.connection.send([.bytes(frame.framed)]) }
            #expect(try frames(1, of: recorder).map(\.array) == [frame.array])
        }
    }

    @Test func `cached and uncached file regions are sent in order over TLS`() throws {
        let server = try LoopbackTestServer(try options(node))
        let (_, recorder) = try server.connect(
            try options(certificates.settings()), host: "localhost")
        let (accepted, _) = try server.accepted.take()
        let content = SharedBytes((0..<700_000).map { UInt8(truncatingIfNeeded: $0 ^ $0 >> 9) })
        let file = try LinuxFileSystem().open("\(certificates.path)/file", .create)
        try file.write([content], at: 0)
        try file.sync()
        for isCold in [false, true] {
            if isCold { #expect(TestSystemCalls.evictFromPageCache(file.path)) }
            var length = ByteWriter()
            length.int32(600_002)
            let prefix = length.finish()
            server.loop.post {
                accepted.connection.send([
                    .bytes(prefix), .bytes([1]), .file(file, offset: 7, count: 600_000),
                    .bytes([2]),
                ])
            }
            let expected = [1] + content.array[7..<600_007] + [2]
            #expect((try frames(1, of: recorder).first?.array == expected) as Bool)
        }
    }

    @Test func `a TLS listener rejects a plaintext client with an error naming security.protocol`()
        throws
    {
        let server = try LoopbackTestServer(try options(node))
        let peer = try BlockingSocketClient(port: server.port)
        peer.send([0, 0, 0, 20, 0, 18, 0, 4] + [UInt8](repeating: 0, count: 16))
        #expect(peer.receive(1) ?? [] == [])
        let error = try failure(of: try server.accepted.take().recorder)
        #expect(error?.kind == .insecure)
        #expect(error?.reason.contains("security.protocol must be SSL") == true)
    }

    @Test func `a TLS client fails against a plaintext server with a hint about plaintext`() throws
    {
        let server = try LoopbackTestServer(SocketOptions(framing: .lengthPrefixed(limit: 1 << 20)))
        let (_, recorder) = try server.connect(
            try options(certificates.settings()), host: "localhost")
        let error = try failure(of: recorder)
        #expect(error?.kind == .reset)
        #expect(error?.reason.contains("plaintext") == true)
    }

    @Test func `a host name mismatch fails the TLS handshake unless verification is disabled`()
        throws
    {
        let other = certificates.settings(try certificates.make("other", names: "DNS:elsewhere"))
        let errors = try handshakeErrors(certificates.settings(), by: other)
        #expect(errors.client?.reason.contains("hostname mismatch") == true)
        #expect(errors.server?.kind == .insecure)
        let address = try handshakeErrors(certificates.settings(), by: other, host: "127.0.0.1")
        #expect(address.client?.reason.contains("IP address mismatch") == true)

        var careless = certificates.settings()
        careless.checksHostNames = false
        let server = try LoopbackTestServer(try options(other))
        let (_, recorder) = try server.connect(try options(careless), host: "localhost")
        #expect(try recorder.events.take() == .connected)
    }

    @Test func `an expired certificate or an unknown CA fails the TLS handshake`() throws {
        let old = certificates.settings(try certificates.make("old", days: -1))
        #expect(
            try handshakeErrors(certificates.settings(), by: old).client?.reason.contains("expired")
                == true
        )
        let stranger = try TestCertificateAuthority()
        let errors = try handshakeErrors(stranger.settings(), by: node)
        #expect(errors.client?.reason.contains("ssl.truststore") == true)
        #expect(errors.server?.reason.contains("unknown ca") == true)
    }

    @Test(arguments: TLSSettings.Version.allCases)
    func `mutual TLS requires a client certificate and exposes its subject`(
        version: TLSSettings.Version
    )
        throws
    {
        var strict = node
        strict.clientCertificate = .required
        strict.versions = [version]
        let server = try LoopbackTestServer(try options(strict), prepare: Self.echo)
        let ann = certificates.settings(
            try certificates.make("ann", subject: "/C=DE/O=A, B/CN=ann/emailAddress=a@b.c"))
        let (client, recorder) = try server.connect(try options(ann), host: "localhost")
        #expect(try recorder.events.take() == .connected)
        server.loop.post { client.connection.send([.bytes(SharedBytes([7]).framed)]) }
        #expect(try frames(1, of: recorder) == [[7]])
        let (accepted, _) = try server.accepted.take()
        #expect(
            try server.loops[0].run { accepted.connection.peerSubject }
                == "1.2.840.113549.1.9.1=#16056140622e63,CN=ann,O=A\\, B,C=DE")

        let errors = try handshakeErrors(certificates.settings(), by: strict)
        #expect(errors.client?.kind == .insecure)
        #expect(errors.server?.reason.contains("did not return a certificate") == true)
    }

    @Test func `an incomplete TLS handshake times out`() throws {
        let server = try LoopbackTestServer(try options(node, connectTimeout: .milliseconds(50)))
        let peer = try BlockingSocketClient(port: server.port)
        peer.send([0x16, 3, 1])
        #expect(try failure(of: try server.accepted.take().recorder)?.kind == .timedOut)
        #expect(peer.receive(1) ?? [] == [])
    }

    @Test func `a TLS connection keeps working after it moves to another event loop`() throws {
        let server = try LoopbackTestServer(try options(node), loops: 2)
        let (client, _) = try server.connect(
            try options(certificates.settings()), host: "localhost")
        let (accepted, former) = try server.accepted.take()
        server.loop.post { client.connection.send([.bytes(SharedBytes([1]).framed)]) }
        let first = try frames(1, of: former)
        let next = RecordingHandler()
        let target = server.loops[1].loop
        let hasMoved = try server.loops[0].run {
            client.connection.send([.bytes(SharedBytes([2]).framed)])
            return accepted.connection.move(to: target, replaying: first) { _ in next }
        }
        #expect(hasMoved)
        #expect(try frames(2, of: next) == [[1], [2]])
    }

    @Test func `no TLS data is lost when the peer reads slowly`() throws {
        let server = try LoopbackTestServer(try options(node))
        let (client, recorder) = try server.connect(
            try options(certificates.settings()), host: "localhost")
        #expect(try recorder.events.take() == .connected)
        let (accepted, sender) = try server.accepted.take()
        let piece = SharedBytes((0..<100_000).map { UInt8(truncatingIfNeeded: $0) })
        let left = try server.loops[0].run {
            client.connection.setReading(false)
            for _ in 0..<400 { accepted.connection.send([.bytes(piece.framed)]) }
            return accepted.connection.unsentByteCount
        }
        #expect(left == 400 * 100_004)
        server.loop.post { client.connection.setReading(true) }
        #expect((try frames(400, of: recorder).allSatisfy { $0 == piece }) as Bool)
        #expect(try sender.events.take() == .drained)
    }
}
