internal import Model
internal import Platform
private import Synchronization

/// The end of the worker's group session, which the threads of tasks compare with the clock.
///
/// The herder stops all jobs when the session ends. After the process was suspended, however, a task can run before the
/// herder does, although another worker has taken the task over.
final class GroupSession: Sendable {
    /// The time after the end of the session in which a stopping task may still commit its offsets.
    private let shutdownTimeout: Duration
    /// Nil for a standalone worker.
    private let end = Mutex<Instant?>(nil)

    init(shutdownTimeout: Duration) { self.shutdownTimeout = shutdownTimeout }

    func renew(until time: Instant) { end.withLock { $0 = time } }

    /// True if tasks must process no more records.
    var hasEnded: Bool { hasEnded(atLeast: .zero) }

    /// True if tasks must commit no more offsets, because they could overwrite those of their successors.
    var isPastShutdownTimeout: Bool { hasEnded(atLeast: shutdownTimeout) }

    private func hasEnded(atLeast delay: Duration) -> Bool {
        end.withLock { $0 }.map { SystemClock.monotonic() - $0 >= delay } ?? false
    }
}
