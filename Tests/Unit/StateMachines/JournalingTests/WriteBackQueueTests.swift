import Model
import Testing

@testable import Journaling

@Suite("WriteBackQueue")
struct WriteBackQueueTests {
    private typealias Queue = WriteBackQueue<Int>

    private let start = Instant.zero + .seconds(100)
    /// The time at which the entries of `makeQueue` have collected their appends.
    private var due: Instant { start + Queue.collectionTime }

    /// Returns a queue whose entries retain the journal positions 0, 10, 20 and so on.
    private func makeQueue(entries count: Int) -> Queue {
        var queue = Queue()
        for id in 0..<count { queue.add(id, for: .journaledCommit, retaining: id * 10, now: start) }
        return queue
    }

    /// Returns the next step of a directory that has a commit at `now`.
    private func step(_ queue: inout Queue, pressure: Double = 0, at now: Instant) -> Queue.Step {
        queue.nextStep(under: Queue.Load(pressure: pressure, lastCommit: now), now: now)
    }

    @Test func `a busy directory flushes its four oldest logs after two seconds`() {
        var queue = makeQueue(entries: 10)
        #expect(step(&queue, at: due - .milliseconds(1)) == .wait(until: due))
        #expect(step(&queue, at: due) == .flush([0, 1, 2, 3]))
    }

    @Test func `the next batch waits for the whole previous batch`() {
        var queue = makeQueue(entries: 40)
        _ = step(&queue, at: due)
        for id in 0..<3 { queue.flushSucceeded(id, now: due) }
        #expect(step(&queue, pressure: 1, at: due) == .idle)
        queue.flushSucceeded(3, now: due)
        #expect(step(&queue, pressure: 1, at: due) == .flush(Array(4..<20)))
    }

    @Test(arguments: [(0, 80), (0.5, 80), (0.6875, 40)] as [(Double, Int)])
    func `the pause between two batches falls as the pressure rises`(pressure: Double, pause: Int) {
        var queue = makeQueue(entries: 10)
        _ = step(&queue, at: due)
        for id in 0..<4 { queue.flushSucceeded(id, now: due) }
        #expect(
            step(&queue, pressure: pressure, at: due) == .wait(until: due + .milliseconds(pause)))
    }

    @Test func `a log does not collect appends while the pressure is at least one half`() {
        var queue = makeQueue(entries: 1)
        #expect(step(&queue, pressure: 0.5, at: start) == .flush([0]))
    }

    @Test func `a directory without commits for a second flushes sixteen logs at a time`() {
        var queue = makeQueue(entries: 20)
        let (load, quiet) = (Queue.Load(pressure: 0, lastCommit: start), start + .seconds(1))
        #expect(queue.nextStep(under: load, now: start) == .wait(until: quiet))
        #expect(queue.nextStep(under: load, now: quiet) == .flush(Array(0..<16)))
        for id in 0..<16 { queue.flushSucceeded(id, now: quiet) }
        #expect(queue.nextStep(under: load, now: quiet) == .flush(Array(16..<20)))
    }

    @Test(arguments: [(Int.max, 500), (4, 4)])
    func `scarce resources start the largest permitted batch at once`(limit: Int, size: Int) {
        var queue = makeQueue(entries: 600)
        var load = Queue.Load(pressure: 0, lastCommit: start)
        (load.isScarce, load.batchSizeMax) = (true, limit)
        #expect(queue.nextStep(under: load, now: start) == .flush(Array(0..<size)))
    }

    @Test func `an urgent entry starts beside the batch in flight, and is flushed only once`() {
        var queue = makeQueue(entries: 6)
        _ = step(&queue, at: due)
        queue.add(4, for: .urgent, retaining: nil, now: due)
        #expect(step(&queue, at: due) == .flush([4]))
        for id in 0..<5 { queue.flushSucceeded(id, now: due) }
        #expect(step(&queue, pressure: 1, at: due) == .flush([5]))
    }

    @Test func `a checkpoint does not wait for its log to collect appends`() {
        var queue = makeQueue(entries: 3)
        queue.add(1, for: .checkpoint, retaining: nil, now: start)
        #expect(step(&queue, at: start) == .flush([1]))
    }

    @Test func `the oldest entry that is not flushed determines the retained position`() {
        var queue = makeQueue(entries: 3)
        _ = step(&queue, at: due)
        var positions: [Int?] = []
        for id in [1, 0, 2] {
            queue.flushSucceeded(id, now: due)
            positions.append(queue.retainedPosition)
        }
        #expect(positions == [0, 20, nil] && queue.count == 0)
    }

    @Test func `an entry that receives its first commit after its selection retains a position`() {
        var queue = Queue()
        queue.add(0, for: .checkpoint, retaining: nil, now: start)
        _ = step(&queue, at: start)
        queue.add(0, for: .journaledCommit, retaining: 7, now: start)
        #expect(queue.retainedPosition == 7)
        queue.flushSucceeded(0, now: start)
        #expect(queue.retainedPosition == nil && step(&queue, pressure: 1, at: due) == .idle)
    }

    @Test func `a failed flush keeps its position, and waits a second even on a full disk`() {
        var queue = makeQueue(entries: 1)
        var load = Queue.Load(pressure: 1, lastCommit: start)
        load.isScarce = true
        _ = queue.nextStep(under: load, now: start)
        queue.flushFailed(0, waitingFor: .retry, now: start)
        #expect(queue.nextStep(under: load, now: start) == .wait(until: start + .seconds(1)))
        #expect(queue.retainedPosition == 0)
        load.isStopping = true
        #expect(queue.nextStep(under: load, now: start) == .flush([0]))
    }
}
