internal import Model

/// A binary min-heap of events, ordered by time and then by scheduling order. The closures are stored in
/// `EventClosureTable`.
///
/// A cancelled event stays in the heap and is skipped when it reaches the top. When most entries are cancelled, the
/// heap is rebuilt without them.
struct EventHeap {
    struct Entry {
        let at: Instant
        let sequence: UInt64
        /// The slot in `EventClosureTable` that holds the event's closure.
        let slot: Int

        func precedes(_ other: Entry) -> Bool {
            at != other.at ? at < other.at : sequence < other.sequence
        }
    }

    private var entries: [Entry] = []
    /// The number of cancelled entries still in the heap.
    private var cancelledCount = 0
    /// The size up to which the event heap is never rebuilt to remove cancelled entries.
    private static let smallCount = 256

    var first: Entry? { entries.first }

    mutating func add(_ entry: Entry) {
        entries.append(entry)
        var index = entries.count - 1
        while index > 0 {
            let parent = (index - 1) / 2
            guard entry.precedes(entries[parent]) else { break }
            entries[index] = entries[parent]
            index = parent
        }
        entries[index] = entry
    }

    /// Removes and returns the earliest entry. The heap must not be empty.
    mutating func removeFirst() -> Entry {
        let first = entries[0]
        let last = entries.removeLast()
        if !entries.isEmpty { siftDown(last, from: 0) }
        return first
    }

    /// Records that one entry was cancelled, and rebuilds the heap if most entries are cancelled.
    mutating func recordCancellation(_ closures: inout EventClosureTable) {
        cancelledCount += 1
        if entries.count > Self.smallCount, cancelledCount > entries.count / 2 { sweep(&closures) }
        dropCancelledAtTop(&closures)
    }

    /// Removes cancelled entries from the top of the heap.
    mutating func dropCancelledAtTop(_ closures: inout EventClosureTable) {
        while let first = entries.first, closures.isCancelled(first.slot) {
            _ = removeFirst()
            closures.free(first.slot)
            cancelledCount -= 1
        }
    }

    private mutating func sweep(_ closures: inout EventClosureTable) {
        entries.removeAll { entry in
            guard closures.isCancelled(entry.slot) else { return false }
            closures.free(entry.slot)
            return true
        }
        cancelledCount = 0
        for index in (0..<entries.count / 2).reversed() { siftDown(entries[index], from: index) }
    }

    /// Sifts `entry` down from `start` to restore the heap property.
    private mutating func siftDown(_ entry: Entry, from start: Int) {
        var index = start
        while true {
            var child = 2 * index + 1
            guard child < entries.count else { break }
            if child + 1 < entries.count, entries[child + 1].precedes(entries[child]) { child += 1 }
            guard entries[child].precedes(entry) else { break }
            entries[index] = entries[child]
            index = child
        }
        entries[index] = entry
    }
}
