/// The fetched records of one input partition (Kafka's `RecordQueue`).
final class RecordQueue {
    let topic: String
    let reader: SourceReader
    /// The timestamp of the queue's first record, which `reader` has deserialized, or nil if the queue is empty.
    private(set) var headTimestamp: Int64?
    var partitionTime: Int64 = -1
    /// The offset after the last fetched record or control batch, or nil if it is unknown.
    var position: Int64?
    /// The number of offsets after `position` that are available on the broker, or nil if the lag is unknown.
    var lag: Int64?
    /// The wall-clock time at which the task stops waiting for this partition.
    var idleDeadline: Int64?
    /// The batch that contains the first record, and the index of that record.
    private(set) var batch = InputBatch([])
    private(set) var index = 0
    /// The batches after `batch`. No batch in the list is empty.
    private var laterBatches: ArraySlice<InputBatch> = []
    private(set) var count = 0

    init(topic: String, reader: SourceReader) {
        self.topic = topic
        self.reader = reader
    }

    var head: InputBatch.Entry { batch.entries[index] }

    /// The offset to commit, which is the offset of the first unprocessed record, or `position` if the queue is empty.
    var nextOffset: Int64? { count > 0 ? head.offset : position }

    func append(_ fetched: InputBatch) {
        guard fetched.count > 0 else { return }
        if count == 0 { batch = fetched } else { laterBatches.append(fetched) }
        count += fetched.count
    }

    func removeHead() {
        headTimestamp = nil
        index += 1
        count -= 1
        guard index == batch.count else { return }
        (batch, index) = (laterBatches.popFirst() ?? InputBatch([]), 0)
        // A slice keeps its removed elements in memory.
        if laterBatches.isEmpty { laterBatches = [] }
    }

    /// Deserializes the first record, and skips invalid records that a handler or policy drops.
    func loadHeadRecord() throws(StreamsError) {
        while headTimestamp == nil, count > 0 {
            headTimestamp = try reader.load(batch, index, partitionTime)
            if headTimestamp == nil { removeHead() }
        }
    }
}

/// The input queues of a task, from which it takes records in timestamp order (Kafka's `PartitionGroup`).
///
/// The non-empty queues form a binary heap with the same sift rules as Java's `PriorityQueue`, so that records with
/// equal timestamps are processed in the same order as in Kafka.
struct PartitionGroup {
    var queues: [RecordQueue] = []
    private var heap: [(timestamp: Int64, queue: Int)] = []

    var hasRecords: Bool { !heap.isEmpty }
    var hasEmptyQueue: Bool { heap.count < queues.count }

    /// Adds the queue with this index to the heap, unless the queue is empty.
    mutating func offer(_ queue: Int) {
        guard let timestamp = queues[queue].headTimestamp else { return }
        var index = heap.count
        heap.append((timestamp, queue))
        while index > 0, timestamp < heap[(index - 1) / 2].timestamp {
            heap.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    /// Removes and returns the heap entry of the queue whose first record has the smallest timestamp.
    mutating func poll() -> (timestamp: Int64, queue: Int)? {
        guard let last = heap.popLast() else { return nil }
        guard let first = heap.first else { return last }
        heap[0] = last
        var index = 0
        while 2 * index + 1 < heap.count {
            var child = 2 * index + 1
            if child + 1 < heap.count, heap[child].timestamp > heap[child + 1].timestamp {
                child += 1
            }
            if last.timestamp <= heap[child].timestamp { break }
            heap.swapAt(index, child)
            index = child
        }
        return first
    }

    /// Returns true if the next record may be processed, by the rules of KIP-695. `maxIdle` is in milliseconds.
    func isReady(now: Int64, maxIdle: Int64?) -> Bool {
        guard hasRecords else { return false }
        guard let maxIdle, hasEmptyQueue else { return true }
        var isReady = true
        for queue in queues where queue.headTimestamp == nil {
            guard queue.lag == 0 else {
                queue.idleDeadline = nil
                isReady = false
                continue
            }
            let deadline = queue.idleDeadline ?? now.saturatingAdd(maxIdle)
            queue.idleDeadline = deadline
            if now < deadline { isReady = false }
        }
        return isReady
    }
}
