internal import Metadata
internal import Model

/// The heartbeat state of each broker, like Kafka's class of the same name. The active controller keeps it in memory
/// only and discards it when it loses leadership.
///
/// Only a broker's own missing heartbeats cause it to be fenced (decision 0004). An unfenced broker has a deadline: its
/// session timeout, or the earlier end of a grace period after a lost heartbeat connection or a controller failover. A
/// fenced broker has no deadline, but its session still indicates whether its process is alive.
struct BrokerHeartbeatManager: Sendable {
    struct BrokerHeartbeatState: Sendable {
        /// The broker epoch to which this heartbeat state belongs. A registration with another epoch replaces the
        /// state.
        let epoch: BrokerEpoch
        let session: Duration
        /// The time at which the broker registered or this controller became active, whichever is later.
        let trackedSince: Instant
        var isFenced: Bool
        /// The time of the last heartbeat, or nil before the first heartbeat to this controller.
        var lastHeartbeat: Instant?
        var isConnectionLost = false
        /// The time at which the controller fences the broker unless another heartbeat arrives.
        var deadline: Instant
        /// The time at which the broker's session expired. The value is set only while the controller postpones the
        /// fencing of the broker, and is nil at all other times (docs/design/replication.md).
        var missedDeadline: Instant?
        /// The highest metadata offset that the broker has reported as replayed.
        var metadataOffset: Offset = .none
        /// The metadata offset that a fenced broker must replay before it is unfenced. This keeps the broker from
        /// serving partitions whose leadership moved when it was fenced.
        var fenceOffset: Offset
        /// The metadata offset that every active broker must replay before this broker may stop. Set during controlled
        /// shutdown.
        var shutdownOffset: Offset?
        /// The number of heartbeat responses that are delayed until metadata records commit. The broker sends no
        /// further heartbeat until it receives the response.
        var delayedResponses = 0
        /// The time at which the controller began waiting for the broker's next heartbeat. The gap between heartbeats
        /// is measured from this time.
        var silentSince: Instant?
        /// The longest recent gap between a slow broker's heartbeats, used to extend its session timeout. Zero if the
        /// configured timeout is long enough.
        var slowGap = Duration.zero

        /// The broker's effective session timeout. It is extended to twice the recent heartbeat gap for a slow broker.
        var effectiveSession: Duration {
            max(session, min(slowGap * 2, BrokerHeartbeatManager.sessionMax))
        }

        /// Whether the controller will fence the broker once its heartbeat deadline passes.
        var canExpire: Bool { !isFenced && (delayedResponses == 0 || isConnectionLost) }

        /// Records the time between two heartbeats. A gap longer than the session timeout extends the session, and each
        /// timely heartbeat shrinks the extension by a quarter.
        mutating func recordGap(_ gap: Duration) {
            guard gap >= session || slowGap > .zero else { return }
            let peak = max(min(gap, BrokerHeartbeatManager.sessionMax), slowGap * 3 / 4)
            slowGap = peak * 2 > session ? peak : .zero
        }
    }

    /// The limit for an extended session and an extended activation grace period.
    static let sessionMax = Duration.seconds(30)

    private var heartbeatStates: [BrokerID: BrokerHeartbeatState] = [:]

    func heartbeatState(of broker: BrokerID) -> BrokerHeartbeatState? { heartbeatStates[broker] }

    /// Updates the heartbeat state for a new or changed broker registration. Also called for every registration when
    /// this controller becomes active.
    ///
    /// - Parameter offset: The metadata log offset of the change.
    mutating func registered(
        _ broker: BrokerRegistration, at offset: Offset, session: Duration, deadline: Instant,
        now: Instant
    ) {
        if var known = heartbeatStates[broker.id], known.epoch == broker.epoch {
            if known.isFenced, !broker.isFenced { known.deadline = max(known.deadline, deadline) }
            if !known.isFenced, broker.isFenced { known.fenceOffset = offset }
            known.isFenced = broker.isFenced
            heartbeatStates[broker.id] = known
        } else {
            heartbeatStates[broker.id] = BrokerHeartbeatState(
                epoch: broker.epoch, session: session, trackedSince: now, isFenced: broker.isFenced,
                deadline: deadline, fenceOffset: offset)
        }
    }

    mutating func unregistered(_ broker: BrokerID) { heartbeatStates[broker] = nil }

    mutating func recordHeartbeat(_ broker: BrokerID, at now: Instant, metadataOffset: Offset) {
        guard var heartbeatState = heartbeatStates[broker] else { return }
        if let since = heartbeatState.silentSince, heartbeatState.delayedResponses == 0 {
            heartbeatState.recordGap(now - since)
        }
        heartbeatState.lastHeartbeat = now
        heartbeatState.silentSince = now
        heartbeatState.isConnectionLost = false
        heartbeatState.missedDeadline = nil
        heartbeatState.deadline = now + heartbeatState.effectiveSession
        heartbeatState.metadataOffset = max(heartbeatState.metadataOffset, metadataOffset)
        heartbeatStates[broker] = heartbeatState
    }

