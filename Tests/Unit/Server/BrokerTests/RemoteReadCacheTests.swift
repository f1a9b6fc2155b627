import Bytes
import Model
import Telemetry
import Testing

@testable import TieredStorage

@Suite("The cache of remote reads")
struct RemoteReadCacheTests {
    private static let blockBytes = RemoteReadCache.entryBytesMin
    private static let blocksMax = 128

    private let cache = RemoteReadCache(
        bytesMax: blocksMax * blockBytes, blockBytesMax: blockBytes, readerCount: 10,
        queuedLoadsMax: 100, gauge: Metrics().gauge(MetricCatalog.remoteReadCacheBytes))
    private let start = Instant.zero
    /// A time at which the blocks that were downloaded at `start` are no longer protected.
    private let later = Instant.zero + .seconds(10)

    private func blocks(_ numbers: Range<Int>) -> [(key: RemoteReadCache.Key, size: Int)] {
        numbers.map { number in
            (
                RemoteReadCache.Key(segment: .zero, part: .records(number..<number + 1)),
                Self.blockBytes
            )
        }
    }

    private func download(_ numbers: Range<Int>, at time: Instant) {
        for (key, size) in blocks(numbers) {
            guard case .reserved = cache.lookUp(key, size: size, waiter: ReadWaiter {}, now: time)
            else {
                Issue.record("the cache has not reserved memory for \(key)")
                return
            }
            cache.complete(key, with: .success(.index(.empty)), now: time)
        }
    }

    @Test func `a batch is admitted only if all its missing blocks fit`() {
        download(0..<120, at: start)
        #expect(!cache.makeSpace(for: blocks(119..<129), now: start))
        #expect(cache.makeSpace(for: blocks(119..<128), now: start))
    }

    @Test func `the space for a batch is not taken from the blocks of that batch`() {
        download(100..<228, at: start)
        #expect(cache.makeSpace(for: blocks(96..<104), now: later))
        download(96..<100, at: later)
        #expect(blocks(96..<104).allSatisfy { cache.contains($0.key) })
        #expect(!blocks(104..<108).contains { cache.contains($0.key) })
    }

    @Test func `the blocks of an admitted batch stay while its other blocks are downloaded`() {
        download(100..<228, at: start)
        #expect(cache.makeSpace(for: blocks(96..<104), now: later))
        download(300..<340, at: later)
        #expect(blocks(100..<104).allSatisfy { cache.contains($0.key) })
    }

    @Test func `read-ahead evicts unread records only after their reader has abandoned them`() {
        func admitsReadAhead(_ number: Int, at time: Instant) -> Bool {
            let (key, size) = blocks(number..<number + 1)[0]
            _ = cache.readAheadBytes(after: 0, now: time)
            if case .reserved = cache.lookUp(key, size: size, waiter: nil, now: time) {
                return true
            }
            return false
        }
        download(0..<96, at: start)
        #expect(!admitsReadAhead(100, at: later))
        cache.release(blocks(5..<6)[0].key)
        #expect(admitsReadAhead(101, at: later) && !admitsReadAhead(102, at: later))
        #expect(admitsReadAhead(103, at: start + .minutes(6)))
    }

    @Test func `unread records shrink the read-ahead and the downloads of all readers`() {
        let block = Self.blockBytes
        var sizes: [[Int]] = []
        for first in [0, 24, 48] {
            download(first..<first + 24, at: start)
            let windows = [10 * block, 1 << 30].map {
                max(cache.readAheadBytes(after: $0, now: start), 0)
            }
            sizes.append(windows + [cache.downloadBytes(now: start)])
        }
        #expect(
            sizes == [
                [2 * block, 32 * block, block], [2 * block, 16 * block, block / 2],
                [0, 0, block / 4],
            ])
    }

    @Test func `a sequential reader downloads no byte twice while the size limit changes`() {
        for chunkSize in [1, 100, 5_000] {
            let ranges = DownloadRanges(
                segmentSize: 100_001, preferredSizes: 256...8_192, chunkSize: chunkSize)
            var (position, isContiguous) = (0, true)
            for step in 0... {
                let range = ranges.download(at: position, sizeLimit: 1 << (step * 7 % 15))
                isContiguous =
                    isContiguous && range.lowerBound == position && position % chunkSize == 0
                    && ranges.ranges(containing: range.upperBound - 1).contains(range)
                position = range.upperBound
                if position == 100_001 { break }
            }
            #expect(isContiguous)
        }
    }

    @Test func `a single reader may read a batch that is larger than the cache`() {
        let chunks = blocks(0..<2).map { (key: $0.key, size: cache.bytesMax) }
        #expect(cache.makeSpace(for: chunks, now: start))
    }
}
