internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import ProducerState
internal import Transactions

/// A request to verify that a partition is part of a producer's transaction, or to add it to the transaction.
struct TransactionVerificationRequest: Equatable, Sendable {
    let transactionalID: Identifier
    let producer: TransactionalProducerIdentity
    /// True if the leader must add the partition to the transaction. False if the producer has added it and the leader
    /// only verifies that.
    let addsPartition: Bool
}

/// Holds a transaction's first batch until the transaction coordinator confirms that the partition was added (KIP-890),
/// like Kafka's `AddPartitionsToTxnManager`. This prevents hanging transactions, which would block `read_committed`
/// consumers forever. Confined to the partitions' event loop.
///
/// Only the first batch of a transaction triggers a request. Later batches from the same producer queue behind it.
final class TransactionVerifier {
    private struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    private struct PendingVerification {
        let verification: TransactionVerificationRequest
        let partition: TopicPartition
        /// The deadline for retrying after retriable coordinator errors.
        let deadline: Instant
        /// The number of retriable errors so far.
        var failures = 0
        /// The queued batches of this producer ID. They may have an older or newer epoch than the one being verified.
        var waiting: [(verification: TransactionVerificationRequest, body: (ErrorCode) -> Void)]
        /// True if a marker for this producer was appended after the request was sent, so the response may be stale.
        var isStale = false
    }

    /// The initial retry backoff. It is short because the previous transaction is usually just about to complete.
    private static let initialBackoff = Duration.milliseconds(2)

    private unowned let shard: Shard
    private var held: [Key: PendingVerification] = [:]

    init(_ shard: Shard) { self.shard = shard }

    /// Returns true if the batch must wait for the coordinator. In that case `body` is called later with the result.
    func hold(
        _ verification: TransactionVerificationRequest, for partition: Partition,
        _ body: @escaping (ErrorCode) -> Void
    ) -> Bool {
        let key = Key(partition: partition.key, producer: verification.producer.id)
        guard held[key] == nil else {
            held[key]?.waiting.append((verification, body))
            return true
        }
        guard partition.leader != nil,
            partition.log.producers?.hasOpenTransaction(
                verification.producer.id, epoch: verification.producer.epoch) != true,
            verification.addsPartition
                || shard.brokerSettings.flag("transaction.partition.verification.enable")
        else { return false }
        let timeout = shard.brokerSettings.duration("add.partitions.to.txn.retry.backoff.max.ms")
        held[key] = PendingVerification(
            verification: verification, partition: partition.name,
            deadline: shard.loop.now + timeout,
            waiting: [(verification, body)])
        sendRequest(key)
        return true
    }

    /// Invalidates a verification in flight because a transaction marker for the producer is about to be appended.
    func invalidate(_ producer: ProducerID, in partition: PartitionKey) {
        held[Key(partition: partition, producer: producer)]?.isStale = true
    }

    private func sendRequest(_ key: Key) {
        guard let pending = held[key] else { return }
        held[key]?.isStale = false
        let request = AddPartitionsParams(
            pending.verification.transactionalID, pending.verification.producer,
            [pending.partition], clientVersion: 2)
        shard.transactions.addPartitionsToTransaction(
            request, verifyOnly: !pending.verification.addsPartition
        ) { [weak self] code in
            self?.handleResponse(key, code)
        }
    }

    private func handleResponse(_ key: Key, _ code: ErrorCode) {
        guard let pending = held[key] else { return }
        if code == .none, pending.isStale {
            sendRequest(key)
            return
        }
        guard Self.isRetriable(code) else {
            release(key, code)
            return
        }
        let next =
            shard.loop.now
            + Self.initialBackoff.doubled(
                pending.failures,
                upTo: shard.brokerSettings.duration("add.partitions.to.txn.retry.backoff.ms"))
        held[key]?.failures += 1
        guard next <= pending.deadline else {
            // All producers retry NOT_ENOUGH_REPLICAS without looking for another leader.
            release(key, .notEnoughReplicas)
            return
        }
        shard.loop.scheduleTimer(at: next) { [weak self] in self?.sendRequest(key) }
    }

    private func release(_ key: Key, _ code: ErrorCode) {
        guard let pending = held.removeValue(forKey: key) else { return }
        if code != .none { shard.transactions.metrics.recordVerificationFailure() }
        for (verification, body) in pending.waiting {
            guard verification != pending.verification else {
                body(code)
                continue
            }
            // The response does not cover this batch, so it needs its own verification.
            guard let partition = shard.partitions[key.partition] else {
                body(.notLeaderOrFollower)
                continue
            }
            if !hold(verification, for: partition, body) { body(.none) }
        }
    }

    /// Returns true for retriable errors: the coordinator is moving or unreachable, or is completing the previous
    /// transaction.
    private static func isRetriable(_ code: ErrorCode) -> Bool {
        let retriable: Set<ErrorCode> = [
            .concurrentTransactions, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator, .networkException,
        ]
        return retriable.contains(code)
    }
}

extension Shard {
    /// The first Produce version in which the leader adds the partition to the transaction implicitly (KIP-890).
    static let implicitAddProduceVersion: Int16 = 12
    /// The first Produce version whose clients understand TRANSACTION_ABORTABLE.
    private static let abortableProduceVersion: Int16 = 11

    /// Returns true if a transactional batch must wait for its coordinator. It is appended once the coordinator
    /// confirms.
    func holdsForVerification(
        _ part: PartitionProduceRequest, of batch: ShardProduceRequest, for partition: Partition
    ) -> Bool {
        guard let verification = part.verification else { return false }
        return transactions.verifier.hold(verification, for: partition) { [unowned self] code in
            guard code == .none else {
                let rejection = ProducePartitionResult.failure(
                    Self.clientError(code, to: batch.version))
                let outcome = rejectionOutcome(rejection, to: part)
                batch.operation.runCoalesced { $0.finished(part.index, outcome) }
                return
            }
            var part = part
            part.isVerified = true
            part.isDequeued = false
            produce(batch.with([part]))
        }
    }

    private static func clientError(_ code: ErrorCode, to version: Int16) -> ErrorCode {
        switch code {
        case .producerFenced: .invalidProducerEpoch
        case .transactionAbortable where version < abortableProduceVersion: .invalidTxnState
        default: code
        }
    }
}

extension ShardProduceRequest {
    func with(_ parts: [PartitionProduceRequest]) -> ShardProduceRequest {
        ShardProduceRequest(
            parts: parts, acknowledgement: acknowledgement, version: version, deadline: deadline,
            operation: operation)
    }
}
