internal import Model
internal import Ports

/// The queue of scheduled events, ordered by time and then by scheduling order.
///
/// Almost every event that runs was scheduled in the previous millisecond. Almost every other queued event is a timer,
/// and most timers are cancelled before they fire. The queue therefore has a small heap for near events and a second
/// heap for distant ones.
struct EventQueue {
    /// A handle for cancelling a scheduled event. It is valid until the event runs.
    struct EventHandle {
        fileprivate let sequence: UInt64
        fileprivate let slot: Int
        fileprivate let isNear: Bool
    }

    /// The interval that separates near events from distant ones. An event goes into the heap of near events if it is
    /// due within this interval after the last executed event.
    private static let nearInterval = Duration.milliseconds(1)

    private var near = EventHeap()
    private var far = EventHeap()
    private var closures = EventClosureTable()
    private var sequence: UInt64 = 0
    private var horizon = Instant.zero

    var first: Instant? { isNearFirst ? near.first?.at : far.first?.at }

    private var isNearFirst: Bool {
        guard let first = near.first else { return false }
        return far.first.map { first.precedes($0) } ?? true
    }

    @discardableResult
    mutating func add(at instant: Instant, _ work: @escaping () -> Void) -> EventHandle {
        let slot = closures.add(LoopTask(work), sequence: sequence)
        let handle = EventHandle(sequence: sequence, slot: slot, isNear: instant <= horizon)
        let entry = EventHeap.Entry(at: instant, sequence: sequence, slot: slot)
        if handle.isNear { near.add(entry) } else { far.add(entry) }
        sequence += 1
        return handle
    }

    /// Cancels the event unless it has already run.
    mutating func cancel(_ handle: EventHandle) {
        guard closures.cancel(handle.slot, sequence: handle.sequence) else { return }
        if handle.isNear {
            near.recordCancellation(&closures)
        } else {
            far.recordCancellation(&closures)
        }
    }

    /// Removes and returns the earliest event. The queue must not be empty.
    mutating func removeFirst() -> (at: Instant, work: LoopTask) {
        let isNear = isNearFirst
        let first = isNear ? near.removeFirst() : far.removeFirst()
        let work = closures.take(first.slot)
        if isNear { near.dropCancelledAtTop(&closures) } else { far.dropCancelledAtTop(&closures) }
        horizon = first.at + Self.nearInterval
        return (first.at, work)
    }
}
