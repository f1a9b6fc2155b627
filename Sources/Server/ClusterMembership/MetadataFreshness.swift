internal import Model

/// A state machine that determines the latest time at which this broker's metadata was known to be current.
///
/// A heartbeat response contains the controller's committed offset. When the broker has applied that offset, the
/// broker has every change that was committed before it sent the heartbeat.
struct MetadataFreshness {
    /// The latest time at which the metadata was current, or nil if that has not been confirmed yet.
    private(set) var currentAsOf: Instant?
    /// The oldest heartbeat whose offset the broker has not applied yet.
    private var pending: (offset: Offset, sentAt: Instant)?

    /// Records a successful heartbeat.
    mutating func heartbeatSucceeded(sentAt: Instant, committed: Offset, applied: Offset) {
        if pending == nil || applied >= committed { pending = (committed, sentAt) }
        offsetApplied(applied)
    }

    /// Records that all event loops have applied the metadata up to `offset`.
    mutating func offsetApplied(_ offset: Offset) {
        guard let heartbeat = pending, offset >= heartbeat.offset else { return }
        currentAsOf = heartbeat.sentAt
        pending = nil
    }
}
