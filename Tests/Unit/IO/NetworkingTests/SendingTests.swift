import Bytes
import Model
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("TCPConnection sending")
struct SendingTests {
    let files = LinuxFileSystem()
    let path = "/tmp/martlet-sending-\(LinuxEntropy().next())"

    /// Creates a file in which each byte is derived from its offset.
    private func makeFile(_ name: String, count: Int) throws -> (file: any File, content: [UInt8]) {
        try files.createDirectory(path, withParents: true)
        let file = try files.open("\(path)/\(name)", .create)
        let content = (0..<count).map { UInt8(truncatingIfNeeded: $0 ^ ($0 >> 8) ^ ($0 >> 16)) }
        try file.write([SharedBytes(content)], at: 0)
        return (file, content)
    }

    private func cleanUp() { try? files.removeTree(path) }

    @Test func `buffers and file regions are sent in order`() throws {
        defer { cleanUp() }
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, _) = try server.accepted.take()
        let (file, content) = try makeFile("a", count: 1_000_000)
        server.loop.post {
            handle.connection.send([
                .bytes([1, 2]), .file(file, offset: 10, count: 600_000), .bytes([]), .bytes([3]),
                .file(file, offset: 0, count: 1), .file(file, offset: 999_999, count: 1),
            ])
            handle.connection.send([.bytes([4])])
        }
        let expected = [1, 2] + content[10..<600_010] + [3, content[0], content[999_999], 4]
        #expect((peer.receive(expected.count) == Array(expected)) as Bool)
    }

    @Test func `regions of uncached files and of in-memory files are sent in order`() throws {
        defer { cleanUp() }
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, recorder) = try server.accepted.take()
        let (file, content) = try makeFile("cold", count: 900_000)
        try file.sync()
        #expect(TestSystemCalls.evictFromPageCache(file.path))
        let other = InMemoryFile([UInt8](content.reversed()))
        server.loop.post {
            handle.connection.send([
                .bytes([1]), .file(file, offset: 0, count: 900_000), .bytes([2]),
                .file(other, offset: 5, count: 700_000), .bytes([3]),
            ])
        }
        let expected = [1] + content + [2] + content.reversed()[5..<700_005] + [3]
        #expect((peer.receive(expected.count) == Array(expected)) as Bool)
        #expect(try recorder.events.take() == .drained)
        #expect(try server.loops[0].run { handle.connection.unsentByteCount } == 0)
    }

    /// Returns a verifier that treats a file region as blocks of `size` bytes, each starting with its index. The
    /// verifier reports the block with index `corruptUnit` as corrupt.
    private func check(_ size: Int, corruptUnit: Int = -1) -> FileRegionVerifier {
        FileRegionVerifier { bytes in
            var whole = 0
            while bytes.count - whole >= size {
                if Int(bytes[whole]) == corruptUnit { return nil }
                whole += size
            }
            return whole
        }
    }

    @Test func `file data read from disk for sending is verified, and corrupt data is never sent`()
        throws
    {
        defer { cleanUp() }
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, recorder) = try server.accepted.take()
        try files.createDirectory(path, withParents: true)
        let file = try files.open("\(path)/units", .create)
        let content = (0..<3_000_000).map { UInt8($0 / 30_000) }
        try file.write([SharedBytes(content)], at: 0)
        try file.sync()
        #expect(TestSystemCalls.evictFromPageCache(file.path))
        // Both the 1 MiB read steps and the region itself end in the middle of a unit.
        server.loop.post {
            handle.connection.send([
                .file(file, offset: 0, count: 2_100_007, check: check(30_000)), .bytes([200]),
            ])
        }
        let expected = content[0..<2_100_007] + [200]
        #expect((peer.receive(expected.count) == Array(expected)) as Bool)
        #expect(try recorder.events.take() == .drained)
        // Use a file that always takes the disk read path, because pages of the first file may still be cached.
        let other = InMemoryFile(content)
        server.loop.post {
            handle.connection.send([
                .file(other, offset: 0, count: 3_000_000, check: check(30_000, corruptUnit: 90))
            ])
        }
        // The step that contains the corrupt unit is not sent, and the connection closes.
        #expect((peer.receive(3_000_000)?.allSatisfy { $0 < 90 } != false) as Bool)
        guard case .closed(.failed(let error)) = try recorder.events.take() else {
            Issue.record("the connection must fail")
            return
        }
        #expect(error.description.contains("corrupt"))
    }

    @Test
    func `a file region is verified in whole batches before it is sent, even if a batch is large`()
        throws
    {
        let content = (0..<100).map { UInt8($0 / 10) }
        var checked: [Range<Int64>] = []
        func load(_ range: PendingFileRegion, about step: Int) throws(FileError) -> [UInt8] {
            let bytes = try range.load(
                about: step, path: "/f", checked: { checked.append($0) }
            ) { offset, count throws(FileError) in
                SharedBytes(content.dropFirst(Int(offset)).prefix(count))
            }
            return (0..<bytes.count).map { bytes[$0] }
        }
        func range(_ offset: Int64, _ count: Int, _ check: FileRegionVerifier?, unit: Int64 = 0)
            -> PendingFileRegion
        {
            PendingFileRegion(offset: offset, count: count, check: check, unit: unit)
        }
        let tens = check(10)
        #expect(try load(range(0, 100, nil), about: 33) == Array(content[0..<33]))
        #expect(try load(range(0, 100, tens), about: 33) == Array(content[0..<30]))
        #expect(try load(range(0, 100, tens), about: 3) == Array(content[0..<10]))
        #expect(try load(range(7, 93, tens), about: 10) == Array(content[7..<10]))
        #expect(try load(range(7, 20, tens), about: 20) == Array(content[7..<27]))
        #expect(try load(range(90, 20, tens, unit: 90), about: 20) == [])
        #expect(throws: FileError.self) {
            try load(range(7, 93, check(10, corruptUnit: 0)), about: 10)
        }
        #expect(checked == [0..<30, 0..<0, 0..<0, 0..<10, 0..<10, 0..<20])
        let left = range(0, 100, tens).advanced(30, true)
        #expect(left?.offset == 30)
        #expect(left?.unit == 30)
        #expect(left?.advanced(5, false)?.unit == 30)
        #expect(left?.advanced(70, true) == nil)
    }

    @Test
    func `verifying a file region uses bounded reads even if it must start far before the region`()
        throws
    {
        let size = 100_000
        let content = SharedBytes((0..<5_000_000).map { UInt8($0 / size) })
        let range = PendingFileRegion(
            offset: 4_000_050, count: 500_000, check: check(size), unit: 0)
        var mostAtOnce = 0
        var checked: [Range<Int64>] = []
        let bytes = try range.load(
            about: 300_000, path: "/f", checked: { checked.append($0) }
        ) { offset, count throws(FileError) in
            mostAtOnce = max(mostAtOnce, count)
            return content[Int(offset)..<min(Int(offset) + count, content.count)]
        }
        #expect(bytes.count == 299_950)
        #expect(bytes.array.allSatisfy { $0 >= 40 })
        #expect(checked.first?.lowerBound == 0)
        #expect(checked.last.map { Int($0.upperBound) } == 4_000_050 + bytes.count)
        #expect(mostAtOnce <= PendingFileRegion.leadMax + 300_000)
    }

    /// A read-only, in-memory `File` that is not a `LinuxFile`.
    final class InMemoryFile: File {
        let path = "/foreign"
        private let content: [UInt8]
        init(_ content: [UInt8]) { self.content = content }
        func size() throws(FileError) -> Int64 { Int64(content.count) }
        func read(at offset: Int64, count: Int) throws(FileError) -> SharedBytes {
            SharedBytes(content.dropFirst(Int(offset)).prefix(count))
        }
        func write(_ parts: [SharedBytes], at offset: Int64) throws(FileError) {}
        func truncate(to size: Int64) throws(FileError) {}
        func preallocate(upTo size: Int64) throws(FileError) {}
        func sync() throws(FileError) {}
        func isResident(at offset: Int64, count: Int) -> Bool { true }
        func close() {}
    }

    @Test func `a queued file region is sent even if the file is closed and deleted`() throws {
        defer { cleanUp() }
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, _) = try server.accepted.take()
        let (file, content) = try makeFile("gone", count: 8_000_000)
        let (files, filePath) = (files, file.path)
        _ = try server.loops[0].run {
            handle.connection.send([.file(file, offset: 0, count: 8_000_000)])
            file.close()
            try? files.remove(filePath)
            return 0
        }
        #expect((peer.receive(content.count) == content) as Bool)
    }

    @Test func `file data queued for a slow peer is never sent on another connection`()
        throws
    {
        defer { cleanUp() }
        let server = try LoopbackTestServer()
        let slow = try BlockingSocketClient(port: server.port, receiveBuffer: 4_096)
        let (toSlow, _) = try server.accepted.take()
        let quick = try BlockingSocketClient(port: server.port)
        let (toQuick, _) = try server.accepted.take()
        let (first, content) = try makeFile("first", count: 8_000_000)
        let (second, other) = try makeFile("second", count: 300_000)
        server.loop.post {
            toSlow.connection.send([.file(first, offset: 0, count: 8_000_000)])
            toQuick.connection.send([.file(second, offset: 7, count: 299_993)])
        }
        #expect((quick.receive(299_993) == Array(other[7...])) as Bool)
        #expect((slow.receive(content.count) == content) as Bool)
    }

    @Test(arguments: [false, true])
    func `sending a file region fails if the file is shorter than the region`(
        isClosed: Bool
    )
        throws
    {
        defer { cleanUp() }
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port)
        let (handle, recorder) = try server.accepted.take()
        let (file, content) = try makeFile("short", count: 1_000)
        if isClosed { file.close() }
        server.loop.post {
            handle.connection.send([.bytes([1]), .file(file, offset: 0, count: 2_000)])
        }
        let expected = isClosed ? [1] : [1] + content
        #expect((peer.receive(3_000) == expected) as Bool)
        guard case .closed(.failed(let error)) = try recorder.events.take() else {
            Issue.record("the connection must fail")
            return
        }
        #expect(error.kind == .failed)
        #expect(error.reason.contains("short"))
    }

    @Test func `data for a slow peer is queued and the handler is notified when the queue drains`()
        throws
    {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port, receiveBuffer: 4_096)
        let (handle, recorder) = try server.accepted.take()
        let piece = SharedBytes([UInt8](repeating: 7, count: 100_000))
        let total = 20_000_000
        let unsent = try server.loops[0].run {
            for _ in 0..<(total / 100_000) { handle.connection.send([.bytes(piece)]) }
            return handle.connection.unsentByteCount
        }
        #expect(unsent == total)
        // One iteration later, the socket buffer is full because the peer is not reading.
        let left = try server.loops[0].run { handle.connection.unsentByteCount }
        #expect(left > total / 4)
        #expect(left < total)
        #expect(peer.receive(total)?.count == total)
        #expect(try recorder.events.take() == .drained)
        #expect(try server.loops[0].run { handle.connection.unsentByteCount } == 0)
    }

    @Test func `a graceful close sends the queued data first`() throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port, receiveBuffer: 65_536)
        let (handle, recorder) = try server.accepted.take()
        let piece = SharedBytes([UInt8](repeating: 7, count: 8_000_000))
        server.loop.post {
            handle.connection.send([.bytes(piece)])
            handle.connection.close(discarding: false)
            handle.connection.send([.bytes([1])])
            handle.connection.close(discarding: false)
        }
        #expect(peer.receive(9_000_000)?.count == 8_000_000)
        #expect(try recorder.events.take() == .closed(.closedLocally))
    }

    @Test func `closing a connection without flushing drops the queued data immediately`() throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port, receiveBuffer: 4_096)
        let (handle, recorder) = try server.accepted.take()
        let piece = SharedBytes([UInt8](repeating: 7, count: 50_000_000))
        server.loop.post {
            handle.connection.send([.bytes(piece)])
            handle.connection.close(discarding: true)
            handle.connection.close(discarding: true)
        }
        #expect(try recorder.events.take() == .closed(.closedLocally))
        #expect((peer.receive(50_000_000)?.count ?? 0) < 50_000_000)
        #expect(try server.loops[0].run { handle.connection.unsentByteCount } == 0)
    }

    @Test func `many small responses to pipelined requests arrive complete and in order`() throws {
        let server = try LoopbackTestServer(prepare: { recorder, _ in
            recorder.onFrames = { frames, connection in
                for frame in frames { connection.send([.bytes(frame.framed)]) }
            }
        })
        let peer = try BlockingSocketClient(port: server.port)
        var stream: [UInt8] = []
        for index in 0..<5_000 { stream += SharedBytes(utf8: "request \(index)").framed.array }
        peer.send(stream)
        #expect((peer.receive(stream.count) == stream) as Bool)
    }

    @Test func `a peer reset with a large send queue closes the connection with an error`() throws {
        let server = try LoopbackTestServer()
        let peer = try BlockingSocketClient(port: server.port, receiveBuffer: 4_096)
        let (handle, recorder) = try server.accepted.take()
        let piece = SharedBytes([UInt8](repeating: 7, count: 20_000_000))
        _ = try server.loops[0].run { handle.connection.send([.bytes(piece)]) }
        peer.reset()
        guard case .closed(.failed(let error)) = try recorder.events.take() else {
            Issue.record("the connection must fail")
            return
        }
        #expect(error.kind == .reset)
    }
}
