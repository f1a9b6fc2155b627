internal import Model
internal import Ports

/// The state of this node's connection to the current or most recent quorum leader. It records whether the connection
/// broke and no response has arrived since.
///
/// Only a connection that has carried a response counts as broken. A failed connection attempt does not.
struct LeaderConnectionState: Equatable, Sendable {
    private var leader: BrokerID?
    private var hasResponded = false
    private var brokenSince: Instant?
    /// True if the leader's host has closed or refused a connection since the last response.
    private var hasExited = false

    /// Starts to track the connection to the quorum leader `leader`, unless it is already tracked.
    mutating func track(_ leader: BrokerID) {
        guard leader != self.leader else { return }
        self = LeaderConnectionState()
        self.leader = leader
    }

    mutating func recordResponse(from peer: BrokerID) {
        guard peer == leader else { return }
        hasResponded = true
        (brokenSince, hasExited) = (nil, false)
    }

    mutating func connectionBroke(
        to peer: BrokerID, _ reason: CloseReason = .closedByPeer, at now: Instant
    ) {
        guard peer == leader else { return }
        if case .failed(let error) = reason, error.kind == .refused { hasExited = true }
        guard hasResponded else { return }
        if reason == .closedByPeer { hasExited = true }
        hasResponded = false
        brokenSince = now
    }

    /// Returns the leader whose connection broke, if any, and resets the state so that the loss is reported only once.
    mutating func takeLost() -> LostLeader? {
        guard let leader, let since = brokenSince else { return nil }
        defer { self = LeaderConnectionState() }
        return LostLeader(id: leader, since: since, hasExited: hasExited)
    }
}
