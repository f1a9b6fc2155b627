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

    @Test func `a single reader may read a batch that is larger than the cache`() {
        let chunks = blocks(0..<2).map { (key: $0.key, size: cache.bytesMax) }
        #expect(cache.makeSpace(for: chunks, now: start))
    }
}
