public import Model

/// The period during which a broker can assume that it still leads its partitions. While the lease is valid, the broker
/// is allowed to acknowledge writes on its own (`acks=1`).
///
/// A controller can fence an unreachable broker and elect new leaders without that broker's knowledge. So the lease
/// must expire before any controller could fence the broker. The broker adjusts the lease after these events:
///
/// - *A heartbeat response arrives.* The lease lasts for `leaseMax` from the time at which the heartbeat was **sent**.
///   The controller waits for the session timeout before it fences the broker.
/// - *The heartbeat connection fails.* The broker shortens the lease, because the controller can fence the broker after
///   `connectionGrace`. A connection reset can go unnoticed by the broker, so after a reset the controller waits for
///   the whole lease to expire.
/// - *The controller is down (connection refused), or the active controller changes.* The lease ends within
///   `activationGrace`. A newly active controller waits that long before it fences any broker.
/// - *The broker is fenced or loses its registration.* The lease ends at once, because another broker may already be
///   the leader.
///
/// The lease never lasts longer than the last heartbeat response has granted.
///
/// The active controller can also change without the broker noticing. The lease is safe in both possible cases:
///
/// - If the old controller has resigned, its successor waits until all leases from the old controller have expired.
/// - If the old controller has lost its leadership without knowing, it soon stops granting leases. Suppose that the
///   voters last confirmed its leadership at time 0. The old controller grants its last lease at the time
///   `confirmationAgeMax`. Its successor fences no broker before the time `quorumFetchTimeout + activationGrace`.
///   `leaseMax` is chosen so that the last lease has expired by then.
///
/// See `docs/decisions/0010-expire-the-lease-before-fencing.md`, which also lists the cases that are not covered.
public struct LeadershipLease: Hashable, Sendable {
    /// The timeouts that determine the lease. The grace periods must match the controller's (`ControllerSettings`).
    public struct Timeouts: Hashable, Sendable {
        /// The lease duration that a heartbeat response grants.
        public let leaseMax: Duration
        let connectionGrace: Duration
        let activationGrace: Duration
        let heartbeatInterval: Duration

        /// Derives the lease duration from the broker's and the controller's timeouts.
        ///
        /// - Parameter longest: The upper limit for the lease duration. If this limit is shorter than two heartbeat
        ///   intervals, the lease lasts two heartbeat intervals instead.
        /// - Parameter confirmationAgeMax: How long the active controller keeps responding to heartbeats after the
        ///   voters last confirmed that it leads the quorum.
        public init(
            longest: Duration, quorumFetchTimeout: Duration, confirmationAgeMax: Duration,
            heartbeatInterval: Duration, connectionGrace: Duration, activationGrace: Duration
        ) {
            let successor = quorumFetchTimeout + activationGrace - confirmationAgeMax
            // A lease shorter than two heartbeat intervals would keep expiring between renewals.
            leaseMax = max(min(longest, successor), heartbeatInterval * 2)
            self.connectionGrace = connectionGrace
            self.activationGrace = activationGrace
            self.heartbeatInterval = heartbeatInterval
        }

        /// The lease time left after a disconnect: half of the controller's grace period. The other half allows for
        /// this broker detecting the disconnect later than the controller.
        var remainingAfterDisconnect: Duration { connectionGrace / 2 }

        /// The lease time left after a controller change: the new controller's grace period minus one heartbeat
        /// interval. The broker may learn of the change that much later.
        var remainingAfterControllerChange: Duration {
            max(activationGrace - heartbeatInterval, .zero)
        }
    }

    private let timeouts: Timeouts
    /// The lease expiry time granted by the last heartbeat response, before any reduction for a disconnect.
    private var granted = Instant.zero
    /// The time at which the heartbeat connection failed, or nil if a heartbeat has succeeded since.
    private var disconnectedAt: Instant?
    /// When the lease ends.
    public private(set) var expiry = Instant.zero
    /// The time by which the next heartbeat response is expected, based on recent heartbeat latency. On a slow quorum
    /// or network, a lease can expire before the response that renews it arrives, although the broker is not fenced.
    public private(set) var renewalDeadline = Instant.zero
    /// The recent peak of the heartbeat latency.
    private var latency = Duration.zero
    /// The maximum time to wait for the heartbeat response that renews an expired lease.
    public static let renewalWaitMax = Duration.seconds(30)
    /// The time until which client requests wait for a new active controller to renew this broker's lease. The value is
    /// nil if the broker has detected no change of the active controller.
    ///
    /// The lease is the period in which the broker can assume that it still leads its partitions. Requests wait only if
    /// the lease has expired.
    public private(set) var handoverDeadline: Instant?
    /// The maximum time for which client requests wait during a controller failover. A broker needs a lease from the
    /// controller to act as a partition leader. If the lease expires during the failover, the requests wait for the new
    /// controller to renew the lease.
    public static let handoverWaitMax = Duration.seconds(10)

    public init(_ timeouts: Timeouts) { self.timeouts = timeouts }

    /// Extends the lease after a response to the heartbeat sent at `sentAt` has confirmed that the broker is unfenced.
    public mutating func heartbeatSucceeded(sentAt: Instant) {
        (disconnectedAt, handoverDeadline) = (nil, nil)
        granted = max(granted, sentAt + timeouts.leaseMax)
        expiry = granted
    }

    /// Records the latency of a successful heartbeat. Only `renewalDeadline` depends on it.
    public mutating func heartbeatTook(_ duration: Duration, now: Instant) {
        latency = max(min(duration, Self.renewalWaitMax), latency / 2)
        renewalDeadline = now + min(latency * 3, Self.renewalWaitMax)
    }

    /// Shortens the lease because the heartbeat connection was closed.
    public mutating func connectionLost(at now: Instant) {
        guard disconnectedAt == nil else { return }
        disconnectedAt = now
        shorten(to: now + timeouts.remainingAfterDisconnect)
    }

    /// Restores lease time that a disconnect removed, after the controller refused the reconnect. A controller that is
    /// down cannot fence the broker.
    public mutating func controllerIsDown() {
        guard let disconnectedAt else { return }
        expiry = min(granted, max(expiry, disconnectedAt + timeouts.activationGrace))
    }

    /// Shortens the lease because another controller is active or about to be.
    public mutating func controllerChanged(at now: Instant) {
        // Cap the previous controller's grant too, so that `controllerIsDown` cannot restore it.
        granted = min(granted, now + timeouts.remainingAfterControllerChange)
        shorten(to: granted)
    }

    /// Records that a controller failover seems to be in progress. Call this method when the broker discovers a new
    /// controller, or when the previous controller rejects a heartbeat or a connection.
    ///
    /// The broker needs a lease from the controller to act as a partition leader. The events above show that the broker
    /// can still reach other nodes, so the new controller may soon renew the lease. Client requests may therefore wait
    /// for the renewal until `handoverDeadline`. This method does not extend the lease.
    public mutating func handoverObserved(at now: Instant) {
        handoverDeadline = handoverDeadline ?? now + Self.handoverWaitMax
    }

    /// Ends the lease immediately, because the broker is fenced or has lost its registration.
    public mutating func revoke() {
        granted = .zero
        expiry = .zero
        renewalDeadline = .zero
        handoverDeadline = nil
    }

    /// Returns true if the lease has not expired at `now`.
    public func isHeld(at now: Instant) -> Bool { now < expiry }

    private mutating func shorten(to end: Instant) { expiry = min(expiry, end) }
}
