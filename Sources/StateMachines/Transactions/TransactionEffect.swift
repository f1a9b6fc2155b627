public import InternalRecords
public import Model

/// An action that the transaction coordinator's state machine returns for its caller to perform, such as a log append
/// or a response. Effects run in order.
public enum TransactionEffect: Equatable, Sendable {
    /// Sends a response once all earlier writes for the transactional ID are committed.
    case reply(RequestTicket, TransactionReply)
    /// Appends the changes' records and sends the response once they commit. The driver must call
    /// `TransactionCoordinatorShard.appended` before it handles another event. If a change is a commit or abort
    /// decision, the driver must also call `committed` when it commits, however long that takes.
    case write([TransactionChange], response: PendingTransactionReply?)
    /// Writes a transaction's markers. The driver reports each completed partition to
    /// `TransactionCoordinatorShard.markersWritten`.
    case writeMarkers(TransactionMarkerRequest)
}

/// A change to the state of a transactional ID.
public struct TransactionChange: Equatable, Sendable {
    public let id: Identifier
    /// The new state, or nil if the transactional ID is deleted.
    public let after: TransactionMetadata?
    /// The schema version of the record value in `__transaction_state`.
    public let recordVersion: Int16

    /// True if the change decides the transaction's outcome (PrepareCommit or PrepareAbort).
    public var isDecision: Bool { after?.state.isCompleting == true }

    public var record: TransactionRecord {
        TransactionRecord(id, after?.logValue(version: recordVersion))
    }
}

/// A response that is sent once a write commits, paired with the ticket of its request.
public struct PendingTransactionReply: Equatable, Sendable {
    public let ticket: RequestTicket
    public let reply: TransactionReply
}

/// A response of the transaction coordinator, independent of the wire format.
public enum TransactionReply: Equatable, Sendable {
    /// An error code. `.none` means success for requests that have no other result.
    case error(ErrorCode)
    /// The producer ID and epoch that the producer must use from now on.
    case producer(ProducerID, epoch: Int16)
    /// The driver must allocate a new producer ID and submit the request again with it.
    case needsProducerID
    /// One error code for each requested partition, in request order.
    case partitions([ErrorCode])
}

/// An instruction to write commit or abort markers to the partitions of a transaction.
public struct TransactionMarkerRequest: Equatable, Sendable {
    public let id: Identifier
    public let producerID: ProducerID
    public let epoch: Int16
    public let isCommit: Bool
    /// The partitions, sorted. Never empty.
    public let partitions: [TopicPartition]
    /// The producer's transaction protocol version. From version 2, markers carry a bumped epoch (KIP-1228).
    public let clientVersion: Int16
}
