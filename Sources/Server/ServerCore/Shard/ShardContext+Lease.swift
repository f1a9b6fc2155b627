internal import Model
internal import Ports
internal import Replication

/// Lets requests wait for the broker's `LeadershipLease`. The lease expires briefly when the machine or the quorum's
/// disks stall, and during a controller failover. Requests wait a short time instead of failing, because clients would
/// report the error to the application or write their records again.
extension ShardContext {
    private static let leaseWaitMax = Duration.seconds(1)
    private static let leasePollInterval = Duration.milliseconds(20)

    /// Waits until the broker knows that its lease was valid at the time of this call, and then calls `body` with true.
    /// The lease is the period in which the broker can assume that the controller has not replaced it as a leader.
    /// Heartbeats to the controller renew the lease. Calls `body` with false if the wait times out or `isCancelled`
    /// returns true.
    ///
    /// The lease may have expired again by the time `body` runs. That is safe, because only the time of this call
    /// matters. If a heartbeat is sent after this call and succeeds, the broker was unfenced at the time of the call,
    /// even if the response arrives late. Raft's ReadIndex uses the same argument.
    ///
    /// The timeout is longer while the controller responds slowly, and while the active controller changes.
    public func whenLeased(
        unless isCancelled: @escaping () -> Bool, _ body: @escaping (_ isLeased: Bool) -> Void
    ) {
        waitForLease(covering: loop.clock, unless: isCancelled, body)
    }

    private func waitForLease(
        covering start: Instant, unless isCancelled: @escaping () -> Bool,
        _ body: @escaping (Bool) -> Void
    ) {
        guard !isCancelled() else { return body(false) }
        guard !node.lease.isHeld(at: start) else { return body(true) }
        let isSlow =
            node.lease.isRenewing(at: loop.now) || node.lease.awaitsNewController(at: loop.now)
        let end = start + (isSlow ? LeadershipLease.renewalWaitMax : Self.leaseWaitMax)
        guard loop.now < end else { return body(false) }
        loop.scheduleTimer(at: min(loop.now + Self.leasePollInterval, end)) {
            self.waitForLease(covering: start, unless: isCancelled, body)
        }
    }
}
