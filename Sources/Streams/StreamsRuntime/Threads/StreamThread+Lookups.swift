internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The schedule of a thread's metadata, offset and purge requests. At most one request of each kind is in flight.
struct RequestSchedule {
    enum Kind { case metadata, committedOffsets, standbyLimits, endOffsets, inputEnds, purge }

    /// The time without progress after which a thread logs what it is waiting for.
    static let warningDelay = Duration.seconds(15)

    var notBefore: [Kind: Instant] = [:]
    var nextMetadataRefresh = Instant.zero
    var lastFailure: ClientError?
    /// The committed offsets of repartition topics, below which records can be deleted.
    var purgeableOffsets: [TopicPartition: Int64] = [:]
    /// The time since which each task has been waiting for its state.
    var waitingSince: [StreamTaskID: Instant] = [:]
    /// The sum of the positions in all restoring changelogs, and the time at which the sum last changed.
    var restoreProgress: (sum: Int64, time: Instant) = (0, .zero)

    func isDue(_ kind: Kind, now: Instant) -> Bool { now >= notBefore[kind] ?? .zero }

    mutating func hasWaitedTooLong(for task: StreamTaskID, now: Instant) -> Bool {
        waitingSince[task] = waitingSince[task] ?? now
        return now - (waitingSince[task] ?? now) >= Self.warningDelay
    }
}

/// The requests with which a thread opens its tasks and maintains its topics.
extension StreamThread {
    private static let metadataRefreshInterval = Duration.seconds(30)

    func startLookups(_ producer: ThreadProducer) throws {
        guard phase == .running else { return }
        if lookups.isDue(.metadata, now: now) { fetchMetadata() }
        // A previous producer of this thread may have an open transaction until the new producer is ready.
        if lookups.isDue(.committedOffsets, now: now), producer.isReady { fetchCommittedOffsets() }
        if lookups.isDue(.standbyLimits, now: now) { fetchStandbyLimits() }
        if lookups.isDue(.endOffsets, now: now) { fetchEndOffsets() }
        if lookups.isDue(.inputEnds, now: now) { confirmQuietInputs() }
        if lookups.isDue(.purge, now: now), !lookups.purgeableOffsets.isEmpty {
            purgeRepartitionTopics()
        }
        try checkOpeningTasks()
    }

    /// Returns the callback of a request. `apply` returns the time until the next request of this kind.
    private func makeLookupCompletion<Value>(
        of kind: RequestSchedule.Kind, action: String,
        apply: @escaping (StreamThread, Value) -> Duration
    ) -> (Result<Value, ClientError>) -> Void {
        lookups.notBefore[kind] = .distantFuture
        let complete = { [weak self] (result: Result<Value, ClientError>) in
            guard let self, phase != .stopped else { return }
            var delay = retryBackoff
            switch result {
            case .success(let value): delay = apply(self, value)
            case .failure(let error) where error.isTransient: lookups.lastFailure = error
            case .failure(let error) where kind == .purge:
                log.warn(.purgeFailed, "Failed to \(action): \(error)")
                delay = options.repartitionPurgeInterval
            case .failure(let error):
                if phase == .running { pendingError = error.threadError(failingTo: action) }
            }
            lookups.notBefore[kind] = now + delay
            wake()
        }
        return { [weak self] result in self?.betweenIterations { complete(result) } }
    }

    var groupID: Identifier { Identifier(context.settings.applicationID) }
    private var retryBackoff: Duration { context.settings.client(.admin).retryBackoff }

    private func fetchMetadata() {
        let waiting = tasks.filter { $0.phase == .awaitingMetadata || !$0.hasCheckedTopicIDs }
        guard !waiting.isEmpty || global?.hasMetadata == false || now >= lookups.nextMetadataRefresh
        else { return }
        let topics = Set(context.inputTopics.values.joined()).union(global?.task.topics ?? [])
            .union(context.plan.merged.changelogTopics.map(\.name))
        let done = makeLookupCompletion(of: .metadata, action: "fetch topic metadata") {
            (thread, topics: [String: TopicDescription]) in
            thread.applyTopicMetadata(topics)
        }
        cluster.fetchTopics(topics.sorted(), then: done)
    }

