internal import Synchronization

/// The node-wide memory budget for requests in flight (`queued.max.request.bytes`). Safe to use from any thread.
///
/// A request is charged for the lifetime of its `RequestContext`, including waits for replication or for records,
/// because its bytes stay in memory that long. At the limit the node stops reading from clients. Their connections
/// queue up and resume one at a time as memory becomes available. Usage can exceed the limit by the size of one read,
/// and by the first read of a new connection.
///
/// Connections from other nodes are always read, because their requests let client requests complete. This prevents
/// deadlock: client requests wait for coordinators, transaction markers, followers and controllers; coordinators and
/// markers wait for followers; and followers wait for nothing. A request that waits for other clients has a timeout.
/// Regardless of the limit, each connection from a node may hold `ClientConnection.inFlightBytesMax` plus one request.
public final class RequestBudget: Sendable {
    /// The limit in bytes if `queued.max.request.bytes` is -1.
    static let defaultLimit = 256 << 20

    private struct State {
        var used = 0
        /// The callbacks of the waiting connections, oldest first. Entries before `head` are removed when the queue
        /// drains.
        var waiters: [(@Sendable () -> Void)?] = []
        var head = 0

        /// Dequeues the callback of the oldest waiting connection.
        mutating func next() -> (@Sendable () -> Void)? {
            guard head < waiters.count else { return nil }
            let resume = waiters[head]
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
    public func enqueueWaiter(_ resume: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { state in
            guard state.used >= limit else { return false }
            state.waiters.append(resume)
            return true
        }
    }
}
