internal import Synchronization

/// The node-wide memory budget for requests in flight (`queued.max.request.bytes`). Safe to use from any thread.
///
/// A request is charged for the lifetime of its `RequestContext`, including waits for replication or for records,
/// because its bytes stay in memory that long. At the limit the node stops reading from clients. Their connections
/// queue up and resume one at a time as memory becomes available. Usage can exceed the limit by one request per event
/// loop, and by two small requests per connection.
///
/// Requests from other nodes are charged to a `PeerReserve` instead, because they let client requests complete. This
/// prevents deadlock: client requests wait for coordinators, transaction markers, followers and controllers;
/// coordinators and markers wait for followers; and followers wait for nothing. A request that waits for other clients
/// has a timeout.
public final class RequestBudget: Sendable {
    /// The limit in bytes if `queued.max.request.bytes` is -1.
    static let defaultLimit = 256 << 20

    private struct State {
        var used = 0
        /// The callbacks of the waiting connections, oldest first. Entries before `head` are removed when the queue
        /// drains.
        var waiters: [(bytes: Int, resume: @Sendable () -> Void)?] = []
        var head = 0

        /// Dequeues the callback of the oldest waiting connection, and charges the bytes that it waited for.
        mutating func next() -> (@Sendable () -> Void)? {
            guard head < waiters.count else { return nil }
            let resume = waiters[head]?.resume
            used += waiters[head]?.bytes ?? 0
            waiters[head] = nil
            head += 1
            if head == waiters.count {
                waiters.removeAll(keepingCapacity: true)
                head = 0
            }
            return resume
        }
    }

    public let limit: Int
    private let state = Mutex(State())

    init(limit: Int) {
        precondition(limit > 0, "The request budget must be positive.")
        self.limit = limit
    }

    /// The total size in bytes of the requests in flight.
    public var used: Int { state.withLock { $0.used } }

    public var isFull: Bool { used >= limit }

    public func acquire(_ count: Int) { state.withLock { $0.used += count } }

    /// Releases `count` bytes and resumes the next waiting connection if usage is below the limit.
    public func release(_ count: Int) {
        state.withLock { state in
            precondition(state.used >= count, "More bytes were released than were acquired.")
            state.used -= count
        }
        resumeNextWaiter()
    }

    /// Resumes the next waiting connection if usage is below the limit. A resumed connection calls this after its read.
    public func resumeNextWaiter() {
        let resume = state.withLock { $0.used < limit ? $0.next() : nil }
        resume?()
    }

    /// Queues `resume`, which is called once, on any thread, when memory is available. Returns false, without queuing,
    /// if memory is available now.
    ///
    /// - Parameter bytes: The bytes that the budget acquires for the waiter before it calls `resume`.
    public func enqueueWaiter(acquiring bytes: Int = 0, _ resume: @escaping @Sendable () -> Void)
        -> Bool
    {
        state.withLock { state in
            guard state.used >= limit else { return false }
            state.waiters.append((bytes, resume))
            return true
        }
    }
}
