internal import Model

/// An active task, which runs one sub-topology for one partition number of its input topics.
///
/// The task performs no I/O and reads no clock. `now` is always the wall-clock time in milliseconds since the Unix
/// epoch. After any method throws, the stream thread must call `close` and must not commit. `StreamsCore.md` describes
/// the life cycle.
package final class StreamTask {
    package let id: StreamTaskID
    package let subtopology: Subtopology
    package let state: TaskState
    /// True if the task has made progress since the last commit.
    package private(set) var needsCommit = false
    /// The latest wall-clock time at which the task is known to have received all records of its inputs. The wall clock
    /// advances stream time only up to this time.
    package var inputCompleteTime = Int64.max
    /// The IDs of the input topics by name, which the task commits with its offsets.
    package var inputTopicIDs: [String: String] = [:]
    /// The largest amount by which a record's timestamp has been behind stream time, in milliseconds.
    package private(set) var maxLateness: Int64 = 0

    private let context: TaskContext
    private var graph = NodeGraph()
    private var group = PartitionGroup()
    private let maxIdle: Int64?
    private let quietInputTimeout: Int64?
    /// The wall-clock time and the stream time at which the task last processed a record.
    private var lastActivity: (wallClock: Int64, streamTime: Int64) = (0, -1)
    /// The next wall-clock time at which the task checks whether to advance stream time because no records arrive.
    private var nextQuietAdvance = Int64.max
    /// The stream time after the task last advanced it because no records arrived, or -1 if that has never happened.
    private var quietStreamTime: Int64 = -1
    /// The input offsets of the commit in progress.
    private var preparedOffsets: [InputOffset] = []
    /// The kinds of punctuations that are due but wait for asynchronous calls. The task takes no input meanwhile.
    private var deferredPunctuations = (streamTime: false, wallClock: false)

    /// Creates an active task that uses the stores in `state`. `state` must contain all of `subtopology.stores`.
    package init(
        id: StreamTaskID, subtopology: Subtopology, state: TaskState, options: ProcessingOptions,
        collector: any RecordCollector
    ) {
        self.id = id
        self.subtopology = subtopology
        self.state = state
        context = TaskContext(id: id, options: options, state: state, collector: collector)
        maxIdle = options.maxTaskIdle.flatMap { $0 < .zero ? nil : $0.inMilliseconds }
        quietInputTimeout = options.quietInputTimeout.map { max($0.inMilliseconds, 1) }
    }

    // MARK: Life cycle

    /// Creates the processors. Call this method once, after the stores are restored. `committed` contains the group's
    /// committed offsets for the input topics. A `cacheBudget` of nil disables the record caches.
    package func start(
        inputTopics: [String], committed: [InputOffset], cacheBudget: CacheBudget?,
        global: GlobalStores?, now: Int64
    ) throws(StreamsError) {
        context.wallClockTime = now
        context.stores.record = RecordContext(timestamp: now)
        for offset in committed {
            guard let metadata = CommitMetadata(encoded: offset.metadata) else { continue }
            context.streamTime = max(context.streamTime, metadata.partitionTime)
            context.processorMetadata.merge(metadata.processorMetadata, uniquingKeysWith: max)
        }
        context.findInput = { [weak self] position in
            let queue = self?.group.queues.first { $0.topic == position.topic }
            guard let queue, queue.count > 0, queue.head.offset == position.offset else {
                return nil
            }
            return queue.batch[queue.index]
        }
        state.activate(changelog: context, cacheBudget: cacheBudget)
        try graph.build(subtopology, task: context, global: global)
        for topic in inputTopics {
            try addInput(topic, committed: committed.first { $0.topic == topic })
        }
        recordActivity(now: now)
    }

    /// Adds an input topic, such as a topic that matches a source pattern. Returns its index in `inputTopics`.
    @discardableResult
    package func addInput(_ topic: String, committed: InputOffset?) throws(StreamsError) -> Int {
        let queue = RecordQueue(
            topic: topic, reader: try graph.makeReader(for: topic, in: subtopology, task: context))
        queue.position = committed?.offset
        queue.partitionTime =
            committed.flatMap { CommitMetadata(encoded: $0.metadata) }?.partitionTime ?? -1
        group.queues.append(queue)
        return group.queues.count - 1
    }

    /// Closes the processors, and discards buffered records and uncommitted writes. `state` stays open, so that a
    /// standby task or a new active task can use it.
    package func close() throws(StreamsError) {
        defer {
            state.abort()
            state.deactivate()
            group = PartitionGroup()
        }
        try graph.close(task: context)
    }

    // MARK: Input

    /// The input topics. Other methods identify an input by its index in this list.
    package var inputTopics: [String] { group.queues.map(\.topic) }

    /// Buffers copies of `records`, like `add(batches:toInput:position:lag:now:)`.
    package func add(
        _ records: [InputRecord], toInput input: Int, position: Int64, lag: Int64?, now: Int64
    )
        throws(StreamsError)
    {
        try add(
            batches: records.isEmpty ? [] : [InputBatch(records)], toInput: input,
            position: position, lag: lag, now: now)
    }

    /// Buffers fetched records. `batches` can be empty. `position` is the consumer's next offset, which is past any
    /// control batches. `lag` is the number of offsets that can be fetched after it, or nil if it is unknown.
    package func add(
        batches: [InputBatch], toInput input: Int, position: Int64, lag: Int64?, now: Int64
    )
        throws(StreamsError)
    {
        let queue = group.queues[input]
        let previousOffset = queue.nextOffset
        context.wallClockTime = now
        queue.position = position
        setLag(lag, ofInput: input)
        if batches.contains(where: { $0.count > 0 }) {
            for batch in batches { queue.append(batch) }
            if queue.headTimestamp == nil {
                try queue.loadHeadRecord()
                group.offer(input)
            }
            queue.idleDeadline = nil
        }
        if queue.nextOffset != previousOffset { needsCommit = true }
    }

    /// Updates the lag of an input. Pass nil while the lag is unknown, for example while the leader is unreachable.
    package func setLag(_ lag: Int64?, ofInput input: Int) {
        group.queues[input].lag = lag.map { max($0, 0) }
    }

    package func isEmpty(input: Int) -> Bool { group.queues[input].count == 0 }

    /// Returns the offset of the input's next record to process, or nil if it is unknown.
    package func nextOffset(ofInput input: Int) -> Int64? { group.queues[input].nextOffset }

    // MARK: Processing

    /// Processes up to `limit` records and runs the stream-time punctuations that become due. This method stops early
    /// if the task must wait for an input or for asynchronous calls, or if a processor requests a commit. Returns the
    /// number of processed records.
    package func process(limit: Int, now: Int64) throws(StreamsError) -> Int {
        context.wallClockTime = now
        var count = 0
        let isSynchronous = context.asyncQueues.isEmpty
        while count < limit, isSynchronous || !isBlockedByAsyncCalls,
            group.isReady(now: now, maxIdle: maxIdle)
        {
            if group.hasEmptyQueue { context.totals.enforcedProcessing += 1 }
            guard let (timestamp, input) = group.poll() else { break }
            needsCommit = true
            try processHeadRecord(of: group.queues[input], timestamp: timestamp)
            group.offer(input)
            if context.streamTime >= context.streamTimePunctuations.nextDueTime {
                try punctuateStreamTime()
            }
            count += 1
            if context.isCommitRequested { break }
        }
        if count > 0 { recordActivity(now: now) }
        return count
    }

    private func processHeadRecord(of queue: RecordQueue, timestamp: Int64) throws(StreamsError) {
        let record = queue.head
        queue.partitionTime = max(queue.partitionTime, timestamp)
        context.streamTime = max(context.streamTime, timestamp)
        maxLateness = max(maxLateness, context.streamTime - timestamp)
        context.totals.processedRecords += 1
        context.totals.consumedBytes += record.byteCount
        context.enter(topic: queue.topic, offset: record.offset, timestamp: timestamp)
        if queue.batch.hasHeaders {
            context.stores.record.headers = queue.batch.headers(at: queue.index)
        }
        try queue.reader.forward()
        queue.removeHead()
        try queue.loadHeadRecord()
    }

    // MARK: Time

    /// Runs the wall-clock punctuations that are due. Also advances stream time if `quietInputTimeout` has expired.
    package func advanceWallClock(to now: Int64) throws(StreamsError) {
        context.wallClockTime = now
        let isDue = now >= context.wallClockPunctuations.nextDueTime
        deferredPunctuations.wallClock = isDue && context.asyncQueues.contains(where: \.isFull)
        if isDue, !deferredPunctuations.wallClock {
            try punctuate(context.wallClockPunctuations, at: now)
        }
        guard let quietInputTimeout, now >= nextQuietAdvance else { return }
        nextQuietAdvance = now.saturatingAdd(min(quietInputTimeout, 1000))
        let quietTime = min(now, inputCompleteTime).saturatingSubtract(lastActivity.wallClock)
        guard quietTime >= quietInputTimeout, lastActivity.streamTime >= 0, !group.hasRecords,
            !hasPendingAsyncCalls, group.queues.allSatisfy({ $0.lag == 0 })
        else { return }
        let time = lastActivity.streamTime.saturatingAdd(quietTime)
        guard time > context.streamTime else { return }
        (context.streamTime, quietStreamTime, needsCommit) = (time, time, true)
        for hook in context.quietInputHooks {
            try runCallback(hook, at: time)
            // Flush the caches, so that downstream operators receive these results before they close their own windows.
            try flushCaches()
        }
        try punctuateStreamTime()
    }

    /// The wall-clock time at which the stream thread must call `advanceWallClock` and `process` even if no records
    /// arrive, or nil if no such call is needed.
    package var nextDeadline: Int64? {
        let idle = group.hasRecords ? group.queues.compactMap(\.idleDeadline) : []
        let deadline = min(
            deferredPunctuations.wallClock ? .max : context.wallClockPunctuations.nextDueTime,
            nextQuietAdvance,
            idle.filter { $0 > context.wallClockTime }.min() ?? .max)
        return deadline == .max ? nil : deadline
    }

    private func recordActivity(now: Int64) {
        lastActivity = (now, context.streamTime)
        nextQuietAdvance = quietInputTimeout.map(now.saturatingAdd) ?? .max
    }

    /// Runs the stream-time punctuations that are due, unless the results of earlier records are still missing.
    private func punctuateStreamTime() throws(StreamsError) {
        deferredPunctuations.streamTime = hasPendingAsyncCalls
        guard !deferredPunctuations.streamTime else { return }
        try punctuate(context.streamTimePunctuations, at: context.streamTime)
    }

    private func punctuate(_ queue: PunctuationQueue, at time: Int64) throws(StreamsError) {
        try queue.runDuePunctuations(at: time) { punctuation throws(StreamsError) in
            guard let callback = punctuation.callback else { return }
            needsCommit = true
            context.totals.punctuations += 1
            try runCallback((punctuation.processor, callback), at: time)
        }
    }

    private func runCallback(_ hook: TaskContext.ProcessorTimeCallback, at time: Int64)
        throws(StreamsError)
    {
        context.stores.record = RecordContext(timestamp: time)
        do {
            try hook.run(time)
        } catch {
            try context.handle(error, as: .processing, in: hook.processor)
        }
    }

    // MARK: Asynchronous processors

    /// True if an asynchronous processor has received a record whose result has not been forwarded yet.
    package var hasPendingAsyncCalls: Bool { context.asyncQueues.contains { !$0.isEmpty } }

    private var isBlockedByAsyncCalls: Bool {
        deferredPunctuations.streamTime || deferredPunctuations.wallClock
            || context.asyncQueues.contains(where: \.isFull)
    }

    /// Returns the calls that the caller must start now. The caller must cancel the running calls when the task closes.
    package func takeStartableAsyncCalls() -> [AsyncCall] {
        context.asyncQueues.flatMap { $0.takeStartableCalls() }
    }

    /// Forwards the results of finished calls in input order. Returns true if the task has made progress.
    package func forwardAsyncResults(now: Int64) throws(StreamsError) -> Bool {
        context.wallClockTime = now
        var hasForwarded = false
        for queue in context.asyncQueues {
            if try queue.forwardResults(task: context) { hasForwarded = true }
        }
        if deferredPunctuations.streamTime { try punctuateStreamTime() }
        return hasForwarded
    }

    /// Returns true if the caller may call `prepareCommit`. Otherwise, the caller must finish the pending asynchronous
    /// calls and try again. This method flushes the record caches, because a flush can cause further calls.
    package func drainForCommit() throws(StreamsError) -> Bool {
        guard !context.asyncQueues.isEmpty else { return true }
        if !hasPendingAsyncCalls { try flushCaches() }
        return !hasPendingAsyncCalls
    }

    // MARK: Committing

    /// True if a processor has requested a commit.
    package var isCommitRequested: Bool { context.isCommitRequested }

    /// Flushes the record caches, which can produce records, and returns the input offsets to commit.
    /// `drainForCommit` must have returned true. The caller must not process records or advance the wall clock until it
    /// has called `completeCommit`. The caller may still add records.
    package func prepareCommit() throws(StreamsError) -> [InputOffset] {
        try flushCaches()
        try runCommitHooks(context.commitHooks)
        if !context.commitHooks.isEmpty { try flushCaches() }
        try runCommitHooks(context.outputFlushHooks)
        precondition(
            !hasPendingAsyncCalls, "a commit must not cover a record whose result is missing")
        preparedOffsets = group.queues.compactMap { queue in
            let metadata = CommitMetadata(
                partitionTime: max(queue.partitionTime, quietStreamTime),
                processorMetadata: context.processorMetadata, topicID: inputTopicIDs[queue.topic])
            return queue.nextOffset.map {
                InputOffset(topic: queue.topic, offset: $0, metadata: metadata.encoded)
            }
        }
        (needsCommit, context.isCommitRequested) = (false, false)
        return preparedOffsets
    }

    /// Commits the stores, after the broker has committed the offsets or the transaction. For each changelog topic that
    /// the task has written to, `changelogOffsets` has the offset after the last acknowledged record.
    package func completeCommit(changelogOffsets: [String: Int64]) throws(StreamsError) {
        for store in state.stores {
            guard let topic = store.descriptor.changelogTopic else { continue }
            let offset =
                store.descriptor.usesSourceTopic
                ? preparedOffsets.first { $0.topic == topic }?.offset : changelogOffsets[topic]
            if let offset { store.setChangelogOffset(offset, partition: id.partition) }
        }
        context.stores.record = RecordContext(timestamp: context.wallClockTime)
        do {
            try state.commit()
        } catch {
            throw context.failure(.state, error, in: nil)
        }
    }

    private func runCommitHooks(_ hooks: [TaskContext.ProcessorTimeCallback]) throws(StreamsError) {
        for hook in hooks {
            context.stores.record = RecordContext(timestamp: context.wallClockTime)
            do {
                try hook.run(context.wallClockTime)
            } catch {
                throw context.failure(.processing, error, in: hook.processor)
            }
        }
    }

    private func flushCaches() throws(StreamsError) {
        context.stores.record = RecordContext(timestamp: context.wallClockTime)
        do {
            try state.flushCaches()
        } catch {
            throw context.failure(.processing, error, in: nil)
        }
    }

    // MARK: Errors and metrics

    /// Applies the production error handler to a record that the producer could not deliver, and throws unless the
    /// handler skips the record. The loss of a changelog or dead-letter record always stops the task.
    package func handleProductionError(
        _ cause: any Error, record: FailedRecord, origin: OutputOrigin
    )
        throws(StreamsError)
    {
        let error = StreamsError(
            kind: .production, taskID: id, processor: origin.processor, input: origin.input,
            cause: cause)
        guard origin.purpose == .sink else { throw error }
        try context.handle(error, record: record)
    }

    /// The callback that the task calls for each record that it drops. The callback should rate-limit its log messages.
    package var onDrop: ((DroppedRecord) -> Void)? {
        get { context.onDrop }
        set { context.onDrop = newValue }
    }

    /// The largest timestamp that the task has processed, or -1 before the first record.
    package var streamTime: Int64 { context.streamTime }

    package var totals: ProcessingTotals {
        var totals = context.totals
        totals.droppedRecords += context.stores.expiredWrites
        return totals
    }

}
