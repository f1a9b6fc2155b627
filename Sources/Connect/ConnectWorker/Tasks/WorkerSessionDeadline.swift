internal import Model
internal import Platform
private import Synchronization

/// The expiry time of the worker's group session, which task threads check before they write records or offsets.
///
/// The herder stops all tasks when the session ends. If the process was suspended, however, a task's thread can resume
/// before the herder does. The task could then write records although another worker has already taken the task over.
final class WorkerSessionDeadline: Sendable {
    /// The time after the end of the session in which a stopping task may still commit its offsets.
    private let shutdownTimeout: Duration
    /// The time at which the session expires, or nil for a standalone worker, which has no session.
    private let end = Mutex<Instant?>(nil)

    init(shutdownTimeout: Duration) { self.shutdownTimeout = shutdownTimeout }

    func renew(until time: Instant) { end.withLock { $0 = time } }

    /// True if the worker's group session has expired, so that tasks must not process any more records.
    var hasEnded: Bool { hasEnded(atLeast: .zero) }

    /// True if tasks must stop committing offsets, because they could overwrite the offsets of their replacements.
    var isPastShutdownTimeout: Bool { hasEnded(atLeast: shutdownTimeout) }

    private func hasEnded(atLeast delay: Duration) -> Bool {
        end.withLock { $0 }.map { SystemClock.monotonic() - $0 >= delay } ?? false
    }
}
