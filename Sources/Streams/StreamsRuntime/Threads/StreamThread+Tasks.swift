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
            if task.phase != .running { try task.restorer.commit() }
            try removeTask(task)
        }
        guard phase == .running, let membership else { return }
        if reconciledVersion != membership.version {
            reconciledVersion = membership.version
            report(.reconciled(version: membership.version))
            let list = membership.assignment.sorted { $0.key < $1.key }.map {
                "\($0.key) (\($0.value))"
            }
            log.write(.info, "The assigned tasks are [\(list.joined(separator: ", "))].")
        }
        guard tasks.count < membership.assignment.count else { return }
        for id in Set(membership.assignment.keys).subtracting(tasks.map(\.id)).sorted() {
            try openTask(id, as: membership.assignment[id] ?? .standby)
        }
        tasks.sort { $0.id < $1.id }
        assignChangelogs()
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
                    about: "lock",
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

    private func removeTask(_ task: ManagedTask) throws {
        tasks.removeAll { $0 === task }
        if task.phase == .running {
            inputs.assign(tasks.flatMap(\.buffers))
        } else {
            assignChangelogs()
        }
        try closeTask(task)
    }

    /// Closes a task and discards its uncommitted writes. The caller removes it from `tasks`.
    func closeTask(_ task: ManagedTask) throws {
        task.asyncCalls?.cancelAll()
        closedTaskTotals.add(task.totals)
        if task.phase == .restoring {
            emitChangelogEvents(
                task.role == .active
                    ? StreamsEvent.restoreSuspended : StreamsEvent.standbySuspended,
                for: task.cursors)
        }
        defer { states.release(task.id, now: now) }
        try task.active?.close()
    }

    func emitChangelogEvents(
        _ event: (ChangelogProgress) -> StreamsEvent, for cursors: [ChangelogCursor]
    ) {
        for cursor in cursors { options.onEvent(event(cursor.progress)) }
    }

    // MARK: Restoring

    func assignChangelogs() {
        globalChangelogs.assign(global?.cursors ?? [])
        changelogs.assign(tasks.flatMap(\.cursors))
    }

    /// Applies a limited amount of changelog records to the global, restoring and standby tasks.
    func restoreChangelogs(isTick: Bool) throws {
        let advanced = try globalChangelogs.poll() + changelogs.poll()
        if !advanced.isEmpty { wake() }
        for task in tasks where task.phase != .running {
            if let cursor = task.cursors.first(where: \.isInvalid) {
                log.write(.warning, Self.describeMismatch(of: cursor))
                try removeTask(task)
                try states.delete(task.id)
                continue
            }
            let cursors = task.cursors.filter { cursor in advanced.contains { $0 === cursor } }
            if task.role == .active {
                if task.phase == .restoring {
                    emitChangelogEvents(StreamsEvent.batchRestored, for: cursors)
                }
                continue
            }
            for cursor in isTick ? task.cursors : cursors where !cursor.isBounded {
                // A lagging replica can report an end offset below the position, which must not invalidate the local
                // state.
                cursor.endOffset = changelogs.fetchedEndOffset(of: cursor).map {
                    max($0, cursor.position ?? 0)
                }
            }
            emitChangelogEvents(StreamsEvent.standbyUpdated, for: cursors)
        }
        try updateGlobalTask(advanced: advanced)
    }

    private static func describeMismatch(of cursor: ChangelogCursor) -> String {
        let topic = "topic \(cursor.partition.topic), partition \(cursor.partition.partition)"
        let offset = cursor.position ?? 0
        let problem =
            if cursor.isTopicRecreated {
                "was restored from \(topic), which has been deleted and created again"
            } else if cursor.isBounded && !cursor.isOutOfRange {
                "is at offset \(offset) of \(topic), beyond the group's committed offset"
            } else { "is at offset \(offset), which \(topic) does not have" }
        return
            "Store \(cursor.store) of task \(cursor.task) \(problem). The local state is deleted and restored."
    }

    /// Creates the processors of the active tasks that have restored their stores, and starts reading their inputs.
    func startRestoredTasks(_ producer: ThreadProducer) throws {
        guard global?.isLoaded != false, tasks.contains(where: \.isRestored) else { return }
        for task in tasks where task.isRestored && !isRevoked(task) {
            try task.restorer.commit()
            emitChangelogEvents(StreamsEvent.restoreCompleted, for: task.cursors)
            task.buffers = try makeInputBuffers(for: task)
            let active = StreamTask(
                id: task.id, subtopology: task.subtopology, state: task.state,
                options: context.settings.processing,
                collector: TaskCollector(task: task.id, producer: producer))
            active.onDrop = makeDroppedRecordLogger(in: task.id.description)
            active.inputCompleteTime = 0
            active.inputTopicIDs = task.topicIDs.mapValues(\.description)
            (task.active, task.phase, task.cursors) = (active, .running, [])
            try active.start(
                inputTopics: task.partitions.map(\.topic.text), committed: task.committed,
                cacheBudget: options.cacheBytes > 0 ? cacheBudget : nil,
                global: global?.task.stores, now: wallTime)
        }
        assignChangelogs()
        inputs.assign(tasks.flatMap(\.buffers))
    }

    private func makeDroppedRecordLogger(in task: String) -> (DroppedRecord) -> Void {
        { [log] record in
            log.warn(
                about: "drop \(record.processor ?? "")",
                "Task \(task) dropped a record"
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
        task.onDrop = makeDroppedRecordLogger(in: "global")
        global = ManagedGlobalTask(task, now: now)
    }

    private func updateGlobalTask(advanced: [ChangelogCursor]) throws {
        guard let global else { return }
        if let cursor = global.cursors.first(where: \.isInvalid) {
            throw StreamsError(
                kind: .state, taskID: states.globalID,
                cause: StateStoreError(.corrupt, Self.describeMismatch(of: cursor)))
        }
        guard !global.isLoaded else { return }
        emitChangelogEvents(
            StreamsEvent.batchRestored,
            for: advanced.filter { $0.task == states.globalID && $0.endOffset != nil })
        guard global.hasMetadata, global.cursors.allSatisfy(\.isCaughtUp) else { return }
        try global.task.commit()
        global.isLoaded = true
        emitChangelogEvents(StreamsEvent.restoreCompleted, for: global.cursors)
    }

    /// Closes the global task. No active task may be running, because active tasks read the global stores.
    func closeGlobalTask() {
        guard let task = global.take()?.task else { return }
        assignChangelogs()
        closedTaskTotals.add(task.totals)
        do {
            try task.close()
        } catch {
            log.write(.warning, "The global task did not close cleanly. \(error)")
        }
        states.release(states.globalID, now: now)
    }

    // MARK: Metrics

    func reportProgress() {
        metrics.isRunning = isRunning
        metrics.tasks = tasks.map(\.metrics)
        metrics.totals = metrics.tasks.reduce(into: closedTaskTotals) { $0.add($1.totals) }
        if let global { metrics.totals.add(global.task.totals) }
        metrics.bufferedInputBytes = inputs.bufferedBytes
        metrics.cacheBytes = cacheBudget.usedBytes
        metrics.uncommittedBytes = tasks.reduce(0) { $0 + $1.state.uncommittedBytes }
        let byID = Dictionary(uniqueKeysWithValues: tasks.map { ($0.id, $0) })
        let offsets = states.offsetSums.map { id, sum in
            let ends = byID[id]?.cursors.map(\.endOffset) ?? [nil]
            let end = ends.contains(nil) ? nil : ends.reduce(Int64(0)) { $0.saturatingAdd($1 ?? 0) }
            return TaskOffsets(task: id, offset: sum, endOffset: end.map { max($0, sum) })
        }
        report(.progress(metrics, offsets))
    }
}
