public import Coordination
public import InternalRecords
public import Model

/// What the coordinator's household is to do, in this order.
public enum TransactionEffect: Equatable, Sendable {
    /// Answer a request, once all that is known of its id is committed.
    case reply(Ticket, TransactionReply)
    /// Append the changes' records, tell the shard by `appended` in the same turn, and answer once they are committed.
    /// Of a decision among them `committed` is told then, however long that takes.
    case write([TransactionChange], answer: TransactionAnswer?)
    /// Have a transaction's markers written, and tell `marked` of each partition that has one.
    case mark(MarkerOrder)
}

/// What becomes of a transactional id.
public struct TransactionChange: Equatable, Sendable {
    public let id: Identifier
    /// Nil if it is forgotten.
    public let after: Transaction?
    /// The version in which the value is stored.
    public let recordVersion: Int16

    /// Whether a transaction's end is decided with it.
    public var isDecision: Bool { after?.state.isEnding == true }

    public var record: TransactionRecord {
        TransactionRecord(id, after?.stored(version: recordVersion))
    }
}

/// An answer that waits for a write.
public struct TransactionAnswer: Equatable, Sendable {
    public let ticket: Ticket
    public let reply: TransactionReply
}

/// An answer, in the mind's words.
public enum TransactionReply: Equatable, Sendable {
    /// The request failed; or, where there is nothing more to say, went well.
    case error(ErrorCode)
    /// Whom the producer is to be from now on.
    case producer(ProducerID, epoch: Int16)
    /// Ask again with a new producer id.
    case needsProducerID
    /// One code for each partition asked about, in the request's order.
    case partitions([ErrorCode])
}

/// A transaction's end, on its way to the partitions that take part.
public struct MarkerOrder: Equatable, Sendable {
    public let id: Identifier
    public let producerID: ProducerID
    public let epoch: Int16
    public let isCommit: Bool
    /// In order; at least one.
    public let partitions: [TopicPartition]
    /// Which protocol the producer speaks: from 2 on the markers have an epoch of their own (KIP-1228).
    public let clientVersion: Int16
}
