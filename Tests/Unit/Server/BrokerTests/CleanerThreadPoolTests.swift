import LogStorage
import Model
import Ports
import Synchronization
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch

@Suite("The cleaner threads of a log directory")
struct CleanerThreadPoolTests {
    /// A pool in which each step takes one second.
    private final class Fixture: Sendable {
        let loop = VirtualLoop()
        let background: VirtualFlusher
        private let pool: CleanerThreadPool
        private let start: Instant
        private let ended = Mutex<[String: Int64]>([:])

        init() {
            start = loop.now
            background = VirtualFlusher(loop, MemoryFileSystem())
            pool = CleanerThreadPool(after: background) { [loop] in
                let thread = VirtualFlusher(loop, MemoryFileSystem())
                thread.latency = .seconds(1)
                return thread
            }
        }

        func submit(_ step: String, partition: Int32, threadCount: Int) {
            pool.perform(for: TopicPartition("orders", partition), threadCount: threadCount) {
                [self] in ended.withLock { $0[step] = (loop.now - start).components.seconds }
            }
        }

        /// Runs the loop for ten seconds, and returns the second in which each step has ended.
        func run() -> [String: Int64] {
            loop.run(.seconds(10))
            return ended.withLock { exchange(&$0, with: [:]) }
        }
    }

    @Test(arguments: [(1, [1, 2, 3]), (2, [1, 1, 2]), (8, [1, 1, 1])])
    func `the steps of different logs run in parallel up to the number of threads`(
        threadCount: Int, seconds: [Int64]
    ) {
        let fixture = Fixture()
        for partition: Int32 in 0..<3 {
            fixture.submit("\(partition)", partition: partition, threadCount: threadCount)
        }
        #expect(fixture.run().values.sorted() == seconds)
    }

    @Test func `the steps of one log run in order although the number of threads changes`() {
        let fixture = Fixture()
        fixture.submit("other", partition: 0, threadCount: 2)
        fixture.submit("first", partition: 1, threadCount: 2)
        fixture.submit("second", partition: 1, threadCount: 4)
        fixture.submit("third", partition: 1, threadCount: 1)
        #expect(fixture.run() == ["other": 1, "first": 1, "second": 2, "third": 3])
    }

    @Test func `a lower number of threads applies to the later steps of all logs`() {
        let fixture = Fixture()
        for (threadCount, expected) in [(2, [1, 1]), (1, [11, 12])] as [(Int, [Int64])] {
            fixture.submit("first", partition: 0, threadCount: threadCount)
            fixture.submit("second", partition: 1, threadCount: threadCount)
            #expect(fixture.run().values.sorted() == expected)
        }
    }

    @Test func `a step waits for the work that the background thread has already queued`() {
        let fixture = Fixture()
        fixture.background.latency = .seconds(2)
        fixture.background.perform {}
        fixture.submit("step", partition: 0, threadCount: 2)
        // The queued work and the assignment of a thread each take two seconds.
        #expect(fixture.run() == ["step": 5])
    }
}
