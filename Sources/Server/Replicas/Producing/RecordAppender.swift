internal import Metadata
package import Model
package import Ports
package import ServerCore

/// Appends the records of Produce requests and transaction markers to the partitions of one shard.
package final class RecordAppender {
    let replicaManager: ReplicaManager
    package let context: ShardContext
    var validationQueue = OffloadedValidationQueue()
    /// True once a controlled shutdown has begun. `acks=1` responses then wait until their records are committed.
    var isHandingOver = false
    /// The record appenders of all shards, including this one, by shard index. Set before the loops serve requests.
    package var peers: [LoopBound<RecordAppender>] = []

    package init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
    }

    /// Appends the records of a Produce request to the partitions that this shard owns.
    func produce(_ batch: ShardProduceRequest) {
        var outcomes: [(Int, ProducePartitionResult)] = []
        var waiters: [DelayedProduce] = []
        var waiting: [Partition] = []
        for part in batch.parts {
            guard let partition = replicaManager.partitions[part.key] else {
                outcomes.append(
                    (part.index, rejectionOutcome(missingPartitionOutcome(part), to: part)))
                continue
            }
            if enqueueIfMustWait(part, of: batch) { continue }
            if let error = replicaManager.isolationError(for: part.key, acks: batch.acknowledgement)
            {
                context.metrics.produceFailed(topic: partition.name.topic)
                outcomes.append((part.index, rejectionOutcome(error, to: part)))
                continue
            }
            if holdsWhileLogIsBlocked(part, of: batch, for: partition) { continue }
            if part.verification != nil, !part.isVerified,
                holdsForVerification(part, of: batch, for: partition)
            {
                continue
            }
            switch partition.append(
                part, acknowledgement: batch.acknowledgement, version: batch.version)
            {
            case .rejected(let outcome):
                partition.writeFailed(outcome)
                context.metrics.produceFailed(topic: partition.name.topic)
                let error = replicaManager.maskingSequenceError(outcome, of: partition)
                outcomes.append((part.index, rejectionOutcome(error, to: part)))
            case .needsBackgroundValidation: validateOffLoop(part, of: batch, for: partition)
            case .needsSchemaRefresh: refreshSchemas(before: part, of: batch)
            case .appended(let outcome, let required):
                recordAppended(part)
                if batch.acknowledgement != .all {
                    partition.uncommittedAckEnd = max(partition.uncommittedAckEnd, required)
                }
                let awaitsFlush = batch.acknowledgement == .leader && partition.awaitsFlush
                guard partition.highWatermark < required,
                    awaitsFlush || !isLocalAppendSufficient(batch.acknowledgement)
                else {
                    outcomes.append((part.index, outcome))
                    continue
                }
                let waiter = DelayedProduce(
                    requiredOffset: required, index: part.index, operation: batch.operation,
                    outcome: outcome)
                partition.wait(waiter)
                if awaitsFlush {
                    waitForFlush(waiter, of: partition, until: batch.deadline)
                } else {
                    waiters.append(waiter)
                    waiting.append(partition)
                }
            }
        }
        if !waiters.isEmpty {
            limitWait(of: waiters, on: waiting, for: batch)
        }
        if !outcomes.isEmpty {
            let done = outcomes
            batch.operation.runCoalesced { $0.finished(done) }
        }
    }

    /// Makes sure that the delayed Produce responses in `waiters` do not wait forever for the produced records to be
    /// committed.
    private func limitWait(
        of waiters: [DelayedProduce], on partitions: [Partition], for batch: ShardProduceRequest
    ) {
        guard batch.acknowledgement == .leader else {
            return expire(waiters, of: partitions, at: batch.deadline)
        }
        acknowledgeAsLeader(waiters, of: partitions)
    }

    /// The minimum time for which an `acks=1` response waits for a flush. Kafka ignores the request's timeout for
    /// `acks=1`, so a producer may send any value.
    private static let flushTimeoutMin = Duration.seconds(30)

    /// Delays an `acks=1` response until the leader's log is durable up to its latest flush point.
    private func waitForFlush(
        _ waiter: DelayedProduce, of partition: Partition, until deadline: Instant
    ) {
        expire(
            [waiter], of: [partition], at: max(deadline, context.loop.now + Self.flushTimeoutMin))
        partition.afterFlush(resuming: waiter) { [unowned self, unowned partition] in
            acknowledgeAsLeader([waiter], of: [partition])
        }
    }

    /// Completes `acks=1` responses once the leader holds the lease. During a controlled shutdown, the responses first
    /// wait for the followers.
    private func acknowledgeAsLeader(_ waiters: [DelayedProduce], of partitions: [Partition]) {
        guard isHandingOver else { return waitForLease(waiters, of: partitions) }
        context.loop.scheduleTimer(at: context.loop.now + Self.handoverWaitMax) { [self] in
            waitForLease(waiters.filter { !$0.isDone }, of: partitions)
        }
    }

    /// Returns true if the leader's local append is enough to acknowledge the records. `acks=1` also requires the
    /// lease. A leader without one may have been replaced, and only committed records are sure to survive that.
    private func isLocalAppendSufficient(_ acknowledgement: RequiredAcks) -> Bool {
        switch acknowledgement {
        case .none: true
        // Read the clock again, because the write may have taken a long time.
        case .leader: !isHandingOver && context.node.lease.isHeld(at: context.loop.clock)
        case .all: false
        }
    }

    /// Delays `acks=1` responses until the lease is renewed or the records are committed.
    private func waitForLease(_ waiters: [DelayedProduce], of partitions: [Partition]) {
        context.whenLeased(unless: { waiters.allSatisfy(\.isDone) }) { isLeased in
            for waiter in waiters { waiter.finish(failure: isLeased ? nil : .notLeaderOrFollower) }
            for partition in partitions { partition.dropExpiredWaiters() }
        }
    }

    private func expire(
        _ waiters: [DelayedProduce], of partitions: [Partition], at deadline: Instant
    ) {
        let timer = context.loop.scheduleTimer(at: deadline) { [metrics = context.metrics] in
            for waiter in waiters where !waiter.isDone {
                metrics.produceExpired()
                waiter.finish(failure: .requestTimedOut)
            }
            for partition in partitions { partition.dropExpiredWaiters() }
        }
        // The last waiter to finish cancels the timer.
        var open = waiters.count
        for waiter in waiters {
            waiter.finished = { [loop = context.loop] in
                open -= 1
                if open == 0 { loop.cancelTimer(timer) }
            }
        }
    }

    private func missingPartitionOutcome(_ part: PartitionProduceRequest) -> ProducePartitionResult
    {
        // For a transaction marker, Kafka does not distinguish why the broker has no online replica.
        guard part.end == nil else { return .failure(.unknownTopicOrPartition) }
        let key = part.key
        let result = replicaManager.missingPartitionResult(of: key)
        if let topic = context.image.topic(key.topicID) {
            context.metrics.produceFailed(topic: topic.name)
        }
        var outcome = ProducePartitionResult.failure(result.error)
        outcome.currentLeader = result.currentLeader
        return outcome
    }
}

