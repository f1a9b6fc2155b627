internal import Model
internal import Ports
internal import Records
internal import Synchronization

/// Per-partition queues for batches that are too large to decompress on the event loop. A 256 KiB batch can expand to
/// hundreds of megabytes and take a second to validate.
///
/// The log directory's background thread validates such batches one at a time, and later batches for the same partition
/// wait. The same queues hold the parts that exceed the `AppendWorkBudget` of a turn.
struct OffloadedValidationQueue {
    /// The largest decompressed size, in bytes, that is validated on the partition's event loop.
    static let inlineDecompressedBytesMax = 4 << 20

    typealias Entry = (part: PartitionProduceRequest, batch: ShardProduceRequest)

    private struct Queue {
        /// The parts in order. Those before `head` have been removed.
        var entries: [Entry?] = []
        var head = 0
        /// True while a background thread validates the batch that precedes the entries.
        var isValidating = false
    }

    private var queues: [PartitionKey: Queue] = [:]
    /// The number of queues. The produce path reads it to skip the lookup.
    private(set) var queueCount = 0

    /// Queues `part` if earlier parts of its partition are waiting.
    mutating func enqueueIfBlocked(_ part: PartitionProduceRequest, of batch: ShardProduceRequest)
        -> Bool
    {
        guard let count = queues[part.key]?.entries.count, let head = queues[part.key]?.head else {
            return false
        }
        // A part that has waited for its transaction coordinator is older than the parts that have not.
        var position = count
        while part.isVerified, position > head,
            queues[part.key]?.entries[position - 1]?.part.isVerified == false
        {
            position -= 1
        }
        queues[part.key]?.entries.insert((part, batch), at: position)
        return true
    }

    /// Creates the queue of a partition. Does nothing if it already exists.
    mutating func open(_ key: PartitionKey) {
        guard queues[key] == nil else { return }
        queues[key] = Queue()
        queueCount += 1
    }

    func isValidating(_ key: PartitionKey) -> Bool { queues[key]?.isValidating == true }

    mutating func setValidating(_ isValidating: Bool, _ key: PartitionKey) {
        queues[key]?.isValidating = isValidating
    }

    /// Removes and returns the next part. Removes the queue and returns nil if it is empty.
    mutating func next(_ key: PartitionKey) -> Entry? {
        guard var queue = queues.removeValue(forKey: key) else { return nil }
        guard queue.head < queue.entries.count else {
            queueCount -= 1
            return nil
        }
        let entry = queue.entries[queue.head].take()
        queue.head += 1
        if queue.head > queue.entries.count / 2 {
            queue.entries.removeFirst(queue.head)
            queue.head = 0
        }
        queues[key] = queue
        return entry
    }
}

/// Limits the validating and appending that one loop does in one turn.
///
/// A few kilobytes of compressed records can take milliseconds, and a request can hold thousands of batches. Work is
/// counted in bytes rather than time, which costs no clock reads and is deterministic in the simulator.
struct AppendWorkBudget {
    /// The work of one turn, in uncompressed bytes.
    static let workMax = 16 << 20
    /// The work of a batch in addition to its bytes.
    static let workPerBatch = 4 << 10
    /// How many times a byte counts if the topic's `compression.type` makes the broker compress it.
    static let recompressionFactor = 8

    /// The work since the allowance was last renewed.
    var work = 0
    private var turn = Instant.distantFuture

    /// Renews a spent allowance unless that has already happened in the turn that began at `now`.
    mutating func renew(at now: Instant) -> Bool {
        guard now != turn else { return false }
        turn = now
        work = 0
        return true
    }
}

extension Shard {
    /// Queues `part` and returns true if it must wait for earlier parts or for a later turn.
    func defers(_ part: PartitionProduceRequest, of batch: ShardProduceRequest) -> Bool {
        guard validationQueue.queueCount > 0 || appendAllowance.work >= AppendWorkBudget.workMax,
            !part.isDequeued
        else { return false }
        if validationQueue.enqueueIfBlocked(part, of: batch) { return true }
        guard appendAllowance.work >= AppendWorkBudget.workMax, !appendAllowance.renew(at: loop.now)
        else { return false }
        // An ordinary small produce does not wait for the expensive requests of other clients.
        guard batch.parts.count > 1 || part.weight > AppendWorkBudget.workPerBatch * 16 else {
            return false
        }
        metrics.network.limitReached(.appendWork)
        validationQueue.open(part.key)
        _ = validationQueue.enqueueIfBlocked(part, of: batch)
        scheduleQueue(of: part.key)
        return true
    }

    private func scheduleQueue(of key: PartitionKey) {
        turns.enqueue(isExpensive: true) { [unowned self] in appendQueued(key) }
    }

    /// Appends the queued parts of a partition until one is large or a quarter of an allowance is used.
    private func appendQueued(_ key: PartitionKey) {
        guard !isClosed else { return }
        // The scheduler limits this work, so it does not count against the requests that arrive in this turn.
        let workBefore = appendAllowance.work
        defer { appendAllowance.work = workBefore }
        while !validationQueue.isValidating(key) {
            guard appendAllowance.work - workBefore < AppendWorkBudget.workMax / 4 else {
                return scheduleQueue(of: key)
            }
            guard var entry = validationQueue.next(key) else { return }
            entry.part.isDequeued = true
            produce(entry.batch.with([entry.part]))
        }
    }

    /// Validates a large batch on the directory's background thread, then appends it on the event loop.
    func validateOffLoop(
        _ part: PartitionProduceRequest, of batch: ShardProduceRequest, for partition: Partition
    ) {
        validationQueue.open(part.key)
        validationQueue.setValidating(true, part.key)
        let rules = partition.settings.validation(produceVersion: batch.version)
        let (now, me, node) = (loop.wallTime, LoopBound(self, on: loop), node)
        partition.directory.background.perform {
            var checked = part
            checked.isDequeued = true
            checked.validationResult = node.largeDecompression.withLock { _ in
                Result { () throws(BatchRejection) in
                    try BatchValidator.validate(part.records, rules: rules, now: now)
                }
            }
            let done = checked
            me.post { $0.appendValidated(done, of: batch) }
        }
    }

    private func appendValidated(_ part: PartitionProduceRequest, of batch: ShardProduceRequest) {
        guard !isClosed else { return }
        validationQueue.setValidating(false, part.key)
        produce(batch.with([part]))
        appendQueued(part.key)
    }
}
