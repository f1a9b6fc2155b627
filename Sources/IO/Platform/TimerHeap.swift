internal import Model
internal import Ports

/// A binary heap of timers, ordered by deadline and then by scheduling order. Most timers are canceled, so each timer
/// tracks its heap index. Canceling then costs no more than scheduling and leaves no tombstone.
struct TimerHeap {
    private struct Entry {
        let deadline: Instant
        let sequence: UInt64
        let slot: Int

        func precedes(_ other: Entry) -> Bool {
            deadline != other.deadline ? deadline < other.deadline : sequence < other.sequence
        }
    }

    private struct Slot {
        var work: LoopTask?
        /// The timer's index in the heap. It is valid only while the timer is scheduled.
        var heapIndex = 0
        /// A counter that each reuse of the timer slot increments, so that a stale ID cannot cancel a new timer.
        var generation: UInt32 = 0
    }

    private var heap: [Entry] = []
    private var slots: [Slot] = []
    private var freeSlots: [Int] = []
    private var sequence: UInt64 = 0

    /// The number of scheduled timers.
    var count: Int { heap.count }

    /// The deadline of the next timer to fire, or nil if no timer is scheduled.
    var earliest: Instant? { heap.first?.deadline }

    /// The sequence number of the next timer. It separates existing timers from those scheduled later.
    var nextSequenceNumber: UInt64 { sequence }

    mutating func arm(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID {
        let slot: Int
        if let free = freeSlots.popLast() {
            slot = free
        } else {
            slot = slots.count
            slots.append(Slot())
        }
        slots[slot].work = LoopTask(work)
        heap.append(Entry(deadline: deadline, sequence: sequence, slot: slot))
        sequence += 1
        siftUp(from: heap.count - 1)
        return TimerID(rawValue: UInt64(slots[slot].generation) << 32 | UInt64(slot))
    }

    mutating func disarm(_ timer: TimerID) {
        let slot = Int(timer.rawValue & 0xffff_ffff)
        guard slot < slots.count, slots[slot].work != nil else { return }
        guard slots[slot].generation == UInt32(timer.rawValue >> 32) else { return }
        remove(at: slots[slot].heapIndex)
    }

    /// Removes and returns the earliest timer's task if it has expired and its sequence number is below
    /// `nextSequenceNumber`.
    mutating func popDue(at now: Instant, before nextSequenceNumber: UInt64) -> LoopTask? {
        guard let first = heap.first, first.deadline <= now, first.sequence < nextSequenceNumber
        else {
            return nil
        }
        return remove(at: 0)
    }

    mutating func removeAll() { self = TimerHeap() }

    @discardableResult
    private mutating func remove(at heapIndex: Int) -> LoopTask? {
        let slot = heap[heapIndex].slot
        let last = heap.removeLast()
        if heapIndex < heap.count {
            heap[heapIndex] = last
            siftDown(from: heapIndex)
            siftUp(from: heapIndex)
        }
        let work = slots[slot].work
        slots[slot].work = nil
        slots[slot].generation &+= 1
        freeSlots.append(slot)
        return work
    }

    private mutating func siftUp(from start: Int) {
        let entry = heap[start]
        var heapIndex = start
        while heapIndex > 0 {
            let parent = (heapIndex - 1) / 2
            guard entry.precedes(heap[parent]) else { break }
            store(heap[parent], at: heapIndex)
            heapIndex = parent
        }
        store(entry, at: heapIndex)
    }

    private mutating func siftDown(from start: Int) {
        let entry = heap[start]
        var heapIndex = start
        while true {
            var child = 2 * heapIndex + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count, heap[child + 1].precedes(heap[child]) { child += 1 }
            guard heap[child].precedes(entry) else { break }
            store(heap[child], at: heapIndex)
            heapIndex = child
        }
        store(entry, at: heapIndex)
    }

    private mutating func store(_ entry: Entry, at heapIndex: Int) {
        heap[heapIndex] = entry
        slots[entry.slot].heapIndex = heapIndex
    }
}
