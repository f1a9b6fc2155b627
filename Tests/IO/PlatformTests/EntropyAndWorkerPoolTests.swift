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
}
