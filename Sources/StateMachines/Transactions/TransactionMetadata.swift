internal import InternalRecords
public import Model

/// The state of a transactional ID: its producer and its current or most recent transaction. Kafka's class
/// has the same name.
///
///     empty ──► ongoing ──► prepareCommit ──► completeCommit ──► ongoing …
///                      └──► prepareAbort ───► completeAbort ───► ongoing …
///
/// In a `prepare…` state the outcome is final. The coordinator, or its successor after a failover, writes a marker to
/// every partition of the transaction. The transaction is complete once all markers are written.
public struct TransactionMetadata: Equatable, Sendable {
    /// The transaction state. Raw values are those stored in `__transaction_state`.
    public enum State: Int8, Sendable, CaseIterable {
        case empty = 0
        case ongoing = 1
        case prepareCommit = 2
        case prepareAbort = 3
        case completeCommit = 4
        case completeAbort = 5
        /// Kafka's `Dead` state. This coordinator never stores it, but a request's state filter may specify it.
        case dead = 6
        /// Kafka's `PrepareEpochFence` state. It is never stored, because this coordinator fences the old producer and
        /// aborts its transaction in one step.
        case prepareEpochFence = 7

        /// The states that a coordinator writes to the log.
        public static let persisted: [State] = [
            .empty, .ongoing, .prepareCommit, .prepareAbort, .completeCommit, .completeAbort,
        ]

        /// Kafka's name of the state, as admin tools display it.
        public var name: String {
            switch self {
            case .empty: "Empty"
            case .ongoing: "Ongoing"
            case .prepareCommit: "PrepareCommit"
            case .prepareAbort: "PrepareAbort"
            case .completeCommit: "CompleteCommit"
            case .completeAbort: "CompleteAbort"
            case .dead: "Dead"
            case .prepareEpochFence: "PrepareEpochFence"
            }
        }

        /// True if the outcome is decided but the transaction is not complete yet.
        var isCompleting: Bool { self == .prepareCommit || self == .prepareAbort }
    }

    /// The highest epoch that a producer receives. `Int16.max` is reserved for fencing, so a producer that would reach
    /// it gets a new producer ID.
    static let epochMax = Int16.max - 1

    public var producerID: ProducerID
    public var epoch: Int16 = 0
    /// The producer epoch before the last bump that the producer requested. It lets the producer retry InitProducerId
    /// (KIP-360), and is not persisted.
    var lastEpoch: Int16 = -1
    /// The producer ID that was in use before the last epoch overflow.
    var previousProducerID = ProducerID.none
    /// The producer ID that takes effect when this transaction completes, if the epoch is exhausted.
    var nextProducerID = ProducerID.none
    public var timeout: Duration
    public var state = State.empty
    public var partitions: Set<TopicPartition> = []
    var updatedAt: Timestamp
    /// The start time of the transaction, or `.none` before the producer's first transaction.
    public var startedAt = Timestamp.none
    /// The producer's transaction protocol version. Version 2 bumps the epoch after every transaction (KIP-890).
    var clientVersion: Int16 = 0

    var isEpochExhausted: Bool { epoch >= Self.epochMax }

    /// Returns true if `id` is the new producer ID that takes effect when this transaction completes. The producer
    /// already knows this ID but may not use it until then.
    func isNextProducerID(_ id: ProducerID) -> Bool {
        nextProducerID != .none && id == nextProducerID
    }

    /// True if no transaction is ongoing or completing.
    var isInactive: Bool {
        switch state {
        case .empty, .completeCommit, .completeAbort: true
        case .ongoing, .prepareCommit, .prepareAbort, .dead, .prepareEpochFence: false
        }
    }

    /// The response with the producer ID and epoch that the producer must use from now on.
    var identityReply: TransactionReply {
        nextProducerID == .none
            ? .producer(producerID, epoch: epoch) : .producer(nextProducerID, epoch: 0)
    }

