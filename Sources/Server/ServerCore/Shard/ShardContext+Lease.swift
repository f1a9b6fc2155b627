internal import Model
internal import Ports
internal import Replication

/// Lets requests wait for the broker's `LeadershipLease`. The lease expires briefly when the machine or the quorum's
/// disks stall, and during a controller failover. Requests wait a short time instead of failing, because clients would
/// report the error to the application or write their records again.
extension ShardContext {
    private static let leaseWaitMax = Duration.seconds(1)
    private static let leasePollInterval = Duration.milliseconds(20)

    /// Waits until the broker's lease is confirmed, and then calls `body` with true. Calls `body` with false if the
    /// wait times out or `isCancelled` returns true.
    ///
    /// The lease is a period in which the broker can assume that it is still the leader of its partitions. Each
    /// successful heartbeat to the controller renews the lease.
    ///
    /// As in Raft's ReadIndex, the lease has to cover only the time of this call, not the time at which `body` runs.
    /// Any successful heartbeat sent after this call is therefore sufficient, even if its response arrives late.
    ///
    /// The timeout is extended while the controller responds slowly, and during a controller failover.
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
