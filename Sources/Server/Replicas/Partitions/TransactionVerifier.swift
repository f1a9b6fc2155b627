internal import Configuration
internal import LogStorage
package import Model
internal import Ports
internal import ProducerState
internal import ServerCore
internal import Transactions

/// Delays a transaction's first batch until the transaction coordinator confirms that the partition was added
/// (KIP-890), like Kafka's `AddPartitionsToTxnManager`. This prevents hanging transactions, which would block
/// `read_committed` consumers forever. Confined to the partitions' event loop.
///
/// Only the first batch of a transaction triggers a request. Later batches from the same producer queue behind it.
package final class TransactionVerifier {
    private struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    private struct PendingVerification {
        let verification: TransactionVerificationRequest
        let partition: TopicPartition
        /// The deadline for retrying after retriable coordinator errors.
        let deadline: Instant
        /// The number of retriable errors that the transaction coordinator has returned for this verification.
        var failures = 0
        /// The queued batches of this producer ID. They may have an older or newer epoch than the one being verified.
        var waiting: [(verification: TransactionVerificationRequest, body: (ErrorCode) -> Void)]
        /// True if a marker for this producer was appended after the request was sent, so the response may be stale.
        var isStale = false
    }

    /// The initial retry backoff. It is short because the previous transaction is usually just about to complete.
    private static let initialBackoff = Duration.milliseconds(2)

    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private var held: [Key: PendingVerification] = [:]

    init(_ replicaManager: ReplicaManager) { self.replicaManager = replicaManager }

    /// Returns false if the batch needs no verification. Otherwise, `body` receives the result, possibly at once.
    package func hold(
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
                || context.brokerSettings.flag("transaction.partition.verification.enable")
        else { return false }
        // As in Kafka, an epoch that the partition knows to be stale is rejected without a request to the coordinator.
        if let entry = partition.log.producers?.entry(verification.producer.id),
            verification.producer.epoch < entry.epoch
        {
            body(.invalidProducerEpoch)
            return true
        }
        let timeout = context.brokerSettings.duration("add.partitions.to.txn.retry.backoff.max.ms")
        held[key] = PendingVerification(
            verification: verification, partition: partition.name,
            deadline: context.loop.now + timeout,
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
        guard let coordinator = replicaManager.transactionCoordinator else {
            return handleResponse(key, .coordinatorNotAvailable)
        }
        coordinator.addOrVerifyPartition(request, verifyOnly: !pending.verification.addsPartition) {
            [weak self] code in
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
            context.loop.now
            + Self.initialBackoff.doubled(
                pending.failures,
                upTo: context.brokerSettings.duration("add.partitions.to.txn.retry.backoff.ms"))
        held[key]?.failures += 1
        guard next <= pending.deadline else {
            // As in Kafka, only a KIP-890 producer receives CONCURRENT_TRANSACTIONS. The other errors become
            // NOT_ENOUGH_REPLICAS, which all producers retry without looking for another leader.
            let keepsError = code == .concurrentTransactions && pending.verification.addsPartition
            release(key, keepsError ? code : .notEnoughReplicas)
            return
        }
        context.loop.scheduleTimer(at: next) { [weak self] in self?.sendRequest(key) }
    }

    private func release(_ key: Key, _ code: ErrorCode) {
        guard let pending = held.removeValue(forKey: key) else { return }
        if code != .none { replicaManager.transactionCoordinator?.verificationFailed() }
        for (verification, body) in pending.waiting {
            guard verification != pending.verification else {
                body(code)
                continue
            }
            // The response does not cover this batch, so it needs its own verification.
            guard let partition = replicaManager.partitions[key.partition] else {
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
