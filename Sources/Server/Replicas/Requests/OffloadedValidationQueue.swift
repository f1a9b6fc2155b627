internal import Model

/// Per-partition queues for batches that are too large to decompress on the event loop. A 256 KiB batch can expand to
/// hundreds of megabytes and take a second to validate.
///
/// The log directory's background thread validates such batches one at a time, and later batches for the same partition
/// wait. The same queues hold the parts that exceed the `AppendWorkBudget` of a turn.
package struct OffloadedValidationQueue {
    /// The largest decompressed size, in bytes, that is validated on the partition's event loop.
    package static let inlineDecompressedBytesMax = 4 << 20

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
