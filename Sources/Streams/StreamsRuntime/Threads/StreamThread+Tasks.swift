internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The methods with which a thread opens, restores, starts and closes its tasks.
extension StreamThread {
    /// The size of uncommitted store writes, in bytes, at which a restoring task commits its stores.
    var restoreBatchBytes: Int { min(options.uncommittedBytes / threadCount, 4 << 20) }

    /// True if the thread has its assignment, and all its active tasks are running.
    var isRunning: Bool {
        guard phase == .running, let membership, global?.isLoaded != false else { return false }
        return (membership.isGroupReady || !tasks.isEmpty)
            && tasks.count == membership.assignment.count
            && reconciledVersion == membership.version
            && tasks.allSatisfy { $0.role != .active || $0.phase == .running }
    }

    /// Returns true if the task must be closed, because of a new assignment, new partitions or a shutdown.
    func isRevoked(_ task: ManagedTask) -> Bool {
        phase == .stopping || task.needsReopening || membership?.assignment[task.id] != task.role
    }

    /// Closes the revoked tasks once they have committed, and opens the newly assigned tasks.
    func reconcileAssignment(_ producer: ThreadProducer) throws {
        if global == nil, phase == .running { try openGlobalTask() }
        let revoked = tasks.filter(isRevoked)
        if revoked.contains(where: { $0.phase == .running }), hasUncommittedWork(producer) {
            return
        }
        for task in revoked {
            try removeTask(task)
        }
        // A task counts as owned, and cannot be opened again, until the state updater has returned its stores.
        guard phase == .running, let membership, closingTasks.isEmpty else { return }
        if reconciledVersion != membership.version {
            reconciledVersion = membership.version
            report(.reconciled(version: membership.version))
            let list = membership.assignment.sorted { $0.key < $1.key }.map {
                "\($0.key) (\($0.value))"
            }
            log.write(
                .info, .tasksAssigned, "The assigned tasks are [\(list.joined(separator: ", "))].")
        }
        guard tasks.count < membership.assignment.count else { return }
        for id in Set(membership.assignment.keys).subtracting(tasks.map(\.id)).sorted() {
            try openTask(id, as: membership.assignment[id] ?? .standby)
        }
        tasks.sort { $0.id < $1.id }
    }

    private func openTask(_ id: StreamTaskID, as role: TaskRole) throws {
        guard let subtopology = context.plan.subtopology(id.subtopology) else {
            throw ApplicationError(
                .broker,
                "The group assigned task \(id), which this topology lacks. All instances need the same topology."
            )
        }
        guard let state = try states.open(id, stores: subtopology.stores) else {
            if lookups.hasWaitedTooLong(for: id, now: now) {
                log.warn(
                    .taskWaiting, about: LogFields(task: id),
                    "Task \(id) is waiting for another thread to release its state directory.")
            }
            return
        }
        lookups.waitingSince[id] = nil
        let task = ManagedTask(
            id: id, role: role, subtopology: subtopology, state: state,
            uncommittedBytesMax: restoreBatchBytes, now: now)
        tasks.append(task)
        if role != .active { emitChangelogEvents(StreamsEvent.standbyStarted, for: task.cursors) }
    }

    func removeTask(_ task: ManagedTask) throws {
        tasks.removeAll { $0 === task }
        if task.phase == .running { inputs.assign(tasks.flatMap(\.buffers)) }
        try closeTask(task)
    }

    /// Closes a task and discards its uncommitted writes. The caller removes it from `tasks`. If the state updater has
    /// the task, the task waits in `closingTasks` until the updater has returned its stores.
    func closeTask(_ task: ManagedTask) throws {
        task.asyncCalls?.cancelAll()
        guard !task.isWithUpdater else {
            closingTasks.append(task)
            updater?.post { [id = task.id] in $0.remove(id) }
            return
        }
        defer { releaseState(of: task) }
        try task.active?.close()
    }

    /// Finishes closing a task whose stores this thread owns.
    func releaseState(of task: ManagedTask) {
        closedTaskTotals.add(task.totals)
        if task.phase == .restoring {
            emitChangelogEvents(
                task.role == .active
                    ? StreamsEvent.restoreSuspended : StreamsEvent.standbySuspended,
                for: task.cursors)
        }
        states.release(task.id, now: now)
    }

    func emitChangelogEvents(
        _ event: (ChangelogProgress) -> StreamsEvent, for cursors: [ChangelogCursor]
    ) {
        for cursor in cursors { options.onEvent(event(cursor.progress)) }
    }

    /// Creates the processors of the active tasks that have restored their stores, and starts reading their inputs.
    func startRestoredTasks(_ producer: ThreadProducer) throws {
        guard global?.isLoaded != false, tasks.contains(where: \.isRestored) else { return }
        for task in tasks where task.isRestored && !isRevoked(task) {
            try task.restoration.restorer.commit()
            emitChangelogEvents(StreamsEvent.restoreCompleted, for: task.cursors)
            task.buffers = try makeInputBuffers(for: task)
            let active = StreamTask(
                id: task.id, subtopology: task.subtopology, state: task.state,
                options: context.settings.processing,
                collector: TaskCollector(task: task.id, producer: producer))
            active.onDrop = makeDroppedRecordLogger(in: task.id)
            active.inputCompleteTime = 0
            active.inputTopicIDs = task.topicIDs.mapValues(\.description)
            (task.active, task.phase, task.restoration.cursors) = (active, .running, [])
            try active.start(
                inputTopics: task.partitions.map(\.topic.text), committed: task.committed,
                cacheBudget: options.cacheBytes > 0 ? cacheBudget : nil,
                global: global?.task.stores, now: wallTime)
        }
        inputs.assign(tasks.flatMap(\.buffers))
    }