    /// Records the IDs of the changelog topics in the stores, and invalidates the cursors of topics that were
    /// recreated. Returns false if a topic is missing.
    @discardableResult
    private func checkTopicIDs(
        of task: StreamTaskID, state: TaskState, cursors: [ChangelogCursor],
        in topics: [String: TopicDescription]
    ) -> Bool {
        var isComplete = true
        for store in state.stores {
            guard let topic = store.descriptor.changelogTopic else { continue }
            guard let id = topics[topic]?.id.uuid else {
                isComplete = false
                continue
            }
            if store.changelogTopicID == .zero { store.changelogTopicID = id }
            for cursor in cursors where cursor.partition.topic.text == topic {
                cursor.topicID = TopicID(store.changelogTopicID)
                cursor.checkTopicID(TopicID(id))
            }
            // A running task has no cursors. The task keeps its local state, which is now the only copy.
            guard cursors.isEmpty, id != .zero, id != store.changelogTopicID else { continue }
            log.warn(
                .changelogRecreated, about: LogFields(task: task, store: store.name, topic: topic),
                "Topic \(topic) was deleted and created again. Store \(store.name) will lose its earlier "
                    + "contents when its task restarts or moves.")
        }
        return isComplete
    }

    private func applyTopicMetadata(_ topics: [String: TopicDescription]) -> Duration {
        let counts = topics.mapValues(\.partitions.count)
        updater?.post { [ids = topics.mapValues(\.id)] in $0.checkTopicIDs(ids) }
        for task in tasks
        where !task.isWithUpdater
            && checkTopicIDs(of: task.id, state: task.state, cursors: task.cursors, in: topics)
        {
            task.hasCheckedTopicIDs = true
        }
        context.status.update { $0.partitionCounts.merge(counts) { $1 } }
        for task in tasks where task.role == .active && task.hasCheckedTopicIDs {
            updateInputPartitions(
                of: task, inputTopics: context.inputTopics[task.id.subtopology] ?? [],
                metadata: topics)
        }
        global?.addPartitions(counts, id: states.globalID, uncommittedBytesMax: restoreBatchBytes) {
            [runtime] in
            runtime.loop.wallTime.rawValue
        }
        if let global {
            checkTopicIDs(
                of: states.globalID, state: global.task.state, cursors: global.cursors, in: topics)
        }
        let isComplete = context.inputTopics.values.joined().allSatisfy { counts[$0] != nil }
        let interval = min(Self.metadataRefreshInterval, context.settings.client.metadataMaxAge)
        lookups.nextMetadataRefresh = now + (isComplete ? interval : .seconds(1))
        return retryBackoff
    }

    private func fetchCommittedOffsets() {
        let waiting = tasks.filter { $0.phase == .awaitingCommittedOffsets }
        guard !waiting.isEmpty else { return }
        let done = makeLookupCompletion(
            of: .committedOffsets, action: "fetch the committed offsets"
        ) {
            (thread, offsets: [TopicPartition: CommittedOffset]) in
            for task in waiting {
                task.setCommitted(offsets, lastKnown: thread.lastInputOffsets)
                task.phase = task.cursors.isEmpty ? .restoring : .awaitingEndOffsets
            }
            return .zero
        }
        cluster.committedOffsets(
            of: groupID, partitions: waiting.flatMap(\.partitions), requireStable: true, then: done)
    }

    /// Fetches the committed offsets that limit how far standby tasks may restore stores from source topics.
    private func fetchStandbyLimits() {
        let standbys = tasks.filter { $0.role != .active && !$0.sourceChangelogs.isEmpty }
        let partitions = standbys.flatMap(\.sourceChangelogs)
        guard !partitions.isEmpty else { return }
        let done = makeLookupCompletion(of: .standbyLimits, action: "fetch the committed offsets") {
            (thread, offsets: [TopicPartition: CommittedOffset]) in
            for task in standbys { thread.limitSourceTopics(of: task, to: offsets) }
            return .seconds(1)
        }
        cluster.committedOffsets(
            of: groupID, partitions: partitions, requireStable: true, then: done)
    }

    private func fetchEndOffsets() {
        var groups = tasks.filter { $0.phase == .awaitingEndOffsets }.map {
            (task: Optional($0), cursors: $0.cursors)
        }
        if let global, !global.isLoaded, global.hasMetadata,
            global.cursors.contains(where: { $0.endOffset == nil })
        {
            groups.append((nil, global.cursors))
        }
        guard !groups.isEmpty else { return }
        let done = makeLookupCompletion(
            of: .endOffsets, action: "fetch the end offsets of changelogs"
        ) {
            (thread, offsets: [TopicPartition: Int64]) in
            var delay = Duration.zero
            for (task, cursors) in groups {
                guard cursors.allSatisfy({ offsets[$0.partition] != nil }) else {
                    delay = thread.retryBackoff
                    continue
                }
                for cursor in cursors {
                    // A committed offset can be beyond the end of a source topic that was recreated.
                    cursor.endOffset = offsets[cursor.partition].map {
                        min($0, cursor.endOffset ?? .max)
                    }
                }
                task?.phase = .restoring
                thread.emitChangelogEvents(StreamsEvent.restoreStarted, for: cursors)
            }
            return delay
        }
        cluster.fetchEndOffsets(of: groups.flatMap(\.cursors).map(\.partition), then: done)
    }

