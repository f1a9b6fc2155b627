internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// An interactive query of one store, which can move between event loops.
struct PendingQuery<Store: SendableMetatype, Value: Sendable>: Sendable {
    let store: String
    /// The task that has the store, or nil for a global store.
    let task: StreamTaskID?
    let options: QueryOptions
    let read: @Sendable (Store) throws -> Value
    /// Receives the result exactly once, on any event loop.
    let complete: @Sendable (Result<QueryResult<Value>, any Error>) -> Void
}

/// The methods that serve interactive queries. A query runs between records, on the event loop that owns the task's
/// stores, so it never sees a partial update.
extension StreamThread {
    /// Runs a query between two loop iterations, or forwards it to the state updater if the updater has the task.
    func run<Store, Value>(_ query: PendingQuery<Store, Value>) {
        betweenIterations { [self] in runOrForward(query) }
    }

    private func runOrForward<Store, Value>(_ query: PendingQuery<Store, Value>) {
        guard let task = tasks.first(where: { $0.id == query.task }), task.isWithUpdater,
            let updater
        else { return query.complete(Result { try runLocally(query) }) }
        let thread = LoopBound(self, on: runtime.loop)
        updater.post { [id = task.id, context] updater in
            // If the updater has just returned the task, the task reaches the thread before this query does.
            guard let restoration = updater.restoration(of: id) else {
                return thread.post { $0.run(query) }
            }
            query.complete(Result { try query.readStale(from: restoration, context) })
        }
    }

    private func runLocally<Store, Value>(_ query: PendingQuery<Store, Value>) throws
        -> QueryResult<Value>
    {
        guard let id = query.task else {
            guard let global, global.isLoaded || query.options.allowsStaleReads else {
                throw QueryError(
                    .restoring, "Global store \(query.store) is still loading. Retry later.")
            }
            let value = try query.readStore(
                of: global.task.subtopology, in: global.task.state, mode: .readOnly)
            return QueryResult(value: value, partition: -1, isStale: !global.isLoaded, position: [])
        }
        guard let task = tasks.first(where: { $0.id == id }) else {
            throw QueryError.notPresentError(query.store, id)
        }
        guard task.phase == .running else {
            return try query.readStale(from: task.restoration, context)
        }
        let position = inputPositions(of: task)
        try query.checkPositionBound(of: id, at: position, context)
        // Under exactly-once, the uncommitted writes of a running task can still be aborted.
        let value = try query.readStore(
            of: task.subtopology, in: task.state,
            mode: context.settings.isExactlyOnce ? .committed : .readOnly)
        return QueryResult(
            value: value, partition: id.partition, isStale: false, position: position)
    }

    private func inputPositions(of task: ManagedTask) -> [InputPosition] {
        guard let active = task.active else { return [] }
        return active.inputTopics.enumerated().compactMap { input, topic in
            let next =
                context.settings.isExactlyOnce || active.hasPendingAsyncCalls
                ? task.committed.first { $0.topic == topic }?.offset
                : active.nextOffset(ofInput: input)
            guard let next, next > 0 else { return nil }
            return InputPosition(topic: topic, partition: task.id.partition, offset: next - 1)
        }
    }
}

extension PendingQuery {
    fileprivate func readStore(
        of subtopology: Subtopology, in state: TaskState, mode: StoreAccess.Mode
    )
        throws -> Value
    {
        guard let found: Store = subtopology.store(named: store, in: state, mode: mode) else {
            throw QueryError(
                .unknownStore,
                "Store \(store) is not a \(Store.self). Use the types with which the store was defined."
            )
        }
        return try read(found)
    }

    /// Reads the store of a standby task, or of an active task that is not running yet.
    fileprivate func readStale(from task: TaskRestoration, _ context: InstanceContext) throws
        -> QueryResult<Value>
    {
        let subject = describeStore(in: task.id)
        guard options.allowsStaleReads else {
            throw task.role == .active
                ? QueryError(
                    .restoring,
                    "\(subject) is restoring. Retry the query later, or allow stale reads.")
                : QueryError(
                    .standby,
                    "\(subject) is a standby. Query the active host, or allow stale reads.")
        }
        guard
            task.role == .active || task.state.store(named: store)?.descriptor.changelogTopic != nil
        else {
            throw QueryError(
                .notPresent,
                "\(subject) has no changelog, so only the active host has its contents.")
        }
        if let limit = options.maxLag,
            task.cursors.contains(where: { $0.progress.lag ?? .max > limit })
        {
            throw QueryError(.notUpToBound, "\(subject) lags by more than \(limit) offsets.")
        }
        try checkPositionBound(of: task.id, at: [], context)
        let value = try readStore(of: task.subtopology, in: task.state, mode: .readOnly)
        return QueryResult(value: value, partition: task.id.partition, isStale: true, position: [])
    }

    fileprivate func checkPositionBound(
        of task: StreamTaskID, at position: [InputPosition], _ context: InstanceContext
    ) throws(QueryError) {
        let topics = context.inputTopics[task.subtopology] ?? []
        for bound in options.positionBound
        where bound.partition == task.partition && topics.contains(bound.topic) {
            guard position.contains(where: { $0.topic == bound.topic && $0.offset >= bound.offset })
            else {
                throw QueryError(
                    .notUpToBound,
                    "\(describeStore(in: task)) has not reached the required position \(bound).")
            }
        }
    }

    private func describeStore(in task: StreamTaskID) -> String {
        "Partition \(task.partition) of store \(store)"
    }
}

extension QueryError {
    static func notPresentError(_ store: String, _ task: StreamTaskID) -> QueryError {
        QueryError(
            .notPresent,
            "Partition \(task.partition) of store \(store) is not local. Locate the key, and query its host."
        )
    }
}
