internal import ClientRuntime
internal import Model
internal import StreamsCore

/// A task that is assigned to a thread, together with its current life cycle phase.
final class ManagedTask {
    /// An active task passes through all phases in order. A standby task stays in `restoring`.
    enum Phase {
        case awaitingMetadata
        case awaitingCommittedOffsets
        /// The task requests the changelog end offsets only after its committed offsets are stable. This order ensures
        /// that the end offsets include every record of the previous owner's last transaction.
        case awaitingEndOffsets
        case restoring
        case running
    }

    let id: StreamTaskID
    let role: TaskRole
    let subtopology: Subtopology
    let openTime: Instant
    /// The input partitions that are also changelogs of the task's stores.
    let sourceChangelogs: [TopicPartition]
    var phase: Phase
    /// The task's stores and cursors, or nil while the state updater has them.
    private var ownedRestoration: TaskRestoration?
    /// The progress that the state updater last reported.
    var reportedProgress = RestorationProgress()
    var partitions: [TopicPartition] = []
    /// The IDs that the application's topics had when the task determined its partitions.
    var topicIDs: [String: TopicID] = [:]
    var committed: [InputOffset] = []
    /// The input topics that were deleted and created again after the task's last commit.
    private(set) var recreatedTopics: Set<String> = []
    /// The task that runs the processors, or nil until restoration has finished.
    var active: StreamTask?
    var buffers: [InputBuffer] = []
    /// The running calls of the task's asynchronous processors, or nil before the first call.
    var asyncCalls: AsyncCallRunner?
    /// The input offsets of the commit in progress.
    var prepared: [InputOffset]?
    /// True if the task's input partitions have changed, so that the thread must commit, close and reopen the task.
    var needsReopening = false
    /// True once the topic IDs saved in the task's stores have been checked, to detect recreated changelogs.
    var hasCheckedTopicIDs = false
    /// The number of records that the task processes between two clock checks. Slow processing reduces the number.
    var sliceSize = 1
    var endToEndLatency: Duration?
    private var rates = RateMeter()

    init(
        id: StreamTaskID, role: TaskRole, subtopology: Subtopology, state: TaskState,
        uncommittedBytesMax: Int, now: Instant
    ) {
        self.id = id
        self.role = role
        self.subtopology = subtopology
        openTime = now
        phase = role == .active ? .awaitingMetadata : .restoring
        let restoration = TaskRestoration(
            id: id, role: role, subtopology: subtopology, state: state,
            uncommittedBytesMax: uncommittedBytesMax)
        ownedRestoration = restoration
        sourceChangelogs = restoration.cursors.filter(\.isBounded).map(\.partition)
    }

    // MARK: Ownership of the stores

    /// True while the state updater has the task's stores. The thread must then not access `restoration`, `state` or
    /// `cursors`. A running task is never with the updater.
    var isWithUpdater: Bool { ownedRestoration == nil }

    var restoration: TaskRestoration {
        guard let ownedRestoration else {
            preconditionFailure("the state updater has the stores of task \(id)")
        }
        return ownedRestoration
    }

    var state: TaskState { restoration.state }
    var cursors: [ChangelogCursor] { restoration.cursors }
    var progress: RestorationProgress { ownedRestoration?.progress ?? reportedProgress }
    /// The size of the task's uncommitted writes on this thread. The state updater limits its own writes.
    var uncommittedBytes: Int { ownedRestoration?.state.uncommittedBytes ?? 0 }

    /// True if the task is ready to read its changelogs, and has not caught up as an active task.
    var needsUpdater: Bool {
        phase == .restoring && hasCheckedTopicIDs && ownedRestoration?.isComplete == false
    }

    var isRestored: Bool { phase == .restoring && ownedRestoration?.isComplete == true }

    /// Gives up the task's stores, which the caller must pass to the state updater.
    func handOverRestoration() -> TaskRestoration {
        reportedProgress = restoration.progress
        defer { ownedRestoration = nil }
        return restoration
    }

    func takeBack(_ restoration: TaskRestoration) { ownedRestoration = restoration }

    // MARK: Inputs and metrics

