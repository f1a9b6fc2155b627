internal import Ports

/// A table of reusable slots that hold the closures of scheduled events.
struct EventClosureTable {
    private var slots: [(sequence: UInt64, work: LoopTask?)] = []
    private var freeSlots: [Int] = []

    /// Stores an event's closure and returns its slot.
    ///
    /// - Parameter sequence: Distinguishes this event from earlier events that used the same slot.
    mutating func add(_ work: LoopTask, sequence: UInt64) -> Int {
        if let free = freeSlots.popLast() {
            slots[free] = (sequence, work)
            return free
        }
        slots.append((sequence, work))
        return slots.count - 1
    }

    /// Drops the closure. Returns false if the event has already run, was already cancelled or was discarded.
    mutating func cancel(_ slot: Int, sequence: UInt64) -> Bool {
        // `VirtualTime.end` replaces the event queue with an empty queue. The nodes are released afterwards, and may
        // still cancel an event of the discarded queue.
        guard slot < slots.count else { return false }
        guard slots[slot].sequence == sequence, slots[slot].work != nil else { return false }
        slots[slot].work = nil
        return true
    }

    func isCancelled(_ slot: Int) -> Bool { slots[slot].work == nil }

    mutating func free(_ slot: Int) {
        slots[slot] = (.max, nil)
        freeSlots.append(slot)
    }

    /// Returns the closure and frees its slot. The event must not have been cancelled.
    mutating func take(_ slot: Int) -> LoopTask {
        guard let work = slots[slot].work else {
            preconditionFailure("a cancelled event must not be at the top of the heap")
        }
        free(slot)
        return work
    }
}