    /// Returns the state after a coordinator-initiated abort. The markers carry a bumped epoch, so partitions reject
    /// further writes from the producer.
    func abortingAndFencingProducer(_ time: Timestamp) -> TransactionMetadata {
        precondition(state == .ongoing, "only an ongoing transaction can be aborted")
        var after = self
        after.state = .prepareAbort
        // In version 2, bump by two. After a bump by one, the fenced producer's EndTxn would look like a retry.
        let step: Int16 = clientVersion >= 2 ? 2 : 1
        after.epoch = epoch > .max - step ? .max : epoch + step
        after.lastEpoch = -1
        after.updatedAt = time
        return after
    }

    /// Returns the state after an abort that counts as the producer's own, as the abort after a timeout does in Kafka.
    /// The producer obtains the bumped epoch with EndTxn or InitProducerId, and can then continue.
    func abortingForProducer(_ time: Timestamp) -> TransactionMetadata {
        precondition(
            state == .ongoing && !isEpochExhausted, "the transaction must be able to bump its epoch"
        )
        var after = self
        after.state = .prepareAbort
        after.lastEpoch = epoch
        after.epoch += 1
        after.clientVersion = 2
        after.updatedAt = time
        return after
    }

    /// Returns the state after all markers have been written.
    func completed(_ time: Timestamp) -> TransactionMetadata {
        precondition(state.isCompleting, "the state must be PrepareCommit or PrepareAbort")
        var after = self
        after.state = state == .prepareCommit ? .completeCommit : .completeAbort
        after.partitions = []
        after.updatedAt = time
        if nextProducerID != .none {
            after.previousProducerID = producerID
            after.producerID = nextProducerID
            after.nextProducerID = .none
            after.epoch = 0
        }
        return after
    }
}

extension TransactionMetadata {
    /// Decodes a log value. Returns nil if its state is not one that coordinators store.
    init?(_ value: TransactionLogValue) {
        guard let state = State(rawValue: value.transactionStatus), State.persisted.contains(state)
        else { return nil }
        self.state = state
        producerID = ProducerID(value.producerID)
        previousProducerID = ProducerID(value.previousProducerID)
        nextProducerID = ProducerID(value.nextProducerID)
        epoch = value.producerEpoch
        timeout = .milliseconds(value.transactionTimeoutMs)
        updatedAt = Timestamp(value.transactionLastUpdateTimestampMs)
        startedAt = Timestamp(value.transactionStartTimestampMs)
        clientVersion = value.clientTransactionVersion
        for topic in value.transactionPartitions ?? [] {
            for partition in topic.partitionIDs {
                partitions.insert(TopicPartition(topic.topic, partition))
            }
        }
    }

    /// Encodes the state as a log value. Version 0 omits the tagged fields.
    func logValue(version: Int16) -> TransactionLogValue {
        var value = TransactionLogValue(
            producerID: producerID.rawValue, producerEpoch: epoch,
            transactionTimeoutMs: Int32(clamping: timeout.inMilliseconds),
            transactionStatus: state.rawValue, transactionPartitions: state == .empty ? nil : [],
            transactionLastUpdateTimestampMs: updatedAt.rawValue,
            transactionStartTimestampMs: startedAt.rawValue)
        for (topic, partitions) in partitions.byTopic {
            value.transactionPartitions?.append(.init(topic: topic, partitionIDs: partitions))
        }
        if version >= 1 {
            value.previousProducerID = previousProducerID.rawValue
            value.nextProducerID = nextProducerID.rawValue
            value.clientTransactionVersion = clientVersion
        }
        return value
    }
}

extension Collection<TopicPartition> {
    /// The partition numbers grouped by topic, sorted by topic name and partition.
    public var byTopic: [(topic: Identifier, partitions: [Int32])] {
        var found: [(topic: Identifier, partitions: [Int32])] = []
        for topicPartition in sorted() {
            if found.last?.topic != topicPartition.topic {
                found.append((topicPartition.topic, []))
            }
            found[found.count - 1].partitions.append(topicPartition.partition)
        }
        return found
    }
}
