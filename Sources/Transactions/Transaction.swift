internal import InternalRecords
public import Model

/// What is known of a transactional id: its producer, and the transaction that this has under way or ended last.
///
///     empty ──► ongoing ──► prepareCommit ──► completeCommit ──► ongoing …
///                      └──► prepareAbort ───► completeAbort ───► ongoing …
///
/// From `prepare…` on the end is decided: the markers that say so go to every partition, through any change of
/// coordinators, and when all are written the transaction is complete.
public struct Transaction: Equatable, Sendable {
    /// As numbered in the log.
    public enum State: Int8, Sendable, CaseIterable {
        case empty = 0
        case ongoing = 1
        case prepareCommit = 2
        case prepareAbort = 3
        case completeCommit = 4
        case completeAbort = 5
        /// Stored by nobody; a state filter may name it.
        case dead = 6
        /// A predecessor is being fenced: never stored, as here that is one step with the abort.
        case prepareEpochFence = 7

        /// Those that a coordinator stores.
        public static let stored: [State] = [
            .empty, .ongoing, .prepareCommit, .prepareAbort, .completeCommit, .completeAbort,
        ]

        /// As tools show it.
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

        /// The end is decided, but not written everywhere.
        var isEnding: Bool { self == .prepareCommit || self == .prepareAbort }
    }

    /// The highest epoch is left for a last fencing; a producer that would get it begins with a new id.
    static let epochMax = Int16.max - 1

    public var producerID: ProducerID
    public var epoch: Int16 = 0
    /// The epoch before, if the producer itself asked for this one and may ask again (KIP-360). Not stored.
    var lastEpoch: Int16 = -1
    /// The producer id before this one.
    var previousProducerID = ProducerID.none
    /// The producer id that follows when this transaction is complete.
    var nextProducerID = ProducerID.none
    public var timeout: Duration
    public var state = State.empty
    public var partitions: Set<TopicPartition> = []
    var updatedAt: Timestamp
    /// When the transaction began; none before the first.
    public var startedAt = Timestamp.none
    /// Which protocol the producer speaks: 2 raises the epoch at each end (KIP-890).
    var clientVersion: Int16 = 0

    var isEpochExhausted: Bool { epoch >= Self.epochMax }

    /// Whether that is the producer id that follows this transaction: its producer knows it already, and has to wait.
    func isNext(_ id: ProducerID) -> Bool { nextProducerID != .none && id == nextProducerID }

    /// Nothing is under way.
    var isSettled: Bool {
        switch state {
        case .empty, .completeCommit, .completeAbort: true
        case .ongoing, .prepareCommit, .prepareAbort, .dead, .prepareEpochFence: false
        }
    }

    /// Whom the producer is to be from now on.
    var identity: TransactionReply {
        nextProducerID == .none
            ? .producer(producerID, epoch: epoch) : .producer(nextProducerID, epoch: 0)
    }

    /// Aborted by its coordinator. The epoch rises with the markers: what its producer still sends is refused.
    func fenced(_ time: Timestamp) -> Transaction {
        precondition(state == .ongoing, "what has ended is not aborted")
        var after = self
        after.state = .prepareAbort
        // Where each end raises the epoch by one, the producer would be taken for one that asks again.
        let step: Int16 = clientVersion >= 2 ? 2 : 1
        after.epoch = epoch > .max - step ? .max : epoch + step
        after.lastEpoch = -1
        after.updatedAt = time
        return after
    }

    /// As it is when all markers are written.
    func completed(_ time: Timestamp) -> Transaction {
        precondition(state.isEnding, "only an end that is decided can be complete")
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

extension Transaction {
    /// Nil for a state that no coordinator stores.
    init?(_ value: TransactionLogValue) {
        guard let state = State(rawValue: value.transactionStatus), State.stored.contains(state)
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

    /// As it is stored. A value of version 0 has no room for what is tagged.
    func stored(version: Int16) -> TransactionLogValue {
        var value = TransactionLogValue()
        value.producerID = producerID.rawValue
        value.producerEpoch = epoch
        value.transactionTimeoutMs = Int32(clamping: timeout.inMilliseconds)
        value.transactionStatus = state.rawValue
        value.transactionLastUpdateTimestampMs = updatedAt.rawValue
        value.transactionStartTimestampMs = startedAt.rawValue
        value.transactionPartitions = state == .empty ? nil : []
        for (topic, partitions) in partitions.byTopic {
            var stored = TransactionLogValue.PartitionsSchema()
            stored.topic = topic
            stored.partitionIDs = partitions
            value.transactionPartitions?.append(stored)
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
    /// Topics in the order of their names, each with its partitions in order.
    public var byTopic: [(topic: Identifier, partitions: [Int32])] {
        var found: [(topic: Identifier, partitions: [Int32])] = []
        for place in sorted() {
            if found.last?.topic != place.topic { found.append((place.topic, [])) }
            found[found.count - 1].partitions.append(place.partition)
        }
        return found
    }
}
