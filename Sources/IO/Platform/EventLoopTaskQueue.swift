internal import Synchronization

/// An event loop's queue of tasks from other threads. It is a lock-protected array that the loop swaps out once per
/// iteration.
///
/// A sender wakes the loop only if the loop is asleep or about to sleep. The same lock protects the sleep flag and the
/// array, so a wakeup is never lost.
final class EventLoopTaskQueue: Sendable {
    /// A task posted to an event loop. It wraps the closure in a struct for the same reason as `LoopTask`.
    struct PostedTask: Sendable {
        private let body: @Sendable () -> Void

        init(_ body: @escaping @Sendable () -> Void) { self.body = body }

        func callAsFunction() { body() }
    }

    private struct State {
        var tasks: [PostedTask] = []
        var isAsleep = false
    }

    private let state = Mutex(State())

    var isEmpty: Bool { state.withLock { $0.tasks.isEmpty } }

    /// Enqueues a task. Returns true if the caller must wake the loop.
    func enqueue(_ task: PostedTask) -> Bool {
        state.withLock { state in
            state.tasks.append(task)
            let mustWake = state.isAsleep
            state.isAsleep = false
            return mustWake
        }
    }

    /// Enqueues a task and defers the wakeup. Returns true if the loop is asleep, in which case the caller must invoke
    /// `claimWakeup` soon.
    func enqueueWithoutWakeup(_ task: PostedTask) -> Bool {
        state.withLock { state in
            state.tasks.append(task)
            return state.isAsleep
        }
    }

    /// Claims a deferred wakeup. Returns true if the loop is still asleep and the caller must wake it.
    func claimWakeup() -> Bool {
        state.withLock { state in
            let mustWake = state.isAsleep
            state.isAsleep = false
            return mustWake
        }
    }

    /// Swaps the queued tasks with an empty array, reusing its capacity, and marks the loop as awake.
    func take(into empty: inout [PostedTask]) {
        state.withLock { state in
            state.isAsleep = false
            swap(&state.tasks, &empty)
        }
    }

    /// Marks the loop as asleep if no task is queued, and returns whether it may sleep. The next task then wakes it.
    func prepareToSleep() -> Bool {
        state.withLock { state in
            state.isAsleep = state.tasks.isEmpty
            return state.isAsleep
        }
    }
}
