public import Model

/// An operation of a transactional producer that needs a response from a coordinator.
public enum TransactionOperation: Hashable, Sendable {
    /// Obtains the producer ID and epoch. The coordinator fences earlier producers with the same transactional ID and
    /// completes their transactions.
    case initialize
    /// Adds a consumer group's offsets to the open transaction.
    case sendOffsets([TopicPartition: CommittedOffset], ConsumerGroupMetadata)
    /// Flushes the transaction's records and commits it.
    case commit
    /// Fails the transaction's unsent records and aborts it.
    case abort

    /// The name of the corresponding method of Kafka's producer, for error messages.
    package var name: String {
        switch self {
        case .initialize: "initTransactions"
        case .sendOffsets: "sendOffsetsToTransaction"
        case .commit: "commitTransaction"
        case .abort: "abortTransaction"
        }
    }
}
