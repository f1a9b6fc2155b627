internal import Model

/// A binary min-heap of events, ordered by time and then by scheduling order. The closures are stored in `EventWorks`.
///
/// A cancelled event stays in the heap and is skipped when it reaches the top. When most entries are cancelled, the
/// heap is rebuilt without them.
struct EventHeap {
    struct Entry {
        let at: Instant
        let sequence: UInt64
        /// The slot in `EventWorks` that holds the event's closure.
        let slot: Int

        func precedes(_ other: Entry) -> Bool {
            at != other.at ? at < other.at : sequence < other.sequence
        }
    }

    private var entries: [Entry] = []
    /// The number of cancelled entries still in the heap.
    private var cancelledCount = 0
    /// A heap of this size or smaller is never rebuilt.
    private static let smallCount = 256

    var first: Entry? { entries.first }

    mutating func add(_ entry: Entry) {
        entries.append(entry)
        var place = entries.count - 1
        while place > 0 {
            let parent = (place - 1) / 2
            guard entry.precedes(entries[parent]) else { break }
            entries[place] = entries[parent]
            place = parent
        }
        entries[place] = entry
    }

    /// Removes and returns the earliest entry. The heap must not be empty.
    mutating func removeFirst() -> Entry {
        let first = entries[0]
        let last = entries.removeLast()
        if !entries.isEmpty { sink(last, from: 0) }
        return first
    }

    /// Records that one entry was cancelled, and rebuilds the heap if most entries are cancelled.
    mutating func noteCancelled(_ works: inout EventWorks) {
        cancelledCount += 1
        if entries.count > Self.smallCount, cancelledCount > entries.count / 2 { sweep(&works) }
        passOverCancelled(&works)
    }

    /// Removes cancelled entries from the top of the heap.
    mutating func passOverCancelled(_ works: inout EventWorks) {
        while let first = entries.first, works.isCancelled(first.slot) {
            _ = removeFirst()
            works.free(first.slot)
            cancelledCount -= 1
        }
    }

    private mutating func sweep(_ works: inout EventWorks) {
        entries.removeAll { entry in
            guard works.isCancelled(entry.slot) else { return false }
            works.free(entry.slot)
            return true
        }
        cancelledCount = 0
        for place in (0..<entries.count / 2).reversed() { sink(entries[place], from: place) }
    }

    /// Sifts `entry` down from `start` to restore the heap property.
    private mutating func sink(_ entry: Entry, from start: Int) {
        var place = start
        while true {
            var child = 2 * place + 1
            guard child < entries.count else { break }
            if child + 1 < entries.count, entries[child + 1].precedes(entries[child]) { child += 1 }
            guard entries[child].precedes(entry) else { break }
            entries[place] = entries[child]
            place = child
        }
        entries[place] = entry
    }
}
