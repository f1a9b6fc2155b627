internal import Model
internal import Ports

/// A barrier that delays callers until this broker has applied the metadata records that its local log already
/// contains.
///
/// A follower appends a record one round trip before it learns that the record is committed, and the controller
/// responds to the client in between. Without this wait, a client could create a topic and then find that the broker
/// does not know it. The wait is best effort: it does not cover records that have not arrived. It runs on the metadata
/// loop.
package final class MetadataBarrier {
    /// The maximum time that a caller waits at the barrier. It is reached when the quorum cannot commit the records.
    static let timeout = Duration.milliseconds(100)
    /// The maximum number of callers that can wait at the barrier. Further callers continue without waiting.
    static let waitersMax = 10_000

    private struct Waiter {
        let offset: Offset
        let deadline: Instant
        let body: () -> Void
    }

    private let loop: any EventLoop
    private let logEndOffset: () -> Offset
    private let appliedOffset: () -> Offset
    private var waiters: [Waiter] = []

    /// - Parameters:
    ///   - logEndOffset: The end of the local metadata log, including uncommitted records.
    ///   - appliedOffset: The last offset that all shards have applied.
    init(
        loop: any EventLoop, logEndOffset: @escaping () -> Offset,
        appliedOffset: @escaping () -> Offset
    ) {
        self.loop = loop
        self.logEndOffset = logEndOffset
        self.appliedOffset = appliedOffset
    }

    /// Runs `body` once the records that are currently in the metadata log have been applied, or after `timeout`.
    package func wait(_ body: @escaping () -> Void) {
        let last = logEndOffset() - 1
        guard appliedOffset() < last, waiters.count < Self.waitersMax else { return body() }
        let deadline = loop.now + Self.timeout
        waiters.append(Waiter(offset: last, deadline: deadline, body: body))
        loop.scheduleTimer(at: deadline) { [weak self] in self?.release() }
    }

    /// Runs the waiters whose records are applied or whose deadline has passed, in order of arrival.
    func release() {
        let (applied, now) = (appliedOffset(), loop.now)
        let ready = Array(waiters.prefix { $0.offset <= applied || $0.deadline <= now })
        waiters.removeFirst(ready.count)
        for waiter in ready { waiter.body() }
    }
}
