/// A min-heap of deadlines. State machines use it in place of timers, and report the earliest deadline to their caller.
///
/// Entries are never cancelled. To extend a deadline, the owner stores the new time with the subject. When the old
/// entry fires, the owner sees that it is outdated and adds one for the new time. A heartbeat therefore costs one store
/// instead of a heap search, and the queue holds about one entry per subject.
public struct DeadlineQueue<Subject: Sendable>: Sendable {
    private struct Entry: Sendable {
        let due: Instant
        /// The insertion sequence number, which orders entries that have the same due time.
        let sequence: UInt64
        let subject: Subject

        func isBefore(_ other: Entry) -> Bool { (due, sequence) < (other.due, other.sequence) }
    }

    private var heap: [Entry] = []
    private var nextSequence: UInt64 = 0

    public init() {}

    /// The number of entries, including outdated ones.
    public var count: Int { heap.count }

    /// The earliest due time, or nil if the queue is empty.
    public var next: Instant? { heap.first?.due }

    /// Schedules a timer for `subject` that expires at `due`.
    public mutating func add(_ subject: Subject, at due: Instant) {
        heap.append(Entry(due: due, sequence: nextSequence, subject: subject))
        nextSequence += 1
        siftUp(heap.count - 1)
    }

    /// Removes the earliest timer that has expired at `now` and returns its subject, or nil if none has expired.
    public mutating func pop(at now: Instant) -> Subject? {
        guard let first = heap.first, first.due <= now else { return nil }
        let last = heap.removeLast()
        if !heap.isEmpty {
            heap[0] = last
            siftDown(0)
        }
        return first.subject
    }

    private mutating func siftUp(_ start: Int) {
        var index = start
        while index > 0 {
            let parent = (index - 1) / 2
            guard heap[index].isBefore(heap[parent]) else { return }
            heap.swapAt(index, parent)
            index = parent
        }
    }

    private mutating func siftDown(_ start: Int) {
        var index = start
        while true {
            var least = index
            for child in [2 * index + 1, 2 * index + 2] where child < heap.count {
                if heap[child].isBefore(heap[least]) { least = child }
            }
            guard least != index else { return }
            heap.swapAt(index, least)
            index = least
        }
    }
}
