import Bytes
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("Moving a connection between event loops")
struct ConnectionMigrationTests {
    @Test func `a connection moved to another event loop keeps working with a new handler`() throws
    {
        let server = try LoopbackTestServer(loops: 2)
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, former) = try server.accepted.take()
        peer.send(SharedBytes([1]).framed.array)
        let frames = try former.frames(1)

        let target = server.loops[1].loop
        let next = RecordingHandler()
        next.onFrames = { frames, connection in
            connection.send(frames.map { .bytes($0.framed) })
            next.events.put(.received(connection.loop === target ? frames : []))
        }
        let hasMoved = try server.loops[0].run {
            handle.connection.move(to: target, replaying: frames) { _ in next }
        }
        #expect(hasMoved)
        #expect(try next.events.take() == .received([[1]]))
        peer.send(SharedBytes([2]).framed.array)
        #expect(try next.events.take() == .received([[2]]))
        #expect(peer.receive(10) == [0, 0, 0, 1, 1, 0, 0, 0, 1, 2])

        peer.end()
        #expect(try next.events.take() == .closed(.closedByPeer))
    }

    @Test
    func `a connection that changes event loops after a large frame still receives small frames`()
        throws
    {
        let server = try LoopbackTestServer(loops: 2)
        let peer = try BlockingSocketClient(port: server.port)
        let (_, former) = try server.accepted.take()
        let target = server.loops[1].loop
        let next = RecordingHandler()
        former.onFrames = { frames, connection in
            former.events.put(.received(frames))
            _ = connection.move(to: target, replaying: []) { _ in next }
        }
        let large = SharedBytes([UInt8](repeating: 7, count: 200_000))
        let stream = large.framed.array
        peer.send(Array(stream[..<50_000]))
        peer.send(Array(stream[50_000...]))
        #expect(try former.frames(1) == [large])
        peer.send(SharedBytes([2]).framed.array)
        #expect(try next.frames(1) == [[2]])
    }

    @Test func `a connection does not change event loops while a frame is partially received`()
        throws
    {
        let server = try LoopbackTestServer(loops: 2)
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, recorder) = try server.accepted.take()
        peer.send(SharedBytes([1]).framed.array + [0, 0])
        #expect(try recorder.frames(1) == [[1]])

        let target = server.loops[1].loop
        let hasMoved = try server.loops[0].run {
            handle.connection.move(to: target, replaying: []) { _ in RecordingHandler() }
        }
        #expect(!hasMoved)
        peer.send([0, 1, 2])
        #expect(try recorder.frames(1) == [[2]])
    }
}
