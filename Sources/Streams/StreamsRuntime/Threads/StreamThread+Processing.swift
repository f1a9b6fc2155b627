internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The methods with which a thread processes records and commits its tasks.
extension StreamThread {
    /// The limits on one iteration of the thread's loop, which ensure that the event loop can handle network events in
    /// between. A slice is a sequence of records that one task processes without interruption.
    private static let turnTimeMax = Duration.milliseconds(10)
    private static let turnSlicesMax = 256
    private static let sliceSizeMax = 512
    /// The longest time between two attempts to buffer the backlog while a processor waits for the producer.
    private static let backlogCheckInterval = Duration.milliseconds(100)

    /// Passes each input's position and lag to its task, which uses the lag to decide whether to wait (KIP-695).
    func refreshInputs() throws {
        inputs.refreshPositions()
        for task in tasks {
            for (input, buffer) in task.buffers.enumerated() {
                guard let position = buffer.position else { continue }
                try task.active?.add(
                    [], toInput: input, position: position, lag: buffer.lag, now: wallTime)
            }
        }
    }

    /// Lets the running tasks process records in round-robin order, until no task can proceed or the loop iteration
    /// reaches its limit.
    func processActiveTasks(_ producer: ThreadProducer) throws {
        guard !isPaused, !tasks.isEmpty,
            !tasks.contains(where: { $0.phase == .running && isRevoked($0) })
        else {
            return
        }
        let start = runtime.loop.clock
        var clock = start
        var (idleTasks, slices) = (0, 0)
        defer { metrics.processingTime += clock - start }
        while idleTasks < tasks.count, !producer.hasBacklog {
            nextTask = (nextTask + 1) % tasks.count
            let task = tasks[nextTask]
            guard let active = task.active, try processSlice(of: task, active, clock: &clock) else {
                idleTasks += 1
                continue
            }
            (idleTasks, slices) = (0, slices + 1)
            if active.isCommitRequested || slices == Self.turnSlicesMax
                || clock - start >= Self.turnTimeMax
            {
                wake()
                break
            }
        }
        for active in tasks.compactMap(\.active) where !producer.hasBacklog {
            try active.advanceWallClock(to: wallTime)
            guard let deadline = active.nextDeadline else { continue }
            schedule(
                at: now + .milliseconds(min(max(deadline.saturatingSubtract(wallTime), 1), 1000)))
        }
    }

    /// Processes up to `sliceSize` records of one task. Returns false if the task had no records to process.
    private func processSlice(of task: ManagedTask, _ active: StreamTask, clock: inout Instant)
        throws -> Bool
    {
        let hasAdded = try task.addBatches(
            to: active, options: context.settings.processing, now: wallTime)
        let count = try active.process(limit: task.sliceSize, now: wallTime)
        guard count > 0 else { return hasAdded }
        let start = clock
        clock = runtime.loop.clock
        if clock - start >= Self.turnTimeMax {
            task.sliceSize = max(task.sliceSize / 4, 1)
        } else if count == task.sliceSize {
            task.sliceSize = min(count * 2, Self.sliceSizeMax)
        }
        task.endToEndLatency = .milliseconds(max(wallTime.saturatingSubtract(active.streamTime), 0))
        return true
    }

    /// Passes undeliverable records to the production error handler, and throws the producer's failure.
    func handleProducerResults(_ producer: ThreadProducer) throws {
        producer.drainBacklog()
        for (output, cause) in producer.takeRejections() {
            let record = output.record
            try tasks.first { $0.id == output.task }?.active?.handleProductionError(
                cause,
                record: FailedRecord(
                    key: record.key, value: record.value, timestamp: record.timestamp,
                    headers: record.headers),
                origin: record.origin)
            if commit.step == .flush { producer.client.flush() }
            wake()
        }
        if let failure = producer.failure { throw failure }
    }

