internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import ProducerState
internal import Transactions

/// A producer's part of a transaction on its way into a partition.
struct EnlistingWish: Equatable, Sendable {
    let transactionalID: Identifier
    let producer: ProducerClaim
    /// The producer leaves it to the leader to enlist the partition; others have done so, and the leader makes sure.
    let isLeaders: Bool
}

/// What waits until the coordinator of its transaction says that the partition takes part (KIP-890): otherwise nobody
/// would end the transaction there, and read_committed consumers would wait for ever. Lives on the partitions' loop.
///
/// Only the first batch of a transaction asks; what its producer sends meanwhile waits behind it.
final class Enlistments {
    private struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    private struct Held {
        let wish: EnlistingWish
        let partition: TopicPartition
        /// Until when the coordinator is asked again, if it cannot tell yet.
        let deadline: Instant
        /// How often it could not tell.
        var failures = 0
        /// What came of the producer since: also of a predecessor or successor of the one that the question is about.
        var waiting: [(wish: EnlistingWish, body: (ErrorCode) -> Void)]
        /// A transaction of the producer has ended here since the question: the answer may be of before.
        var isOvertaken = false
    }

    /// Mostly the end of the transaction before is only on its way.
    private static let firstPause = Duration.milliseconds(2)

    private unowned let shard: Shard
    private var held: [Key: Held] = [:]

    init(_ shard: Shard) { self.shard = shard }

    /// Whether `body` must wait; it is run with what the coordinator says, if so.
    func hold(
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
            wish.isLeaders || shard.brokerSettings.flag("transaction.partition.verification.enable")
        else { return false }
        let patience = shard.brokerSettings.duration("add.partitions.to.txn.retry.backoff.max.ms")
        held[key] = Held(
            wish: wish, partition: partition.name, deadline: shard.loop.now + patience,
            waiting: [(wish, body)])
        ask(key)
        return true
    }

    /// The end of a producer's transaction is about to be appended.
    func ended(_ producer: ProducerID, in partition: PartitionKey) {
        held[Key(partition: partition, producer: producer)]?.isOvertaken = true
    }

    private func ask(_ key: Key) {
        guard let one = held[key] else { return }
        held[key]?.isOvertaken = false
        let request = EnlistRequest(
            one.wish.transactionalID, one.wish.producer, [one.partition], clientVersion: 2)
        shard.transactions.enlist(request, isQuestion: !one.wish.isLeaders) { [weak self] code in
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
            shard.loop.now
            + Self.firstPause.doubled(
                one.failures,
                upTo: shard.brokerSettings.duration("add.partitions.to.txn.retry.backoff.ms"))
        held[key]?.failures += 1
        guard next <= one.deadline else {
            // Every producer sends again what it is told this about, and looks for no other leader.
            release(key, .notEnoughReplicas)
            return
        }
        shard.loop.arm(at: next) { [weak self] in self?.ask(key) }
    }

    private func release(_ key: Key, _ code: ErrorCode) {
        guard let one = held.removeValue(forKey: key) else { return }
        if code != .none { shard.transactions.metrics.notVerified() }
        for (wish, body) in one.waiting {
            guard wish != one.wish else {
                body(code)
                continue
            }
            // The answer is not about them.
            guard let partition = shard.partitions[key.partition] else {
                body(.notLeaderOrFollower)
                continue
            }
            if !hold(wish, for: partition, body) { body(.none) }
        }
    }

    /// The coordinator moves, or ends the transaction before.
    private static func isPassing(_ code: ErrorCode) -> Bool {
        let passing: Set<ErrorCode> = [
            .concurrentTransactions, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator, .networkException,
        ]
        return passing.contains(code)
    }
}

extension Shard {
    /// First version whose producers leave it to the leader to enlist partitions (KIP-890).
    static let enlistingProduce: Int16 = 12
    /// First version whose producers know TRANSACTION_ABORTABLE.
    private static let abortableProduce: Int16 = 11

    /// Whether a part of a transaction must wait for its coordinator; it is appended afterwards, if so.
    func holds(_ part: ProducePart, of batch: ProduceBatch, for partition: Partition) -> Bool {
        guard let wish = part.wish else { return false }
        return transactions.enlistments.hold(wish, for: partition) { [unowned self] code in
            guard code == .none else {
                let refusal = ProduceOutcome.failure(Self.told(code, to: batch.version))
                let outcome = answer(refusal, to: part)
                batch.operation.runGathered { $0.finished(part.index, outcome) }
                return
            }
            var part = part
            part.isEnlisted = true
            part.isDequeued = false
            produce(batch.with([part]))
        }
    }

    private static func told(_ code: ErrorCode, to version: Int16) -> ErrorCode {
        switch code {
        case .producerFenced: .invalidProducerEpoch
        case .transactionAbortable where version < abortableProduce: .invalidTxnState
        default: code
        }
    }
}

extension ProduceBatch {
    func with(_ parts: [ProducePart]) -> ProduceBatch {
        ProduceBatch(
            parts: parts, acknowledgement: acknowledgement, version: version, deadline: deadline,
            operation: operation)
    }
}