    mutating func responseDelayed(to broker: BrokerID) {
        heartbeatStates[broker]?.delayedResponses += 1
    }

    /// Restarts a broker's session timeout after a delayed heartbeat response is sent. The broker could not send
    /// another heartbeat while it waited for that response.
    mutating func delayedResponseSent(to broker: BrokerID, at now: Instant) {
        guard var heartbeatState = heartbeatStates[broker], heartbeatState.delayedResponses > 0
        else { return }
        heartbeatState.delayedResponses -= 1
        if !heartbeatState.isConnectionLost {
            heartbeatState.silentSince = now
            heartbeatState.deadline = max(
                heartbeatState.deadline, now + heartbeatState.effectiveSession)
        }
        heartbeatStates[broker] = heartbeatState
    }

    /// Sets the expected time between heartbeats to `gap` for all brokers. Later heartbeats correct this estimate.
    mutating func expectGap(_ gap: Duration) {
        for (broker, heartbeatState) in heartbeatStates where gap * 2 > heartbeatState.session {
            heartbeatStates[broker]?.slowGap = min(gap, Self.sessionMax)
        }
    }

    /// Shortens a broker's session deadline because its heartbeat connection was lost. The broker must send a heartbeat
    /// on a new connection before `deadline`.
    mutating func connectionLost(by broker: BrokerID, deadline: Instant) {
        guard var heartbeatState = heartbeatStates[broker] else { return }
        heartbeatState.isConnectionLost = true
        heartbeatState.deadline = min(heartbeatState.deadline, deadline)
        heartbeatStates[broker] = heartbeatState
    }

    mutating func enteredShutdown(_ broker: BrokerID, offset: Offset) {
        heartbeatStates[broker]?.shutdownOffset = offset
    }

    /// Extends the session deadlines of all brokers to at least `deadline`. Used when this process was paused or
    /// brokers may not have discovered this controller yet.
    mutating func extendDeadlines(until deadline: Instant) {
        for (broker, heartbeatState) in heartbeatStates where heartbeatState.deadline < deadline {
            heartbeatStates[broker]?.deadline = deadline
            heartbeatStates[broker]?.missedDeadline = nil
        }
    }

    /// Returns whether the broker process with that epoch has a live session.
    func hasSession(_ broker: BrokerID, epoch: BrokerEpoch, at now: Instant) -> Bool {
        guard let heartbeatState = heartbeatStates[broker], heartbeatState.epoch == epoch else {
            return false
        }
        guard let lastHeartbeat = heartbeatState.lastHeartbeat, !heartbeatState.isConnectionLost
        else { return false }
        return now < lastHeartbeat + heartbeatState.session
    }

    /// The earliest session deadline of any unfenced broker.
    var nextDeadline: Instant? {
        heartbeatStates.values.filter(\.canExpire).map(\.deadline).min()
    }

    /// Returns the unfenced broker whose deadline expired first, if any has expired.
    func firstExpiredBroker(at now: Instant) -> BrokerID? {
        heartbeatStates.filter { $0.value.canExpire && $0.value.deadline <= now }
            .min { ($0.value.deadline, $0.key) < ($1.value.deadline, $1.key) }?.key
    }

    /// Returns the heartbeat deadline that an unfenced broker has missed, or nil if the broker's session has not
    /// expired.
    func expiry(of broker: BrokerID, at now: Instant) -> Instant? {
        guard let state = heartbeatStates[broker], state.canExpire else { return nil }
        return state.missedDeadline ?? (state.deadline <= now ? state.deadline : nil)
    }

    /// Postpones the fencing of a broker until `deadline`, although the broker's session has already expired. This
    /// method does not renew the session: `expiry(of:at:)` still returns the original expiry time until the broker's
    /// next heartbeat.
    mutating func postponeFencing(of broker: BrokerID, until deadline: Instant) {
        guard var state = heartbeatStates[broker] else { return }
        (state.missedDeadline, state.deadline) = (state.missedDeadline ?? state.deadline, deadline)
        heartbeatStates[broker] = state
    }

    /// Returns the *silent* brokers, which are the unfenced brokers that may have failed. Such a broker has lost its
    /// connection, has never sent a heartbeat to this controller, or has sent no heartbeat for half of its session.
    func silentBrokers(at now: Instant) -> Set<BrokerID> {
        let silent = heartbeatStates.filter { _, state in
            guard state.canExpire else { return false }
            guard let since = state.silentSince, !state.isConnectionLost else { return true }
            return now - since > state.effectiveSession / 2
        }
        return Set(silent.keys)
    }

    /// Returns the lowest metadata offset replayed by any of `brokers`, or nil if none of them is tracked.
    func lowestOffset(among brokers: [BrokerID]) -> Offset? {
        brokers.compactMap { heartbeatStates[$0]?.metadataOffset }.min()
    }
}
