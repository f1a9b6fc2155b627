import Synchronization
import Testing

@testable import ServerCore

@Suite("Request memory budget")
struct RequestBudgetTests {
    /// Records the order in which waiters are admitted.
    private final class AdmissionRecorder: Sendable {
        private let list = Mutex<[Int]>([])
        var all: [Int] { list.withLock { $0 } }
        func record(_ waiter: Int) { list.withLock { $0.append(waiter) } }
    }

    private let budget = RequestBudget(limit: 100)
    private let admitted = AdmissionRecorder()

    private func enqueue(_ waiter: Int) -> Bool {
        budget.enqueueWaiter { [admitted] in admitted.record(waiter) }
    }

    @Test func `no connection waits while the request memory budget has capacity`() {
        budget.acquire(99)
        #expect(!budget.isFull)
        #expect(!enqueue(1))
        budget.release(99)
        #expect(admitted.all == [])
    }

    @Test func `connections waiting for request memory resume one at a time in FIFO order`() {
        budget.acquire(150)
        #expect(budget.isFull)
        for waiter in 1...3 { #expect(enqueue(waiter)) }
        budget.release(20)
        #expect(admitted.all == [])
        budget.release(40)
        #expect(admitted.all == [1])
        budget.resumeNextWaiter()
        #expect(admitted.all == [1, 2])
        budget.acquire(20)
        budget.resumeNextWaiter()
        #expect(admitted.all == [1, 2])
        budget.release(110)
        #expect(admitted.all == [1, 2, 3])
        budget.resumeNextWaiter()
        #expect(budget.used == 0)
    }

    @Test func `request memory usage returns to zero after 1000 requests release their memory`() {
        for size in 1...1000 { budget.acquire(size) }
        for waiter in 1...1000 { #expect(enqueue(waiter)) }
        for size in 1...1000 { budget.release(size) }
        while admitted.all.count < 1000 { budget.resumeNextWaiter() }
        #expect(admitted.all == Array(1...1000))
        #expect(budget.used == 0)
    }
}
