internal import LogManager
internal import Model
internal import Ports
internal import Records
internal import ServerCore
internal import Synchronization

extension RecordAppender {
    /// Queues `part` and returns true if it must wait for earlier parts or for a later turn.
    func defers(_ part: ProducePart, of batch: ProduceBatch) -> Bool {
        guard largeBatches.queueCount > 0 || replicaManager.appendAllowance.work >= AppendAllowance.workMax,
            !part.isDequeued
        else { return false }
        if largeBatches.holds(part, of: batch) { return true }
        guard replicaManager.appendAllowance.work >= AppendAllowance.workMax, !replicaManager.appendAllowance.renew(at: context.loop.now)
        else { return false }
        // An ordinary small produce does not wait for the expensive requests of other clients.
        guard batch.parts.count > 1 || part.weight > AppendAllowance.workEach * 16 else {
            return false
        }
        context.metrics.network.limitReached(.appendWork)
        largeBatches.open(part.key)
        _ = largeBatches.holds(part, of: batch)
        scheduleQueue(of: part.key)
        return true
    }

    private func scheduleQueue(of key: PartitionKey) {
        context.turns.enqueue(isExpensive: true) { [unowned self] in appendQueued(key) }
    }

    /// Appends the queued parts of a partition until one is large or a quarter of an allowance is used.
    private func appendQueued(_ key: PartitionKey) {
        guard !context.isClosed else { return }
        // The scheduler limits this work, so it does not count against the requests that arrive in this turn.
        let workBefore = replicaManager.appendAllowance.work
        defer { replicaManager.appendAllowance.work = workBefore }
        while !largeBatches.isValidating(key) {
            guard replicaManager.appendAllowance.work - workBefore < AppendAllowance.workMax / 4 else {
                return scheduleQueue(of: key)
            }
            guard var entry = largeBatches.next(key) else { return }
            entry.part.isDequeued = true
            produce(entry.batch.with([entry.part]))
        }
    }

    /// Validates a large batch on the directory's background thread, then appends it on the event loop.
    func checkElsewhere(_ part: ProducePart, of batch: ProduceBatch, for partition: Partition) {
        largeBatches.open(part.key)
        largeBatches.setValidating(true, part.key)
        let rules = partition.settings.validation(produceVersion: batch.version)
        let (now, me, node) = (context.loop.wallTime, LoopBound(self, on: context.loop), context.node)
        partition.directory.background.perform {
            var checked = part
            checked.isDequeued = true
            checked.checked = node.largeDecompression.withLock { _ in
                Result { () throws(BatchRejection) in
                    try BatchValidator.validate(part.records, rules: rules, now: now)
                }
            }
            let done = checked
            me.post { $0.largeBatchChecked(done, of: batch) }
        }
    }

    private func largeBatchChecked(_ part: ProducePart, of batch: ProduceBatch) {
        guard !context.isClosed else { return }
        largeBatches.setValidating(false, part.key)
        produce(batch.with([part]))
        appendQueued(part.key)
    }
}
