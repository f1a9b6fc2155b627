import Model
import Ports
import Testing

@Suite("FlushQueue")
final class FlushQueueTests {
    private var queue = FlushQueue()
    private let loop: RunningLoop
    private let files = (0..<40).map { _ in LinuxFlusherTests.SlowFile() }

    init() throws { loop = try RunningLoop() }

    private func requestSync(_ indexes: Range<Int>) {
        queue.add(Array(files[indexes]), paths: [], on: loop.loop) { _ in }
    }

    private func begin(at nanoseconds: Int64 = 1) -> FlushQueue.SyncBatch? {
        queue.begin(at: Instant(nanoseconds: nanoseconds))
    }

    @Test func `the flusher syncs up to 16 files concurrently and batches further sync requests`()
        throws
    {
        requestSync(0..<15)
        let first = try #require(begin())
        requestSync(15..<16)
        #expect(begin() != nil)
        requestSync(16..<17)
        #expect(begin() == nil)
        requestSync(17..<18)
        queue.end(first)
        #expect(begin()?.requests.count == 2 && !queue.hasQueuedWork)
    }

    @Test func `a large batch of sync requests runs alone, and later requests wait for it`() throws
    {
        requestSync(0..<1)
        let small = try #require(begin())
        requestSync(1..<20)
        requestSync(20..<21)
        #expect(begin() == nil)
        queue.end(small)
        #expect(begin()?.requests.count == 2)
        requestSync(21..<22)
        #expect(begin() == nil)
    }

    @Test func `the flusher never syncs the same file for two requests concurrently`() throws {
        requestSync(0..<2)
        let first = try #require(begin())
        requestSync(1..<3)
        #expect(begin() == nil)
        queue.end(first)
        #expect(begin() != nil)
    }

    @Test func `a blocking flusher task waits for earlier syncs and runs exclusively`() throws {
        requestSync(0..<1)
        let first = try #require(begin())
        queue.add {}
        queue.add {}
        #expect(begin() == nil)
        queue.end(first)
        let working = try #require(begin())
        requestSync(1..<2)
        #expect(working.work != nil && begin() == nil)
        queue.end(working)
        let both = try #require(begin())
        #expect(both.work != nil && both.requests.count == 1)
        requestSync(2..<3)
        #expect(begin() == nil)
    }

    @Test
    func `the flusher reports when its oldest running sync started, excluding blocking tasks`()
        throws
    {
        requestSync(0..<1)
        let first = try #require(begin(at: 10))
        requestSync(1..<2)
        let second = try #require(begin(at: 20))
        #expect(queue.busySince == Instant(nanoseconds: 10))
        queue.end(first)
        #expect(queue.busySince == Instant(nanoseconds: 20))
        queue.end(second)
        requestSync(0..<1)
        queue.add {}
        #expect(begin(at: 30) != nil && queue.busySince == Instant(nanoseconds: 30))
        queue.markSyncsComplete()
        #expect(queue.busySince == nil)
    }

    @Test func `each completed fsync restarts the time for which its batch counts as busy`() throws
    {
        requestSync(0..<2)
        let first = try #require(begin(at: 10))
        requestSync(2..<3)
        let second = try #require(begin(at: 20))
        queue.recordProgress(of: first, at: Instant(nanoseconds: 30))
        let whileSecondRuns = queue.busySince
        queue.end(second)
        #expect([whileSecondRuns, queue.busySince] == [20, 30].map { Instant(nanoseconds: $0) })
    }

    @Test
    func `the flusher reports itself as blocked only while a sync waits behind a blocking task`() {
        queue.add {}
        #expect(begin(at: 30) != nil)
        queue.markSyncsComplete()
        #expect(queue.blockedSince == nil)
        requestSync(0..<1)
        #expect(queue.blockedSince == Instant(nanoseconds: 30))
    }
}
