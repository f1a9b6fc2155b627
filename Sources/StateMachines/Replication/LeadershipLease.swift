public import Model

/// The period during which a broker can assume that it still leads its partitions. While the lease is valid, the broker
/// is allowed to acknowledge writes on its own (`acks=1`).
///
/// Another broker can become the leader only after a controller has fenced this broker. So the lease must expire before
/// the earliest time at which any controller could fence this broker. That time depends on what the broker has
/// observed:
///
/// - *A heartbeat response has arrived.* The lease lasts for `leaseMax` from the time at which the heartbeat was
///   **sent**. The responding controller waits for the session timeout before it fences the broker.
/// - *The heartbeat connection has failed.* If both sides saw the disconnect, the controller waits for
///   `connectionGrace` before it fences the broker. If only the controller saw the disconnect, it waits until the lease
///   has expired.
/// - *The controller process is down (connection refused), or the active controller is changing.* A newly active
///   controller waits for `activationGrace` before it fences any broker.
/// - *The broker is fenced or has lost its registration.* The lease ends at once, because another broker may already be
///   the leader.
///
/// The lease must also be safe if the active controller changes and the broker does not notice:
///
/// - If the old controller has resigned, its successor waits until all leases from the old controller have expired.
/// - The old controller can also lose its leadership without knowing. Suppose that the voters last confirmed its
///   leadership at time 0. The old controller grants leases until the time `confirmationAgeMax`. A successor fences no
///   broker before the time `quorumFetchTimeout + activationGrace`. `leaseMax` is derived from the difference between
///   these two times.
///
/// Only a heartbeat response extends the lease. The other events can only shorten the lease. See
/// `docs/decisions/0010-expire-the-lease-before-fencing.md`, which also lists the cases that are not covered.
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
        /// - Parameters:
        ///   - longest: The maximum lease duration. The controller relies on every lease having expired after this
        ///     time.
        ///   - confirmationAgeMax: How long the active controller keeps responding to heartbeats after the voters last
        ///     confirmed that it leads the quorum.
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
    /// While the active controller changes, client requests may wait until this time for the renewal of this broker's
    /// leadership lease. The value is nil unless the broker has evidence that the active controller is changing.
    public private(set) var handoverDeadline: Instant?
    /// The maximum time for which client requests wait for the leadership lease during one change of the active
    /// controller.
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

    /// Records a sign that the active controller is changing: this broker has discovered a new controller, or the
    /// previous controller has rejected a heartbeat or a connection. In each case another node has responded, so this
    /// broker is not cut off from the network.
    ///
    /// Client requests may now wait until `handoverDeadline` for the renewal of the leadership lease. This method does
    /// not extend the lease itself.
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
