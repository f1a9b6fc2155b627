public import Configuration
public import InternalRecords
public import Model

/// An action that the share coordinator's state machine returns for its caller to perform, such as a log append or a
/// response. Effects run in order.
public enum ShareStateEffect: Equatable, Sendable {
    /// Sends a response once all earlier writes for the share partition are committed.
    case reply(RequestTicket, ShareStateReply)
    /// Appends the changes' records and sends the response once they commit. The driver must call
    /// `ShareCoordinatorShard.appended` before it handles another event.
    case write([ShareStateChange], response: PendingShareStateReply?)
    /// Deletes the log below this offset, once all earlier writes are committed.
    case prune(below: Offset)
}

/// A change to the state of a share partition.
public struct ShareStateChange: Equatable, Sendable {
    public let key: ShareStateKey
    public let content: ShareStateRecord.Content
    /// The state after the change, or nil if it is deleted.
    let after: StoredShareState?

    public var record: ShareStateRecord { ShareStateRecord(key.group, key.partition, content) }
}

/// A response that is sent once a write commits, paired with the ticket of its request.
public struct PendingShareStateReply: Equatable, Sendable {
    public let ticket: RequestTicket
    public let reply: ShareStateReply
}

/// A response of the share coordinator, independent of the wire format.
public enum ShareStateReply: Equatable, Sendable {
    /// The request succeeded: its change is written, or no change was needed.
    case done
    case state(StoredShareState)
    case rejected(ErrorCode)
}

/// The broker configuration that the share coordinator uses.
public struct ShareStateSettings: Equatable, Sendable {
    /// The number of update records for a share partition after which a snapshot is written.
    public var updatesPerSnapshot = 500
    /// The interval at which redundant records are deleted from the start of the log.
    public var pruneInterval = Duration.minutes(5)
    /// The snapshot age at which a share partition gets a new snapshot, if the old one blocks log pruning.
    public var snapshotInterval = Duration.minutes(5)

    public init() {}

    public init(_ settings: BrokerSettings) {
        updatesPerSnapshot = settings.int(
            "share.coordinator.snapshot.update.records.per.snapshot")
        pruneInterval = settings.duration("share.coordinator.state.topic.prune.interval.ms")
        snapshotInterval = settings.duration(
            "share.coordinator.cold.partition.snapshot.interval.ms")
    }
}