    /// Fetches the high watermarks of the inputs, so that the wall clock advances stream time only while a task has
    /// read all records. The lag in the last fetch response is also zero during an outage or an open transaction.
    private func confirmQuietInputs() {
        guard let timeout = context.settings.processing.quietInputTimeout else { return }
        let idle = tasks.filter { $0.phase == .running && $0.buffers.allSatisfy { $0.lag == 0 } }
        guard !idle.isEmpty else { return }
        let requestTime = wallTime
        let done = makeLookupCompletion(of: .inputEnds, action: "fetch the end offsets of inputs") {
            (thread, ends: [TopicPartition: Int64]) in
            for task in idle
            where task.buffers.allSatisfy({ $0.position ?? -1 >= ends[$0.partition] ?? .max }) {
                task.active?.inputCompleteTime = requestTime
            }
            return max(min(timeout, .seconds(1)) / 2, thread.retryBackoff)
        }
        cluster.fetchEndOffsets(of: idle.flatMap(\.partitions), then: done)
    }

    private func purgeRepartitionTopics() {
        let offsets = lookups.purgeableOffsets
        let done = makeLookupCompletion(
            of: .purge, action: "delete processed records from repartition topics"
        ) {
            (thread, starts: [TopicPartition: Int64]) in
            thread.lookups.purgeableOffsets = thread.lookups.purgeableOffsets.filter {
                starts[$0] ?? -1 < $1
            }
            return max(thread.options.repartitionPurgeInterval, thread.retryBackoff)
        }
        cluster.deleteRecords(before: offsets, then: done)
    }

    /// Reports tasks that do not start, and throws once a task has waited for the brokers for `task.timeout.ms`.
    private func checkOpeningTasks() throws(ApplicationError) {
        if let global, !global.hasMetadata, now - global.openTime >= .seconds(1) {
            let known = Set(global.cursors.map(\.partition.topic.text))
            let problem =
                "Global topics \(global.task.topics.filter { !known.contains($0) }) are missing or unreachable."
            guard now - global.openTime < options.missingTopicTimeout else {
                throw ApplicationError(
                    .missingTopics, "\(problem) Create the topics, and start the application again."
                )
            }
            log.warn(.topicsMissing, about: LogFields(task: states.globalID), problem)
        }
        for task in tasks where task.phase != .restoring && task.phase != .running {
            guard now - task.openTime >= RequestSchedule.warningDelay else { continue }
            let topics =
                task.phase == .awaitingEndOffsets
                    || (!task.hasCheckedTopicIDs && !task.cursors.isEmpty)
                ? task.cursors.map(\.partition.topic.text)
                : context.inputTopics[task.id.subtopology] ?? []
            let problem =
                "Task \(task.id) cannot start, because the partitions or offsets of \(topics) are not available."
                + (lookups.lastFailure.map { " The last error was: \($0)" } ?? "")
            guard now - task.openTime < options.taskTimeout else {
                throw ApplicationError(.timedOut, problem)
            }
            log.warn(.taskWaiting, about: LogFields(task: task.id), problem)
        }
        let restoring =
            (global?.isLoaded == false ? global?.cursors.map(\.progress) ?? [] : [])
            + tasks.filter { $0.role == .active }.flatMap(\.progress.changelogs)
        let sum = restoring.reduce(Int64(0)) { $0 &+ ($1.offset ?? 0) }
        guard let behind = restoring.first(where: { ($0.lag ?? 0) > 0 }),
            sum == lookups.restoreProgress.sum
        else { return lookups.restoreProgress = (sum, now) }
        guard now - lookups.restoreProgress.time >= RequestSchedule.warningDelay else { return }
        log.warn(
            .restorationStalled, about: LogFields(behind),
            "Store \(behind.store) of task \(behind.task) is waiting at offset \(behind.offset ?? 0) of "
                + "\(TopicPartition(Identifier(behind.topic), behind.partition)). The partition is unavailable or "
                + "has an open transaction.")
    }
}
