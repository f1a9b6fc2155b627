internal import Model
internal import Ports
internal import Replication

/// The lease (`LeadershipLease`) lapses for a moment when the machine or the quorum's disks stall, or a controller is
/// replaced. Whoever needs it waits a little, for clients tell their users of the error that another answer would be,
/// or write their records again.
extension Shard {
    private static let lapseMax = Duration.seconds(1)
    private static let lapseStep = Duration.milliseconds(20)

    /// Runs `body` with true as soon as the lease holds, with false if it does not come back or `isOver` tells that
    /// there is nothing more to wait for.
    ///
    /// The lease must cover the time of this call, not the time of the response. A heartbeat sent after this call
    /// proves that the broker was not replaced before it, however late the response arrives (like Raft's ReadIndex).
    /// The wait is longer while the controller responds slowly.
    func whenLeased(
        unless isOver: @escaping () -> Bool, _ body: @escaping (_ isLeased: Bool) -> Void
    ) {
        waitForLease(covering: loop.clock, unless: isOver, body)
    }

    private func waitForLease(
        covering start: Instant, unless isOver: @escaping () -> Bool,
        _ body: @escaping (Bool) -> Void
    ) {
        guard !isOver() else { return body(false) }
        guard !node.lease.isHeld(at: start) else { return body(true) }
        let isSlow = node.lease.isRenewing(at: loop.now)
        let end = start + (isSlow ? LeadershipLease.renewalWaitMax : Self.lapseMax)
        guard loop.now < end else { return body(false) }
        loop.arm(at: min(loop.now + Self.lapseStep, end)) {
            self.waitForLease(covering: start, unless: isOver, body)
        }
    }
}
