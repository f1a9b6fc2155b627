import Bytes
import Model
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("TCPConnection receiving")
struct ReceivingTests {
    @Test func `frames that arrive byte by byte are delivered complete`() throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        let stream =
            SharedBytes([1, 2, 3]).framed.array + [0, 0, 0, 0] + SharedBytes([4]).framed.array
        for byte in stream { peer.send([byte]) }
        #expect(try recorder.frames(3) == [[1, 2, 3], [], [4]])
    }

    @Test func `a connection delivers many received frames in order`() throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        var stream: [UInt8] = []
        for index in 0..<20_000 { stream += SharedBytes(utf8: "frame \(index)").framed.array }
        peer.send(stream)
        let frames = try recorder.frames(20_000)
        #expect(frames.enumerated().allSatisfy { $1.utf8 == "frame \($0)" })
    }

    @Test func `a connection delivers a large received frame intact`() throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        let large = (0..<(5 << 20)).map { UInt8(truncatingIfNeeded: $0 &* 7) }
        peer.send(SharedBytes(large).framed.array + SharedBytes([9]).framed.array)
        let frames = try recorder.frames(2)
        #expect(frames[0].array == large)
        #expect(frames[1] == [9])
    }

    /// The server uses `SO_RCVLOWAT` to wait for the rest of a frame. The connection must not stall if the socket's
    /// receive buffer is smaller than the frame.
    @Test(arguments: [0, 4_096, 100_000])
    func `a large frame that arrives in small packets is delivered complete`(receiveBuffer: Int)
        throws
    {
        let server = try LoopbackTestServer(
            SocketOptions(framing: LoopbackTestServer.framing, receiveBufferBytes: receiveBuffer))
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        let large = (0..<(3 << 20)).map { UInt8(truncatingIfNeeded: $0 &* 7) }
        let stream = SharedBytes(large).framed.array + SharedBytes([9]).framed.array
        for at in stride(from: 0, to: stream.count, by: 1_300) {
            peer.send(Array(stream[at..<min(at + 1_300, stream.count)]))
        }
        let frames = try recorder.frames(2)
        #expect(frames[0].array == large)
        #expect(frames[1] == [9])
    }

    @Test(arguments: [
        [0xff, 0xff, 0xff, 0xff], [0x7f, 0xff, 0xff, 0xff], Array("GET / HTTP/1.1\r\n".utf8),
    ])
    func `an invalid frame length closes the connection`(bytes: [UInt8]) throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        peer.send(SharedBytes([5]).framed.array + bytes)
        #expect(try recorder.events.take() == .received([[5]]))
        let length = Int32(truncatingIfNeeded: bytes[..<4].reduce(0) { $0 << 8 | UInt32($1) })
        #expect(try recorder.events.take() == .closed(.invalidFrame(length: Int64(length))))
        #expect(peer.receive(1)?.isEmpty ?? true)
    }

    @Test func `a peer that declares a huge frame and then stalls consumes little memory`() throws {
        let server = try LoopbackTestServer()
        let peers = try (0..<20).map { _ in try BlockingSocketClient(port: server.port) }
        let hundredMebibytes: [UInt8] = [0x06, 0x40, 0, 0]
        for peer in peers { peer.send(hundredMebibytes + [1, 2, 3]) }
        for _ in peers {
            let (handle, _) = try server.accepted.take()
            // The bytes were already sent, so poll until the loop has read them.
            var held = 0
            while held == 0 { held = try server.loops[0].run { handle.tcp.reader.heldByteCount } }
            #expect(held <= FrameReader.firstBlockMax)
        }
    }

    @Test func `an orderly close and a reset by the peer give different close reasons`() throws {
        let server = try LoopbackTestServer()
        let polite = try BlockingSocketClient(port: server.port)
        let first = try server.accepted.take()
        polite.send(SharedBytes([1]).framed.array)
        polite.end()
        #expect(try first.recorder.frames(1) == [[1]])
        #expect(try first.recorder.events.take() == .closed(.closedByPeer))

        let rude = try BlockingSocketClient(port: server.port)
        let second = try server.accepted.take()
        rude.reset()
        guard case .closed(.failed(let error)) = try second.recorder.events.take() else {
            Issue.record("the connection must fail")
            return
        }
        #expect(error.kind == .reset)
        #expect(error.address.hasPrefix("127.0.0.1:"))
    }

    @Test func `a connection reset is detected while reading is paused`() throws {
        let server = try LoopbackTestServer(prepare: { _, connection in connection.setReading(false)
        })
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        peer.send(SharedBytes([1]).framed.array)
        peer.reset()
        guard case .closed(.failed(let error)) = try recorder.events.take() else {
            Issue.record("the connection must fail")
            return
        }
        #expect(error.kind == .reset)
    }

    @Test func `a peer that half-closes the connection still receives its response`() throws {
        let server = try LoopbackTestServer(prepare: { recorder, _ in
            recorder.onFrames = { frames, connection in
                connection.send(frames.map { .bytes($0.framed) })
            }
        })
        let peer = try BlockingSocketClient(port: server.port)
        peer.send(SharedBytes([1, 2]).framed.array)
        peer.endSending()
        #expect(peer.receive(100) == [0, 0, 0, 2, 1, 2])
        let (_, recorder) = try server.accepted.take()
        #expect(try recorder.events.take() == .closed(.closedByPeer))
    }

    @Test func `pausing and resuming reads loses no frames`() throws {
        let server = try LoopbackTestServer(prepare: { recorder, connection in
            recorder.onFrames = { frames, connection in
                recorder.events.put(.received(frames))
                connection.setReading(false)
            }
        })
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, recorder) = try server.accepted.take()
        var got = 0
        for round in 0..<20 {
            peer.send(SharedBytes([UInt8(round)]).framed.array)
            peer.send(SharedBytes([UInt8(round)]).framed.array)
            while got < 2 * (round + 1) {
                guard case .received(let frames) = try recorder.events.take() else {
                    Issue.record("the next event must contain frames")
                    return
                }
                #expect(frames.allSatisfy { $0 == [UInt8(round)] })
                got += frames.count
                let isReading = try server.loops[0].run { handle.tcp.isReadingEnabled }
                #expect(!isReading)
                try server.loops[0].run { handle.connection.setReading(true) }
            }
        }
    }

    @Test func `an idle connection is closed after the idle timeout`() throws {
        let options = SocketOptions(
            framing: LoopbackTestServer.framing, idleTimeout: .milliseconds(30))
        let server = try LoopbackTestServer(options)
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        #expect(try recorder.events.take() == .closed(.idle))
        #expect(peer.receive(1) == [])
    }

    @Test func `the idle timeout does not fire while a large frame arrives slowly`() throws {
        let frame = [UInt8](repeating: 7, count: 8 << 20)
        let stream = SharedBytes(frame).framed.array
        let limit = Duration.seconds(1)
        let options = SocketOptions(framing: LoopbackTestServer.framing, idleTimeout: limit)
        let server = try LoopbackTestServer(options)
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        let began = SystemClock.monotonic()
        var at = 0
        while SystemClock.monotonic() - began < limit * 2, at < stream.count {
            peer.send([stream[at]])
            at += 1
        }
        peer.send(Array(stream[at...]))
        #expect(try recorder.frames(1)[0].array == frame)
    }

    @Test func `a half-open connection is detected and closed`() throws {
        let options = SocketOptions(
            framing: LoopbackTestServer.framing, keepaliveTimeout: .seconds(5))
        let server = try LoopbackTestServer(options)
        let peer = try BlockingSocketClient(port: server.port)
        let (_, recorder) = try server.accepted.take()
        // Creating a half-open connection requires CAP_NET_ADMIN, so skip the test without it.
        guard peer.dropSilently() else { return }
        guard case .closed(.failed(let error)) = try recorder.events.take() else {
            Issue.record("the connection must close with an error")
            return
        }
        #expect(error.kind == .reset)
    }
}
