public import Model

/// The lease during which a broker may assume that it still leads its partitions, and may therefore acknowledge writes
/// on its own (`acks=1`).
///
/// No other broker becomes leader before the controller fences this broker. The lease must therefore expire before any
/// controller could fence this broker. A newly active controller waits for a grace period (`activationGrace`) before it
/// fences a broker. The earliest time of fencing depends on what the broker has observed:
///
/// - *A heartbeat response has arrived.* The response grants a lease of the duration `leaseMax`, measured from when the
///   heartbeat was **sent**. The responding controller has not fenced the broker, and waits for the session timeout
///   before it does so. The lease must also be safe if a successor replaces that controller:
///   - The controller may have lost its leadership without knowing. `leaseMax` is derived from three durations that
///     cover this case. The first two start when the voters last confirmed the controller's leadership. The controller
///     stops responding after `confirmationAgeMax`. The voters elect a successor no earlier than after the quorum fetch
///     timeout. The successor then waits for `activationGrace`.
///   - The controller may have resigned. A successor is then elected immediately, but waits until all leases that the
///     resigned controller has granted have expired.
/// - *The heartbeat connection has failed.* If both sides saw the disconnect, the controller fences the broker after a
///   grace period (`connectionGrace`). If only the controller saw the disconnect, the controller waits until the lease
///   for the last received heartbeat has expired.
/// - *The controller process is down* (connection refused). Only a new controller can fence the broker, and that
///   controller first waits for `activationGrace`.
/// - *Another controller is or will be active.* That controller also first waits for `activationGrace`.
/// - *The broker is fenced or has lost its registration.* Another broker may already be the leader.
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
        ///   - longest: The upper limit of the lease duration. A controller may assume that a lease has expired if the
        ///     lease was granted longer ago than this limit.
        ///   - confirmationAgeMax: How long the active controller keeps responding to heartbeats without a new
        ///     confirmation from the voters that it is still the quorum's leader.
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

    /// Records evidence that the active controller is changing, which shows that this broker is not isolated. The
    /// broker has either discovered a new controller, or the previous controller has rejected a heartbeat or a
    /// connection. This method sets `handoverDeadline`, but does not extend the leadership lease.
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
