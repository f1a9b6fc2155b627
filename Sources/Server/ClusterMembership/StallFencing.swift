/// The state machine that decides when a broker with stalled storage requests its own fencing (docs/design/storage.md).
///
/// Fencing helps only if another broker can take over and the controller can commit the change. If the quorum's disks
/// are stalled too, the fencing would take effect after the stall, and prolong the outage. The broker therefore first
/// requests a commit, and requests the fencing only if its storage is still stalled after that commit.
///
///     healthy ── stalled ─▶ requestingCommit ── committed ─▶ committed ── still stalled ─▶ requestingFence
///
/// Every state returns to `healthy` when the stall ends.
enum StallFencing: Equatable {
    case healthy
    case requestingCommit
    case committed
    case requestingFence

    /// Handles the result of a check of the storage.
    ///
    /// - Parameter isFenced: True if the broker is already fenced, and only has to stay fenced.
    mutating func storageChecked(isStalled: Bool, isFenced: Bool, hasActivePeer: Bool) {
        if isStalled, isFenced || self == .requestingFence {
            self = .requestingFence
        } else if isStalled, hasActivePeer {
            self = self == .committed ? .requestingFence : .requestingCommit
        } else {
            self = .healthy
        }
    }

    /// Handles the response to a heartbeat that requested a commit. Returns true if the storage must be checked again.
    mutating func commitConfirmed() -> Bool {
        guard self == .requestingCommit else { return false }
        self = .committed
        return true
    }
}
