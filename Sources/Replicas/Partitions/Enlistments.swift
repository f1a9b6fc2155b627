internal import Configuration
internal import LogStorage
package import Model
internal import Ports
internal import ProducerState
internal import ServerCore
internal import Transactions

/// Holds a transaction's first batch until the transaction coordinator confirms that the partition was added (KIP-890),
/// like Kafka's `AddPartitionsToTxnManager`. This prevents hanging transactions, which would block `read_committed`
/// consumers forever. Confined to the partitions' event loop.
///
/// Only the first batch of a transaction triggers a request. Later batches from the same producer queue behind it.
package final class Enlistments {
    private struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    private struct Held {
        let wish: EnlistingWish
        let partition: TopicPartition
        /// The deadline for retrying after retriable coordinator errors.
        let deadline: Instant
        /// The number of retriable errors so far.
        var failures = 0
        /// The queued batches of this producer ID. They may have an older or newer epoch than the one being verified.
        var waiting: [(wish: EnlistingWish, body: (ErrorCode) -> Void)]
        /// True if a marker for this producer was appended after the request was sent, so the response may be stale.
        var isOvertaken = false
    }

    /// The initial retry backoff. It is short because the previous transaction is usually just about to complete.
    private static let firstPause = Duration.milliseconds(2)

    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private var held: [Key: Held] = [:]

    init(_ replicaManager: ReplicaManager) { self.replicaManager = replicaManager }

    /// Returns true if the batch must wait for the coordinator. In that case `body` is called later with the result.
    package func hold(
        _ wish: EnlistingWish, for partition: Partition, _ body: @escaping (ErrorCode) -> Void
    ) -> Bool {
        let key = Key(partition: partition.key, producer: wish.producer.id)
        guard held[key] == nil else {
            held[key]?.waiting.append((wish, body))
            return true
        }
        guard partition.leader != nil,
            partition.log.producers?.hasOpenTransaction(
                wish.producer.id, epoch: wish.producer.epoch) != true,
            wish.isLeaders || context.brokerSettings.flag("transaction.partition.verification.enable")
        else { return false }
        let patience = context.brokerSettings.duration("add.partitions.to.txn.retry.backoff.max.ms")
        held[key] = Held(
            wish: wish, partition: partition.name, deadline: context.loop.now + patience,
            waiting: [(wish, body)])
        ask(key)
        return true
    }

    /// Invalidates a verification in flight because a transaction marker for the producer is about to be appended.
    func ended(_ producer: ProducerID, in partition: PartitionKey) {
        held[Key(partition: partition, producer: producer)]?.isOvertaken = true
    }

    private func ask(_ key: Key) {
        guard let one = held[key] else { return }
        held[key]?.isOvertaken = false
        let request = EnlistRequest(
            one.wish.transactionalID, one.wish.producer, [one.partition], clientVersion: 2)
        guard let verifier = replicaManager.transactionVerifier else {
            return answered(key, .coordinatorNotAvailable)
        }
        verifier.enlist(request, isQuestion: !one.wish.isLeaders) { [weak self] code in
            self?.answered(key, code)
        }
    }

    private func answered(_ key: Key, _ code: ErrorCode) {
        guard let one = held[key] else { return }
        if code == .none, one.isOvertaken {
            ask(key)
            return
        }
        guard Self.isPassing(code) else {
            release(key, code)
            return
        }
        let next =
            context.loop.now
            + Self.firstPause.doubled(
                one.failures,
                upTo: context.brokerSettings.duration("add.partitions.to.txn.retry.backoff.ms"))
        held[key]?.failures += 1
        guard next <= one.deadline else {
            // All producers retry NOT_ENOUGH_REPLICAS without looking for another leader.
            release(key, .notEnoughReplicas)
            return
        }
        context.loop.arm(at: next) { [weak self] in self?.ask(key) }
    }

    private func release(_ key: Key, _ code: ErrorCode) {
        guard let one = held.removeValue(forKey: key) else { return }
        if code != .none { replicaManager.transactionVerifier?.verificationFailed() }
        for (wish, body) in one.waiting {
            guard wish != one.wish else {
                body(code)
                continue
            }
            // The response does not cover this batch, so it needs its own verification.
            guard let partition = replicaManager.partitions[key.partition] else {
                body(.notLeaderOrFollower)
                continue
            }
            if !hold(wish, for: partition, body) { body(.none) }
        }
    }

    /// Returns true for retriable errors: the coordinator is moving or unreachable, or is completing the previous
    /// transaction.
    private static func isPassing(_ code: ErrorCode) -> Bool {
        let passing: Set<ErrorCode> = [
            .concurrentTransactions, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator, .networkException,
        ]
        return passing.contains(code)
    }
}
