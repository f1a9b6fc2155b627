internal import Synchronization

/// A `WorkerPool` with a limit on its pending tasks, for blocking work that peers can trigger.
public final class BoundedWorkerPool: Sendable {
    /// The maximum number of queued and running tasks.
    public let pendingMax: Int
    private let pool: WorkerPool
    private let pending = Mutex(0)

    public init(name: String, threadsMax: Int, pendingMax: Int, hasLowPriority: Bool = false) {
        self.pendingMax = pendingMax
        pool = WorkerPool(name: name, threadsMax: threadsMax, hasLowPriority: hasLowPriority)
    }

    /// Changes the maximum number of worker threads. The limit on queued and running tasks stays the same.
    public func resize(threadsMax: Int) { pool.resize(threadsMax: threadsMax) }

    /// Submits `work` without blocking. Returns false, and does not run it, if the limit is reached.
    public func submit(_ work: @escaping @Sendable () -> Void) -> Bool {
        let isAdmitted = pending.withLock { count in
            guard count < pendingMax else { return false }
            count += 1
            return true
        }
        guard isAdmitted else { return false }
        pool.run { [self] in
            work()
            pending.withLock { $0 -= 1 }
        }
        return true
    }
}