    /// Runs the event loop from within a processor until the producer has buffered its backlog (decision 0237). The
    /// memory for output therefore does not depend on how much a record, a punctuation or a cache flush produces.
    /// - Throws: `RecoverableError` if the backlog does not shrink for `max.block.ms`, or the producer's failure.
    func waitForBacklog(of producer: ThreadProducer) throws {
        // The production error handler can send dead letters during the wait. They only join the backlog.
        guard let runNestedIteration = context.environment.runNestedIteration, isInIteration,
            !isWaitingForProducer
        else { return }
        isWaitingForProducer = true
        defer {
            isWaitingForProducer = false
            wake()
        }
        let limit = context.settings.producer.blockMax
        var progress = (backlogBytes: Int.max, time: Instant.zero)
        while true {
            try handleProducerResults(producer)
            guard producer.hasBacklog else { return }
            let clock = runtime.loop.clock
            if producer.backlogBytes < progress.backlogBytes {
                progress = (producer.backlogBytes, clock)
            } else if clock - progress.time >= limit {
                throw RecoverableError(
                    "The producer's buffer has been full for max.block.ms (\(limit.inMilliseconds) ms). Check that "
                        + "the brokers are reachable and that the output partitions have leaders.")
            }
            runNestedIteration(min(progress.time + limit - clock, Self.backlogCheckInterval))
        }
    }

    // MARK: Asynchronous processors

    /// Forwards the results of finished calls. This also happens while the thread is paused, because commits continue.
    func forwardAsyncResults() throws {
        for task in tasks where task.asyncCalls != nil {
            if try task.active?.forwardAsyncResults(now: wallTime) == true { wake() }
        }
    }

    func startAsyncCalls() throws(ApplicationError) {
        for task in tasks {
            guard let calls = task.active?.takeStartableAsyncCalls(), !calls.isEmpty else {
                continue
            }
            guard let startOperation = context.environment.startOperation else {
                throw ApplicationError(
                    .invalidConfiguration,
                    "A simulation cannot run the asynchronous processors of task \(task.id), because Swift "
                        + "concurrency is not deterministic. Simulate the topology with synchronous processors."
                )
            }
            let runner =
                task.asyncCalls
                ?? AsyncCallRunner(loop: runtime.loop, startOperation: startOperation, wake: waker)
            task.asyncCalls = runner
            for call in calls { runner.start(call) }
        }
    }

    // MARK: Committing

    func hasUncommittedWork(_ producer: ThreadProducer) -> Bool {
        producer.hasOpenTransaction || !producer.isFlushed || cacheBudget.dirtyBytes > 0
            || tasks.contains {
                $0.phase == .running
                    && ($0.active?.needsCommit == true || $0.state.uncommittedBytes > 0)
            }
    }

    /// Starts a commit of all running tasks. The tasks commit together, because they share one producer.
    func beginCommitIfDue(_ producer: ThreadProducer) throws {
        let running = tasks.filter { $0.phase == .running }
        let isOverBudget =
            tasks.reduce(0) { $0 + $1.uncommittedBytes } > options.uncommittedBytes
            / threadCount
        let isRequested = running.contains { $0.active?.isCommitRequested == true || isRevoked($0) }
        guard now >= commit.nextCommit || isOverBudget || isRequested else {
            return schedule(at: commit.nextCommit)
        }
        try global?.task.commit()
        guard hasUncommittedWork(producer) || isRequested || mustRenewOffsets else {
            return commit.restartInterval(now: now)
        }
        commit.begin(now: now)
        try advanceCommit(producer)
    }

    /// Takes the offsets of all running tasks. Returns false if a task must first finish its asynchronous calls.
    private func prepareTasks() throws -> Bool {
        let draining = try tasks.filter { try $0.active?.drainForCommit() == false }
        guard draining.isEmpty else { return false }
        for task in tasks { task.prepared = try task.active?.prepareCommit() }
        return true
    }

