/// A thread pool for blocking work, such as uncached reads and name resolution. It starts threads on demand up to a
/// limit, and keeps idle threads unless `resize` lowers the limit. Tasks are queued while all threads are busy.
public final class WorkerPool: Sendable {
    private struct State {
        var threadsMax: Int
        var work: [@Sendable () -> Void] = []
        var idle = 0
        var started = 0
        var isEnding = false
    }

    private let name: String
    private let hasLowPriority: Bool
    private let monitor: ConditionMonitor<State>

    var threadsMax: Int { monitor.withLock { $0.threadsMax } }

    /// - Parameter hasLowPriority: Whether the threads have a lower scheduling priority than the rest of the process.
    public init(name: String, threadsMax: Int, hasLowPriority: Bool = false) {
        precondition(threadsMax > 0, "a worker pool needs at least one thread")
        self.name = name
        self.hasLowPriority = hasLowPriority
        monitor = ConditionMonitor(State(threadsMax: threadsMax))
    }

    /// Stops the pool. Its threads exit after they finish the queued tasks.
    deinit { monitor.changeAndWakeAll { $0.isEnding = true } }

    /// Submits `work` to the pool. This method is thread-safe and does not block.
    public func run(_ work: @escaping @Sendable () -> Void) {
        let needsThread = monitor.changeAndWakeOne { state in
            state.work.append(work)
            guard state.work.count > state.idle, state.started < state.threadsMax else {
                return false
            }
            state.started += 1
            return true
        }
        if needsThread { startThread() }
    }

    /// Changes the maximum number of threads. After an increase, queued tasks start on new threads. After a decrease,
    /// surplus threads exit when they have finished their current tasks. This method is thread-safe and does not block.
    public func resize(threadsMax: Int) {
        precondition(threadsMax > 0, "a worker pool needs at least one thread")
        guard threadsMax != self.threadsMax else { return }
        var newThreadCount = 0
        monitor.changeAndWakeAll { state in
            state.threadsMax = threadsMax
            newThreadCount = max(min(state.work.count - state.idle, threadsMax - state.started), 0)
            state.started += newThreadCount
        }
        for _ in 0..<newThreadCount { startThread() }
    }

    private func startThread() {
        do {
            let (monitor, hasLowPriority) = (self.monitor, self.hasLowPriority)
            let thread = try SystemThread(name: name) {
                if hasLowPriority { SystemThread.lowerPriority() }
                WorkerPool.runWorker(monitor)
            }
            thread.detach()
        } catch {
            // An existing thread will run the task. If there is none, the pool cannot make progress.
            let left = monitor.changeAndWakeOne { state in
                state.started -= 1
                return state.started
            }
            precondition(left > 0, "the worker pool cannot start a thread: \(error)")
        }
    }

    private static func runWorker(_ monitor: ConditionMonitor<State>) {
        monitor.changeAndWakeOne { $0.idle += 1 }
        while true {
            let work = monitor.wait { state -> (@Sendable () -> Void)?? in
                if state.started > state.threadsMax {
                    state.started -= 1
                    state.idle -= 1
                    return .some(nil)
                }
                if !state.work.isEmpty {
                    state.idle -= 1
                    return .some(state.work.removeFirst())
                }
                return state.isEnding ? .some(nil) : nil
            }
            guard let work else { return }
            work()
            monitor.changeAndWakeOne { $0.idle += 1 }
        }
    }
}