    private func makeDroppedRecordLogger(in task: StreamTaskID) -> (DroppedRecord) -> Void {
        let name = task == states.globalID ? "global" : task.description
        return { [log] record in
            log.warn(
                .recordDropped,
                about: LogFields(task: task, processor: record.processor, input: record.input),
                "Task \(name) dropped a record"
                    + (record.processor.map { " in processor \($0)" } ?? "")
                    + (record.input.map { " at \($0)" } ?? "") + ": \(record.reason)")
        }
    }

    // MARK: Global state

    private func openGlobalTask() throws {
        guard let subtopology = context.plan.global,
            let state = try states.open(states.globalID, stores: subtopology.stores)
        else { return }
        let task = try GlobalTask(
            subtopology: subtopology, state: state, options: context.settings.processing,
            now: wallTime)
        task.onDrop = makeDroppedRecordLogger(in: states.globalID)
        let reader = ChangelogReader(
            thread: index, role: .globalConsumer, settings: context.settings, runtime: runtime,
            log: log,
            wake: waker)
        global = ManagedGlobalTask(task, reader: reader, now: now)
    }

    /// Applies a limited amount of records from the global topics to the global stores.
    func updateGlobalTask() throws {
        guard let global else { return }
        let advanced = try global.reader.poll()
        if !advanced.isEmpty { wake() }
        if let cursor = global.cursors.first(where: \.isInvalid) {
            throw StreamsError(
                kind: .state, taskID: states.globalID,
                cause: StateStoreError(.corrupt, cursor.mismatchDescription))
        }
        guard !global.isLoaded else { return }
        emitChangelogEvents(
            StreamsEvent.batchRestored,
            for: advanced.filter { $0.endOffset != nil })
        guard global.hasMetadata, global.cursors.allSatisfy(\.isCaughtUp) else { return }
        try global.task.commit()
        global.isLoaded = true
        emitChangelogEvents(StreamsEvent.restoreCompleted, for: global.cursors)
    }

    /// Closes the global task. No active task may be running, because active tasks read the global stores.
    func closeGlobalTask() {
        global?.reader.close()
        guard let task = global.take()?.task else { return }
        closedTaskTotals.add(task.totals)
        do {
            try task.close()
        } catch {
            log.write(
                .warning, .taskCloseFailed, about: LogFields(task: states.globalID),
                "The global task did not close cleanly. \(error)")
        }
        states.release(states.globalID, now: now)
    }

    // MARK: Metrics

    func reportProgress() {
        metrics.isRunning = isRunning
        metrics.tasks = tasks.map { $0.sampleMetrics(now: now) }
        metrics.totals = metrics.tasks.reduce(into: closedTaskTotals) { $0.add($1.totals) }
        for task in closingTasks { metrics.totals.add(task.totals) }
        if let global { metrics.totals.add(global.task.totals) }
        metrics.processRate = rates.rate(
            of: "processed", total: metrics.totals.processedRecords, now: now)
        metrics.commitRate = rates.rate(of: "commits", total: metrics.commits, now: now)
        metrics.bufferedInputBytes = inputs.bufferedBytes
        metrics.cacheBytes = cacheBudget.usedBytes
        metrics.uncommittedBytes = tasks.reduce(0) { $0 + $1.uncommittedBytes }
        report(.progress(metrics, taskOffsets))
    }

    /// The changelog offset sums of the tasks whose state is open, sorted by task. Only tasks that are reading their
    /// changelogs have end offsets.
    private var taskOffsets: [TaskOffsets] {
        let reading = (tasks + closingTasks).filter { $0.phase != .running }
        let others = states.offsetSums(excluding: Set(reading.map(\.id))).map {
            TaskOffsets(task: $0.task, offset: $0.sum, endOffset: nil)
        }
        return (others + reading.compactMap { TaskOffsets(task: $0.id, $0.progress.changelogs) })
            .sorted { $0.task < $1.task }
    }
}

extension TaskOffsets {
    /// Sums a task's positions and end offsets. Returns nil if the task has no changelog.
    fileprivate init?(task: StreamTaskID, _ changelogs: [ChangelogProgress]) {
        guard !changelogs.isEmpty else { return nil }
        let offset = changelogs.reduce(Int64(0)) { $0.saturatingAdd($1.offset ?? 0) }
        let lags = changelogs.compactMap(\.lag)
        let end = lags.reduce(offset) { $0.saturatingAdd($1) }
        self.init(task: task, offset: offset, endOffset: lags.count == changelogs.count ? end : nil)
    }
}