    /// Sets the task's start offsets, and limits the restoration from source topics to these offsets. An offset of a
    /// deleted topic becomes zero but keeps its metadata, so that stream time does not go back.
    ///
    /// - Parameter lastKnown: Earlier offsets, which reveal a recreated topic if the group has no committed offset.
    func setCommitted(
        _ offsets: [TopicPartition: CommittedOffset], lastKnown: [TopicPartition: InputOffset] = [:]
    ) {
        committed = partitions.compactMap { partition in
            let topic = partition.topic.text
            let current = offsets[partition].map {
                InputOffset(topic: topic, offset: $0.offset.rawValue, metadata: $0.metadata)
            }
            guard let last = current ?? lastKnown[partition],
                last.refersToDeletedTopic(currentID: topicIDs[topic]?.description)
            else { return current }
            recreatedTopics.insert(topic)
            return InputOffset(topic: topic, offset: 0, metadata: last.metadata)
        }
        restoration.limitSourceTopics(
            to: offsets.filter { !recreatedTopics.contains($0.key.topic.text) })
    }

    /// Passes buffered batches to each of the task's empty input queues. Returns true if any batch was passed.
    func addBatches(to task: StreamTask, options: ProcessingOptions, now: Int64) throws -> Bool {
        var hasAdded = false
        for (input, buffer) in buffers.enumerated()
        where !buffer.isEmpty && task.isEmpty(input: input) {
            let batches = try buffer.decode(
                records: options.bufferedRecordsPerPartition,
                bytes: options.bufferedBytesPerPartition)
            try task.add(
                batches: batches, toInput: input, position: buffer.position ?? 0, lag: buffer.lag,
                now: now)
            hasAdded = true
        }
        return hasAdded
    }

    var totals: ProcessingTotals {
        var totals = active?.totals ?? ProcessingTotals()
        totals.restoredRecords = progress.restoredRecords
        return totals
    }

    /// Returns the task's current metrics, and records a sample for its rates.
    func sampleMetrics(now: Instant) -> TaskMetrics {
        var lags: [String: Int64] = [:]
        for (input, buffer) in buffers.enumerated() {
            guard let end = buffer.endOffset, let next = active?.nextOffset(ofInput: input) else {
                continue
            }
            lags[buffer.partition.topic.text] = max(end.saturatingSubtract(next), 0)
        }
        return TaskMetrics(
            id: id, role: role, isRunning: phase == .running, totals: totals, inputLag: lags,
            changelogs: progress.changelogs, endToEndLatency: endToEndLatency,
            maxLateness: .milliseconds(active?.maxLateness ?? 0),
            processRate: rates.rate(of: "processed", total: totals.processedRecords, now: now),
            stores: active?.state.stores.map { sampleMetrics(of: $0, now: now) } ?? [])
    }

    private func sampleMetrics(of store: ByteStore, now: Instant) -> StoreMetrics {
        var metrics = store.metrics
        metrics.readRate = rates.rate(
            of: "reads \(store.name)", total: metrics.gets + metrics.rangeQueries, now: now)
        metrics.writeRate = rates.rate(
            of: "writes \(store.name)", total: metrics.puts + metrics.deletes, now: now)
        return metrics
    }
}

/// A thread's copy of the global stores. No task of the thread starts before the global stores are loaded.
final class ManagedGlobalTask {
    let task: GlobalTask
    /// The consumer of the global topics. It runs on the processing thread, whose tasks read the global stores.
    let reader: ChangelogReader
    let openTime: Instant
    var cursors: [ChangelogCursor] = []
    var isLoaded = false

    init(_ task: GlobalTask, reader: ChangelogReader, now: Instant) {
        self.reader = reader
        self.task = task
        openTime = now
    }

    /// True if the partitions of every global topic are known.
    var hasMetadata: Bool { Set(cursors.map(\.partition.topic)).count == task.topics.count }

    /// Adds a cursor for each new partition of the global topics.
    func addPartitions(
        _ counts: [String: Int], id: StreamTaskID, uncommittedBytesMax: Int,
        now: @escaping () -> Int64
    ) {
        let known = Set(cursors.map(\.partition))
        for store in task.state.stores {
            guard let topic = store.descriptor.changelogTopic else { continue }
            for number in 0..<Int32(clamping: counts[topic] ?? 0) {
                let partition = TopicPartition(Identifier(topic), number)
                guard !known.contains(partition) else { continue }
                let offset = task.offset(of: topic, partition: number)
                cursors.append(
                    ChangelogCursor(
                        task: id, store: store.name, partition: partition, offset: offset
                    ) {
                        [task] records, position in
                        try task.process(
                            records, from: topic, partition: number, position: position, now: now())
                        if task.state.uncommittedBytes >= uncommittedBytesMax { try task.commit() }
                    })
            }
        }
        reader.assign(cursors)
    }
}
