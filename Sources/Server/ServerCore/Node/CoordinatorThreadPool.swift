public import Ports
internal import Synchronization

/// The thread pool for slow coordinator work (`group.coordinator.background.threads`): target assignments of large
/// groups and regular expression matching. Threads start on first use. Safe to call from any loop.
public final class CoordinatorThreadPool: Sendable {
    /// The maximum number of tasks that can be queued or running. Further tasks are rejected.
    static let waitingMax = 1_000

    private let threadCount: Int
    private let threads = Mutex<[Int: any Flusher]>([:])
    private let waiting = Atomic<Int>(0)

    init(threads: Int) { threadCount = max(1, threads) }

    /// The number of queued or running tasks.
    public var count: Int { waiting.load(ordering: .relaxed) }

    /// Queues `body` on the thread assigned to `partition`, which runs tasks in order. Returns false if the pool is
    /// full.
    public func perform(
        for partition: Int32, _ files: any FileSystem, in directory: String,
        _ body: @escaping @Sendable () -> Void
    ) -> Bool {
        guard waiting.add(1, ordering: .relaxed).newValue <= Self.waitingMax else {
            waiting.subtract(1, ordering: .relaxed)
            return false
        }
        let number = Int(partition) % threadCount
        let thread = threads.withLock { threads in
            let found = threads[number] ?? files.makeFlusher(for: directory)
            threads[number] = found
            return found
        }
        thread.perform { [self] in
            body()
            waiting.subtract(1, ordering: .relaxed)
        }
        return true
    }
}
