internal import Model

/// Neighbouring records of one fate.
struct DeliveryRun: Equatable, Sendable {
    /// ```
    /// available ─► acquired ─► settling ─► acknowledged, archived, available
    ///     ▲            │           └─► acquired: what its member said could not be stored
    ///     └────────────┴─► archived: delivered for the last time
    /// ```
    enum State: Equatable, Sendable {
        /// The next who asks may have them.
        case available
        case acquired(DeliveryLock)
        /// Their member has said what becomes of them. It counts when it is stored; until then the lock holds.
        case settling(DeliveryLock, DeliveryOutcome, isSent: Bool)
        case acknowledged
        /// Nobody will have them any more.
        case archived
    }

    var first: Offset
    /// The offset after the last.
    var end: Offset
    /// Deliveries so far, the present one included.
    var deliveries: Int16
    var state: State
    /// Whether a change is stored that nobody waits for.
    var saving = Saving.saved

    enum Saving: Sendable {
        case saved
        case unsaved
        /// The write under way tells it.
        case sent
    }

    var isUnsaved: Bool { saving == .unsaved }

    var count: Int64 { end - first }

    var isAvailable: Bool { state == .available }

    var isOver: Bool {
        switch state {
        case .acknowledged, .archived: true
        case .available, .acquired, .settling: false
        }
    }

    /// Whether both are one run.
    func continues(_ other: DeliveryRun) -> Bool {
        other.end == first && other.deliveries == deliveries && other.saving == saving
            && other.state == state
    }
}

/// Who has records, and until when nobody else gets them.
struct DeliveryLock: Equatable, Sendable {
    let member: Identifier
    var until: Instant
}

/// What becomes of records, with the numbers by which Kafka stores it.
public enum DeliveryOutcome: Int8, Equatable, Sendable {
    case available = 0
    case acknowledged = 2
    case archived = 4

    var state: DeliveryRun.State {
        switch self {
        case .available: .available
        case .acknowledged: .acknowledged
        case .archived: .archived
        }
    }
}
