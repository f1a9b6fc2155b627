/// The task that applies all partitions of the global topics to the global stores.
///
/// The global task must run on the same thread as the tasks that read its stores. The global task's offsets are
/// committed with the stores, not to the group.
package final class GlobalTask {
    package let subtopology: Subtopology
    package let state: TaskState
    private let context: TaskContext
    private var graph = NodeGraph()
    private var inputs: [String: (reader: SourceReader, store: ByteStore)] = [:]

    /// Creates the task and its processors. `subtopology` is `TopologyPlan.global`, and `state` must hold its stores.
    package init(subtopology: Subtopology, state: TaskState, options: ProcessingOptions, now: Int64)
        throws(StreamsError)
    {
        self.subtopology = subtopology
        self.state = state
        context = TaskContext(
            id: StreamTaskID(subtopology: -1, partition: -1), options: options, state: state,
            collector: nil)
        context.wallClockTime = now
        try graph.build(subtopology, task: context, global: nil)
        for store in state.stores {
            guard let topic = store.descriptor.changelogTopic else { continue }
            inputs[topic] = (
                try graph.makeReader(for: topic, in: subtopology, task: context), store
            )
        }
    }

    /// The global stores, which the thread passes to `StreamTask.start`.
    package var stores: GlobalStores { GlobalStores(state: state) }
    package var topics: [String] { subtopology.sourceTopics }
    package var totals: ProcessingTotals { context.totals }

    /// The callback that the task calls for each record that it drops.
    package var onDrop: ((DroppedRecord) -> Void)? {
        get { context.onDrop }
        set { context.onDrop = newValue }
    }

    /// Returns the next offset to read from a global topic's partition, or nil to read from the beginning.
    package func offset(of topic: String, partition: Int32) -> Int64? {
        inputs[topic]?.store.changelogOffset(partition: partition)
    }

    /// Processes committed records from one partition of a global topic. `position` is the consumer's next offset.
    package func process(
        _ records: [InputRecord], from topic: String, partition: Int32, position: Int64, now: Int64
    )
        throws(StreamsError)
    {
        guard let (reader, store) = inputs[topic] else {
            preconditionFailure("\(topic) is not a global topic")
        }
        context.wallClockTime = now
        let batch = InputBatch(records)
        context.findInput = { position in records.first { $0.offset == position.offset } }
        defer { context.findInput = { _ in nil } }
        context.inputPartition = partition
        for (index, record) in records.enumerated() {
            guard let timestamp = try reader.load(batch, index, -1) else { continue }
            context.stores.record.headers = record.headers
            context.totals.processedRecords += 1
            context.totals.consumedBytes += batch.entries[index].byteCount
            context.stores.record.timestamp = timestamp
            try reader.forward()
        }
        store.setChangelogOffset(position, partition: partition)
    }

    /// Commits the global stores together with the input offsets that they have reached.
    package func commit() throws(StreamsError) {
        context.stores.record = RecordContext(timestamp: context.wallClockTime)
        do {
            try state.commit()
        } catch {
            throw context.failure(.state, error, in: nil)
        }
    }

    /// Closes the processors and discards uncommitted writes. `state` stays open.
    package func close() throws(StreamsError) {
        defer { state.abort() }
        try graph.close(task: context)
    }
}
