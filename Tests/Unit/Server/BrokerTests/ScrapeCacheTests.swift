import Bytes
import Model
import Telemetry
import Testing

@testable import Broker

@Suite("The cache of the metrics page")
struct ScrapeCacheTests {
    private let start = Instant(nanoseconds: 0)
    private let samples = [MetricSample(MetricCatalog.brokerState, [], 3)]
    private var cache = ScrapeCache()

    /// Stores a collection that ends at `start` plus `end`.
    private mutating func store(bytes: Int = 10, lasting: Duration, end: Duration = .seconds(10))
        -> Instant
    {
        cache.store(
            samples, page: SharedBytes(repeatElement(0, count: bytes)),
            began: start + (end - lasting), now: start + end)
    }

    /// Returns the size of the page for a scrape. A page that is rendered again has one byte per sample.
    private func pageSize(at now: Instant) -> Int? {
        cache.page(at: now) { SharedBytes(repeatElement(0, count: $0.count)) }?.count
    }

    @Test(arguments: [(10, 40), (500, 2_000), (5_000, 2_000)])
    mutating func `a collection is reused for four times its duration, and at most two seconds`(
        durationMs: Int, reuseMs: Int
    ) {
        let expiry = store(lasting: .milliseconds(durationMs))
        #expect(expiry == start + .milliseconds(10_000 + reuseMs))
        #expect([pageSize(at: expiry - .milliseconds(1)), pageSize(at: expiry)] == [1, nil])
    }

    @Test
    mutating func `a small page is rendered with current counters, and a large one is reused`() {
        let sizes = [(1 << 20) - 1, 1 << 20].map {
            let expiry = store(bytes: $0, lasting: .seconds(1))
            return pageSize(at: expiry - .seconds(1))
        }
        #expect(sizes == [1, 1 << 20])
    }

    @Test mutating func `the timer of an earlier collection does not evict a later one`() {
        let first = store(lasting: .seconds(1))
        let second = store(lasting: .seconds(1), end: .seconds(20))
        let sizes = [first, second].map {
            cache.evict(expiringAt: $0)
            return pageSize(at: second - .seconds(1))
        }
        #expect(sizes == [1, nil])
    }
}
