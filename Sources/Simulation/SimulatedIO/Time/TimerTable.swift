internal import Ports

/// The timers of one loop, stored in reusable slots. A timer id encodes the slot and the slot's generation.
struct TimerTable {
    struct Timer {
        let work: LoopTask
        /// The scheduled event, or nil for a timer that never fires.
        var event: EventQueue.EventHandle?
    }

    private var slots: [(generation: UInt32, timer: Timer?)] = []
    private var freeSlots: [Int] = []

    mutating func add(_ work: LoopTask) -> TimerID {
        let slot: Int
        if let free = freeSlots.popLast() {
            slot = free
            slots[slot].generation &+= 1
        } else {
            slot = slots.count
            slots.append((0, nil))
        }
        slots[slot].timer = Timer(work: work)
        return TimerID(rawValue: UInt64(slots[slot].generation) << 32 | UInt64(slot))
    }

    /// Sets the event that fires the timer. The timer must not have been removed.
    mutating func set(_ id: TimerID, event: EventQueue.EventHandle) {
        slots[Self.slot(of: id)].timer?.event = event
    }

    func contains(_ id: TimerID) -> Bool {
        let slot = Self.slot(of: id)
        return slot < slots.count && slots[slot].generation == id.rawValue >> 32
            && slots[slot].timer != nil
    }

    /// Removes and returns the timer. Returns nil if it was already removed.
    mutating func remove(_ id: TimerID) -> Timer? {
        guard contains(id) else { return nil }
        let slot = Self.slot(of: id)
        defer { slots[slot].timer = nil }
        freeSlots.append(slot)
        return slots[slot].timer
    }

    /// The scheduled events of all timers.
    var events: [EventQueue.EventHandle] { slots.compactMap(\.timer?.event) }

    private static func slot(of id: TimerID) -> Int { Int(UInt32(truncatingIfNeeded: id.rawValue)) }
}
