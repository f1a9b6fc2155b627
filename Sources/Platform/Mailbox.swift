internal import Synchronization

/// An event loop's queue of tasks from other threads. It is a lock-protected array that the loop swaps out once per
/// iteration.
///
/// A sender wakes the loop only if the loop is asleep or about to sleep. The same lock protects the sleep flag and the
/// array, so a wakeup is never lost.
final class Mailbox: Sendable {
    /// A posted task. It wraps the closure in a struct for the same reason as `Work`.
    struct Letter: Sendable {
        private let open: @Sendable () -> Void

        init(_ open: @escaping @Sendable () -> Void) { self.open = open }

        func callAsFunction() { open() }
    }

    private struct State {
        var letters: [Letter] = []
        var isAsleep = false
    }

    private let state = Mutex(State())

    var isEmpty: Bool { state.withLock { $0.letters.isEmpty } }

    /// Enqueues a task. Returns true if the caller must wake the loop.
    func put(_ letter: Letter) -> Bool {
        state.withLock { state in
            state.letters.append(letter)
            let mustWake = state.isAsleep
            state.isAsleep = false
            return mustWake
        }
    }

    /// Enqueues a task and defers the wakeup. Returns true if the loop is asleep, in which case the caller must invoke
    /// `call` soon.
    func putQuietly(_ letter: Letter) -> Bool {
        state.withLock { state in
            state.letters.append(letter)
            return state.isAsleep
        }
    }

    /// Claims a deferred wakeup. Returns true if the loop is still asleep and the caller must wake it.
    func call() -> Bool {
        state.withLock { state in
            let mustWake = state.isAsleep
            state.isAsleep = false
            return mustWake
        }
    }

    /// Swaps the queued tasks with an empty array, reusing its capacity, and marks the loop as awake.
    func take(into empty: inout [Letter]) {
        state.withLock { state in
            state.isAsleep = false
            swap(&state.letters, &empty)
        }
    }

    /// Marks the loop as asleep if no task is queued, and returns whether it may sleep. The next task then wakes it.
    func fallAsleep() -> Bool {
        state.withLock { state in
            state.isAsleep = state.letters.isEmpty
            return state.isAsleep
        }
    }
}
