import Glibc
import Testing

@testable import Platform

@Suite("LinuxEntropy and WorkerPool")
struct EntropyAndWorkerPoolTests {
    @Test func `random numbers from the kernel do not repeat`() {
        let entropy = LinuxEntropy()
        var seen = Set<UInt64>()
        for _ in 0..<10_000 { seen.insert(entropy.next()) }
        #expect(seen.count == 10_000)
    }

    @Test func `a low priority applies only to the pool's threads and does not accumulate`() throws
    {
        let outer = WorkerPool(name: "outer", threadsMax: 1, hasLowPriority: true)
        let inner = WorkerPool(name: "inner", threadsMax: 1, hasLowPriority: true)
        let values = BlockingTestQueue<Int32>()
        let own: Int32 = nice(0)
        outer.run {
            values.put(nice(0))
            inner.run { values.put(nice(0)) }
        }
        // The pools start from the main thread's nice value, which can differ from the value of the test's thread.
        let main: Int32 = getpriority(__priority_which_t(PRIO_PROCESS.rawValue), id_t(getpid()))
        let expected: Int32 = min(main + 10, 19)
        #expect(try values.take(2) == [expected, expected])
        #expect(nice(0) == own)
    }

    @Test func `a worker pool runs tasks concurrently up to its thread limit and queues the rest`()
        throws
    {
        let pool = WorkerPool(name: "test", threadsMax: 3)
        let begun = BlockingTestQueue<Void>()
        let release = BlockingTestQueue<Void>()
        let done = BlockingTestQueue<Int>()
        for index in 0..<3 {
            pool.run {
                begun.put(())
                _ = try? release.take()
                done.put(index)
            }
        }
        // This times out unless all three tasks run concurrently.
        _ = try begun.take(3)
        for index in 3..<20 { pool.run { done.put(index) } }
        for _ in 0..<3 { release.put(()) }
        #expect(try done.take(20).sorted() == Array(0..<20))
    }

    @Test func `a resized worker pool starts threads for queued tasks and ends surplus threads`()
        throws
    {
        let pool = WorkerPool(name: "test", threadsMax: 1)
        let events = BlockingTestQueue<String>()
        let release = BlockingTestQueue<Void>()
        for _ in 0..<3 {
            pool.run {
                events.put("started")
                _ = try? release.take()
                events.put("finished")
            }
        }
        #expect(try events.take() == "started")
        pool.resize(threadsMax: 3)
        #expect(try events.take(2) == ["started", "started"])

        // The first two threads that finish must exit, so the new task has to wait for the third thread.
        pool.resize(threadsMax: 1)
        pool.run { events.put("new task") }
        for _ in 0..<3 {
            release.put(())
            #expect(try events.take() == "finished")
        }
        #expect(try events.take() == "new task")
    }
}
