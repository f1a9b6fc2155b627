import Model
import Ports
import Testing

@testable import Platform

@Suite("TimerHeap")
struct TimerHeapTests {
    @Test(arguments: 0..<20 as Range<UInt64>)
    func `the timer heap matches a sorted list under random operations`(seed: UInt64) {
        var random = PRNG(seed: seed)
        var heap = TimerHeap()
        var model: [(deadline: Int64, order: Int)] = []
        var ids: [Int: TimerID] = [:]
        let fired = LastFiredTimer()
        for order in 0..<600 {
            switch random.nextInt(4) {
            case 0, 1:
                let deadline = Int64(random.nextInt(100))
                ids[order] = heap.arm(at: Instant(nanoseconds: deadline)) { fired.last = order }
                model.append((deadline, order))
            case 2:
                guard !model.isEmpty else { continue }
                let index = random.nextInt(model.count)
                let removed = model.remove(at: index)
                if let id = ids[removed.order] {
                    heap.disarm(id)
                    heap.disarm(id)
                }
            default:
                let now = Int64(random.nextInt(100))
                model.sort { ($0.deadline, $0.order) < ($1.deadline, $1.order) }
                let expected = model.first.flatMap { $0.deadline <= now ? $0 : nil }
                let work = heap.popDue(
                    at: Instant(nanoseconds: now), before: heap.nextSequenceNumber)
                #expect((work == nil) == (expected == nil))
                if let work, let expected {
                    work()
                    #expect(fired.last == expected.order)
                    model.removeFirst()
                }
            }
            #expect(heap.count == model.count)
            #expect(heap.earliest?.nanoseconds == model.map(\.deadline).min())
        }
    }

    @Test func `canceling a stale timer ID does not cancel a new timer`() {
        var heap = TimerHeap()
        let old = heap.arm(at: .zero) {}
        heap.disarm(old)
        _ = heap.arm(at: .zero) {}
        heap.disarm(old)
        #expect(heap.count == 1)
    }

    @Test func `a timer scheduled while expired timers are firing does not fire in the same pass`()
    {
        var heap = TimerHeap()
        _ = heap.arm(at: .zero) {}
        let mark = heap.nextSequenceNumber
        _ = heap.arm(at: .zero) {}
        #expect(heap.popDue(at: .zero, before: mark) != nil)
        #expect(heap.popDue(at: .zero, before: mark) == nil)
        #expect(heap.count == 1)
    }

    final class LastFiredTimer { var last = -1 }
}