extension RecordAppender {
    /// The largest Produce request `weight` that counts as small: about half a millisecond of validation and writing.
    /// An otherwise idle event loop does not wake other threads for a small request, because that would cost up to 10%
    /// more.
    private static let smallRequestWeightMax = 1 << 20

    /// Dispatches the per-partition data of a Produce request to the event loops that own the partitions.
    package func produce(
        _ parts: [PartitionProduceRequest], _ acknowledgement: RequiredAcks, version: Int16,
        deadline: Instant, for operation: ProduceOperation, quota: RequestQuota? = nil
    ) {
        let bound = LoopBound(operation, on: context.loop)
        let isSmallRequest = parts.reduce(0) { $0 + $1.weight } <= Self.smallRequestWeightMax
        for (owner, parts) in context.node.byShard(parts, \.key) {
            let batch = ShardProduceRequest(
                parts: parts, acknowledgement: acknowledgement, version: version,
                deadline: deadline, operation: bound)
            if isSmallRequest {
                peers[owner].runCoalesced { $0.produce(batch, chargedTo: quota) }
            } else {
                peers[owner].run { $0.produce(batch, chargedTo: quota) }
            }
        }
    }

    private func produce(_ batch: ShardProduceRequest, chargedTo quota: RequestQuota?) {
        let timer = quota?.startTimer()
        produce(batch)
        timer?.stop()
    }
}
