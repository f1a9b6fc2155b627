internal import Synchronization

/// The connections and the request memory that are reserved for other brokers (docs/design/requests.md). Safe to use
/// from any thread.
///
/// Ordinary clients cannot use this reserved capacity, so they cannot stop replication by exhausting the node's limits.
/// The reserved capacity has its own limits, because a client can imitate a broker in a cluster that has no authorizer.
public final class PeerReserve: Sendable {
    /// The connections that were admitted over a connection limit.
    public let connections = ConnectionCounter()
    /// The budget for requests in flight.
    public let requests: RequestBudget
    /// The budget for requests that are still being received.
    public let partialFrames: RequestBudget

    init(requestBytes: Int) {
        requests = RequestBudget(limit: requestBytes)
        partialFrames = RequestBudget(limit: requestBytes)
    }
}

/// A count of the connections that share a limit. Safe to use from any thread.
public final class ConnectionCounter: Sendable {
    /// One counted connection. The count decreases when this object is released.
    public final class Slot: Sendable {
        private let counter: ConnectionCounter

        fileprivate init(of counter: ConnectionCounter) { self.counter = counter }

        deinit { counter.count.withLock { $0 -= 1 } }
    }

    private let count = Mutex(0)

    /// Counts a connection, or returns nil if `limit` connections are already counted.
    public func acquire(limit: Int) -> Slot? {
        let isAdmitted = count.withLock { count in
            guard count < limit else { return false }
            count += 1
            return true
        }
        return isAdmitted ? Slot(of: self) : nil
    }
}