    /// Applies the result of the current commit step, and starts the next step if it is due.
    func advanceCommit(_ producer: ThreadProducer) throws {
        if let result = commitResult.take() {
            guard let error = result.error else {
                commit.stepSucceeded(now: now)
                return try advanceCommit(producer)
            }
            guard commit.stepFailed(error, now: now) else {
                throw error.threadError(failingTo: "commit")
            }
            if now - commit.startTime >= .seconds(5) {
                log.warn(.commitRetried, "The offset commit failed and is being retried: \(error)")
            }
        }
        if let step = commit.step, now - commit.startTime >= RequestSchedule.warningDelay {
            log.warn(
                .commitDelayed,
                "A commit is waiting in the step \(step), and processing is suspended."
            )
        }
        if commit.step == .prepareTasks, try prepareTasks() { commit.stepSucceeded(now: now) }
        if commit.step == .flush, producer.isFlushed { commit.stepSucceeded(now: now) }
        switch commit.takeDueStep(now: now) {
        case .prepareTasks: break
        case .flush:
            producer.client.flush()
            wake()
        case .commitOffsets:
            guard !preparedOffsets.isEmpty else { return commitCompletion(producer)(nil) }
            let done = commitCompletion(producer)
            cluster.commitOffsets(preparedOffsets, as: member) {
                done($0.error ?? $0.value?.compactMap(\.failure).first)
            }
        case .addOffsetsToTransaction:
            do {
                try producer.beginTransactionIfNeeded()
            } catch {
                throw error.threadError(failingTo: "begin a transaction")
            }
            producer.client.perform(
                .sendOffsets(preparedOffsets, member), then: commitCompletion(producer))
        case .commitTransaction: producer.client.perform(.commit, then: commitCompletion(producer))
        case .commitStores: try commitStores(producer)
        case nil:
            // Flush again, so that records that were only just passed to the producer do not wait for `linger.ms`.
            if commit.step == .flush { producer.client.flush() }
        }
    }

    private var member: ConsumerGroupMetadata {
        ConsumerGroupMetadata(
            groupID: groupID,
            memberID: context.memberID(ofThread: index),
            epoch: membership?.epoch ?? 0)
    }

    private var preparedOffsets: [TopicPartition: CommittedOffset] {
        var offsets: [TopicPartition: CommittedOffset] = [:]
        for task in tasks {
            for input in task.prepared ?? [] {
                offsets[TopicPartition(Identifier(input.topic), task.id.partition)] =
                    CommittedOffset(
                        Offset(input.offset), metadata: input.metadata)
            }
        }
        return offsets
    }

    /// Returns the callback of a commit step. The callback ignores a result that arrives after the thread has abandoned
    /// the commit.
    private func commitCompletion(_ producer: ThreadProducer) -> (ClientError?) -> Void {
        { [weak self, weak producer] error in
            guard let self, let producer, producer === self.producer else { return }
            commitResult = error.map(Result.failure) ?? .success(())
            wake()
        }
    }

    private func commitStores(_ producer: ThreadProducer) throws {
        let endOffsets = producer.finishCommit()
        for task in tasks {
            guard let offsets = task.prepared.take() else { continue }
            var changelogOffsets: [String: Int64] = [:]
            for topic in task.subtopology.changelogTopics {
                changelogOffsets[topic.name] =
                    endOffsets[TopicPartition(Identifier(topic.name), task.id.partition)]
            }
            try task.active?.completeCommit(changelogOffsets: changelogOffsets)
            task.committed = offsets
            for input in offsets {
                let partition = TopicPartition(Identifier(input.topic), task.id.partition)
                lastInputOffsets[partition] = input
                // The offsets of a task that must be reopened can refer to a deleted topic.
                guard !task.needsReopening,
                    task.subtopology.repartitionSourceTopics.contains(where: {
                        $0.name == input.topic
                    })
                else { continue }
                lookups.purgeableOffsets[partition] = input.offset
            }
        }
        metrics.commits += 1
        metrics.commitTime += now - commit.startTime
        recovery.committed()
        commit.stepSucceeded(now: now)
    }
}
