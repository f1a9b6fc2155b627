internal import Model

/// A range of consecutive records that have the same delivery state and delivery count.
struct InFlightBatch: Equatable, Sendable {
    /// ```
    /// available ─► acquired ─► acknowledging ─► acknowledged, archived, available
    ///     ▲            │           └─► acquired: the acknowledgement could not be persisted
    ///     └────────────┴─► archived: the delivery count limit was reached
    /// ```
    enum State: Equatable, Sendable {
        /// Any member may acquire the records.
        case available
        case acquired(AcquisitionLock)
        /// The member has acknowledged the records. The member keeps its acquisition lock until the acknowledgement is
        /// persisted.
        case acknowledging(AcquisitionLock, PersistedRecordState, isSent: Bool)
        case acknowledged
        /// The records will never be delivered again.
        case archived
    }

    var first: Offset
    /// The offset after the last record.
    var end: Offset
    /// The delivery count, including the current delivery.
    var deliveryCount: Int16
    var state: State
    /// Whether a state change of these records has been persisted. It tracks only changes that no client request waits
    /// for, such as a lock expiry.
    var persistence = PersistenceStatus.saved

    enum PersistenceStatus: Sendable {
        case saved
        case unsaved
        /// The state change has been sent to the share coordinator, and the response is pending.
        case sent
    }

    var isUnsaved: Bool { persistence == .unsaved }

    var count: Int64 { end - first }

    var isAvailable: Bool { state == .available }

    var isFinished: Bool {
        switch state {
        case .acknowledged, .archived: true
        case .available, .acquired, .acknowledging: false
        }
    }

    /// Returns true if this batch directly follows `other` and can be merged with it.
    func canMergeAfter(_ other: InFlightBatch) -> Bool {
        other.end == first && other.deliveryCount == deliveryCount
            && other.persistence == persistence
            && other.state == state
    }
}

/// An acquisition lock: the member that holds records, and the time at which the lock expires.
struct AcquisitionLock: Equatable, Sendable {
    let member: Identifier
    var until: Instant
}

/// The persisted delivery state of a record. Raw values are those that Kafka stores.
public enum PersistedRecordState: Int8, Equatable, Sendable {
    case available = 0
    case acknowledged = 2
    case archived = 4

    var state: InFlightBatch.State {
        switch self {
        case .available: .available
        case .acknowledged: .acknowledged
        case .archived: .archived
        }
    }
}
