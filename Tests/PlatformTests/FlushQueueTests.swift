import Model
import Ports
import Testing

@Suite("FlushQueue")
final class FlushQueueTests {
    private var queue = FlushQueue()
    private let loop: RunningLoop
    private let files = (0..<40).map { _ in LinuxFlusherTests.SlowFile() }

    init() throws { loop = try RunningLoop() }

    private func ask(_ indexes: Range<Int>) {
        queue.add(Array(files[indexes]), paths: [], on: loop.loop) { _ in }
    }

    private func begin(at nanoseconds: Int64 = 1) -> FlushQueue.Turn? {
        queue.begin(at: Instant(nanoseconds: nanoseconds))
    }

    @Test func `up to 16 files are synced concurrently and further requests form one group`() throws
    {
        ask(0..<15)
        let first = try #require(begin())
        ask(15..<16)
        #expect(begin() != nil)
        ask(16..<17)
        #expect(begin() == nil)
        ask(17..<18)
        queue.end(first)
        #expect(begin()?.requests.count == 2 && !queue.isWaiting)
    }

    @Test func `a large sync group runs exclusively and later requests do not overtake it`() throws
    {
        ask(0..<1)
        let small = try #require(begin())
        ask(1..<20)
        ask(20..<21)
        #expect(begin() == nil)
        queue.end(small)
        #expect(begin()?.requests.count == 2)
        ask(21..<22)
        #expect(begin() == nil)
    }

    @Test func `a file is never synced by two requests concurrently`() throws {
        ask(0..<2)
        let first = try #require(begin())
        ask(1..<3)
        #expect(begin() == nil)
        queue.end(first)
        #expect(begin() != nil)
    }

    @Test func `a blocking flusher task waits for earlier syncs and runs exclusively`() throws {
        ask(0..<1)
        let first = try #require(begin())
        queue.add {}
        queue.add {}
        #expect(begin() == nil)
        queue.end(first)
        let working = try #require(begin())
        ask(1..<2)
        #expect(working.work != nil && begin() == nil)
        queue.end(working)
        let both = try #require(begin())
        #expect(both.work != nil && both.requests.count == 1)
        ask(2..<3)
        #expect(begin() == nil)
    }

    @Test func `busySince is the start of the oldest running sync and ignores blocking tasks`()
        throws
    {
        ask(0..<1)
        let first = try #require(begin(at: 10))
        ask(1..<2)
        let second = try #require(begin(at: 20))
        #expect(queue.busySince == Instant(nanoseconds: 10))
        queue.end(first)
        #expect(queue.busySince == Instant(nanoseconds: 20))
        queue.end(second)
        ask(0..<1)
        queue.add {}
        #expect(begin(at: 30) != nil && queue.busySince == Instant(nanoseconds: 30))
        queue.workBegins()
        #expect(queue.busySince == nil)
    }

    @Test func `the flusher counts a task as blocking only while a sync waits for it`() {
        queue.add {}
        #expect(begin(at: 30) != nil)
        queue.workBegins()
        #expect(queue.blockedSince == nil)
        ask(0..<1)
        #expect(queue.blockedSince == Instant(nanoseconds: 30))
    }
}
