/// The state machine that decides when a broker with stalled storage requests its own fencing (docs/design/storage.md).
///
/// Fencing helps only if another broker can take over and the controller can commit the change. If the quorum's disks
/// are stalled too, the fencing would take effect after the stall, and prolong the outage. The broker therefore first
/// makes the controller commit a metadata record as a test, and requests the fencing only if its storage is still
/// stalled after that commit.
///
///     healthy ── stalled ─▶ requestingCommit ── committed ─▶ committed ── still stalled ─▶ requestingFence
///
/// Every state returns to `healthy` when the stall ends.
enum StallFencing: Equatable {
    case healthy
    case requestingCommit
    case committed
    case requestingFence

    /// Updates the state after the broker has checked whether its storage is stalled.
    ///
    /// - Parameter isFenced: True if the broker is already fenced. A fenced broker with stalled storage goes directly
    ///   to `requestingFence`, so that it stays fenced.
    mutating func storageChecked(isStalled: Bool, isFenced: Bool, hasActivePeer: Bool) {
        if isStalled, isFenced || self == .requestingFence {
            self = .requestingFence
        } else if isStalled, hasActivePeer {
            self = self == .committed ? .requestingFence : .requestingCommit
        } else {
            self = .healthy
        }
    }

    /// Records that the controller has proved that its disks work, by committing a record at this broker's request.
    ///
    /// A broker with stalled storage waits for this proof before it requests to be fenced. If the controller's disks
    /// were stalled too, the fencing would take effect only after the stall, and would prolong the outage.
    ///
    /// - Returns: True if the caller must now check again whether the broker's storage is stalled.
    mutating func commitConfirmed() -> Bool {
        guard self == .requestingCommit else { return false }
        self = .committed
        return true
    }
}
