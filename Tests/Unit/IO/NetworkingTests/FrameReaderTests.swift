import Bytes
import Glibc
import Model
import Ports
import Testing

@testable import Networking

@Suite("FrameReader")
struct FrameReaderTests {
    /// Feeds a stream to a reader in reads of the given sizes, as a socket would.
    private struct ReaderHarness {
        var reader: FrameReader
        var arena = SharedReadBuffer()
        var frames: [SharedBytes] = []

        init(_ framing: Framing) { reader = FrameReader(framing) }

        /// Simulates one socket read of at most `limit` bytes from `bytes`, and returns the number of bytes read.
        mutating func read(
            _ bytes: ArraySlice<UInt8>, limit: Int
        ) throws(FrameReader.InvalidLength) -> Int {
            let parts = UnsafeMutableBufferPointer<iovec>.allocate(capacity: 2)
            defer { unsafe parts.deallocate() }
            let (count, _) = unsafe reader.prepare(parts.baseAddress!, &arena)
            var taken = 0
            for index in 0..<Int(count) {
                let part = unsafe parts[index]
                let some = unsafe min(part.iov_len, min(limit, bytes.count) - taken)
                let from = bytes[(bytes.startIndex + taken)...].prefix(some)
                unsafe UnsafeMutableRawBufferPointer(start: part.iov_base, count: part.iov_len)
                    .copyBytes(from: from)
                taken += some
            }
            try reader.received(taken, &arena, &frames)
            return taken
        }
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `frames are decoded identically however the stream is split into reads`(seed: UInt64)
        throws
    {
        var random = PRNG(seed: seed)
        let sizes = [0, 1, 3, 4, 100, 5_000, 70_000, 300_000]
        var expected: [[UInt8]] = []
        var stream: [UInt8] = []
        for _ in 0..<(5 + random.nextInt(10)) {
            let size = random.nextInt(sizes[random.nextInt(sizes.count)] + 1)
            let fill = UInt8(truncatingIfNeeded: random.next())
            expected.append((0..<size).map { UInt8(truncatingIfNeeded: $0) ^ fill })
            stream += SharedBytes(expected[expected.count - 1]).framed.array
        }
        var feed = ReaderHarness(.lengthPrefixed(limit: 2_000_000))
        var at = 0
        let readMax = [1, 7, 1_000, 65_536, 1 << 20][Int(seed % 5)]
        if readMax == 1 { stream = Array(stream.prefix(20_000)) }
        while at < stream.count {
            at += try feed.read(stream[at...], limit: 1 + random.nextInt(readMax))
            // Recycling the arena must not overwrite frames that are still retained.
            if random.nextInt(3) == 0 { feed.arena.recycle() }
        }
        let whole = expected.prefix(feed.frames.count)
        #expect(feed.frames.map(\.array) == Array(whole))
        if readMax > 1 { #expect(feed.frames.count == expected.count) }
    }

    @Test(arguments: [-1, .min, 1001, .max] as [Int32])
    func `an invalid frame length is rejected after the preceding frames are delivered`(
        length: Int32
    ) throws {
        var feed = ReaderHarness(.lengthPrefixed(limit: 1000))
        var writer = ByteWriter()
        writer.bytes(SharedBytes([1, 2, 3]).framed)
        writer.int32(length)
        let stream = writer.finish().array
        do throws(FrameReader.InvalidLength) {
            _ = try feed.read(stream[...], limit: .max)
            Issue.record("the invalid length must be rejected")
        } catch {
            #expect(error.length == Int64(length))
        }
        #expect(feed.frames == [[1, 2, 3]])
    }

    @Test func `a new frame size limit applies to subsequent frames`() throws {
        var feed = ReaderHarness(.lengthPrefixed(limit: 1000))
        feed.reader.setLimit(3)
        _ = try feed.read(SharedBytes([1, 2, 3]).framed.array[...], limit: .max)
        #expect(throws: FrameReader.InvalidLength.self) {
            try feed.read(SharedBytes([1, 2, 3, 4]).framed.array[...], limit: .max)
        }
        #expect(feed.frames == [[1, 2, 3]])
    }

    @Test func `a frame's buffer grows with the bytes received, not with the declared length`()
        throws
    {
        var feed = ReaderHarness(.lengthPrefixed(limit: 8 << 20))
        var writer = ByteWriter()
        writer.int32(8 << 20)
        writer.zeros(10)
        _ = try feed.read(writer.finish().array[...], limit: .max)
        #expect(feed.reader.heldByteCount <= FrameReader.firstBlockMax)
        var receivedCount = 10
        let chunk = [UInt8](repeating: 1, count: 1 << 20)
        while receivedCount < 8 << 20 {
            receivedCount += try feed.read(chunk[...], limit: (8 << 20) - receivedCount)
            let allowed = max(FrameReader.firstBlockMax, receivedCount * FrameReader.growth)
            #expect(feed.reader.heldByteCount <= allowed)
        }
        #expect(feed.frames.map(\.count) == [8 << 20])
        #expect(feed.reader.heldByteCount == 0)
    }

    @Test func `a new frame's buffer is capped at a multiple of the longest frame received so far`()
        throws
    {
        var feed = ReaderHarness(.lengthPrefixed(limit: 100 << 20))
        var stream = SharedBytes([UInt8](repeating: 1, count: 2 << 20)).framed.array[...]
        while !stream.isEmpty { stream = stream.dropFirst(try feed.read(stream, limit: .max)) }
        var writer = ByteWriter()
        writer.int32(100 << 20)
        _ = try feed.read(writer.finish().array[...], limit: .max)
        #expect(feed.reader.heldByteCount == (2 << 20) * FrameReader.growth)
    }

    @Test func `recycling the shared read buffer does not overwrite a retained frame`() throws {
        var feed = ReaderHarness(.lengthPrefixed(limit: 1000))
        let stream = SharedBytes([1, 2, 3]).framed.array
        _ = try feed.read(stream[...], limit: .max)
        let kept = feed.frames
        feed.frames = []
        feed.arena.recycle()
        #expect(feed.arena.used > 0, "a retained frame must prevent recycling")
        #expect(kept == [[1, 2, 3]])
        _ = kept
        for _ in 0..<5_000 {
            _ = try feed.read(stream[...], limit: .max)
            feed.frames = []
            feed.arena.recycle()
        }
        #expect(kept == [[1, 2, 3]])
    }

    @Test func `the frame reader delivers each read unchanged when framing is disabled`() throws {
        var feed = ReaderHarness(.none)
        _ = try feed.read([71, 69, 84, 32], limit: 3)
        _ = try feed.read([32, 47], limit: .max)
        #expect(feed.frames == [[71, 69, 84], [32, 47]])
    }
}
