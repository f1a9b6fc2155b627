internal import StreamsCore

/// The methods that serve interactive queries. Queries run between records, so they never see a partial update.
extension StreamThread {
    /// Runs `read` on a store of a task, or on a global store if `id` is nil.
    func query<Store, Value>(
        _ name: String, task id: StreamTaskID?, options query: QueryOptions,
        read: (Store) throws -> Value
    ) throws -> QueryResult<Value> {
        func queryStore(_ subtopology: Subtopology, _ state: TaskState, mode: StoreAccess.Mode)
            throws
            -> Value
        {
            guard let store: Store = subtopology.store(named: name, in: state, mode: mode) else {
                throw QueryError(
                    .unknownStore,
                    "Store \(name) is not a \(Store.self). Use the types with which the store was defined."
                )
            }
            return try read(store)
        }
        guard let id else {
            guard let global, global.isLoaded || query.allowsStaleReads else {
                throw QueryError(.restoring, "Global store \(name) is still loading. Retry later.")
            }
            let value = try queryStore(global.task.subtopology, global.task.state, mode: .readOnly)
            return QueryResult(value: value, partition: -1, isStale: !global.isLoaded, position: [])
        }
        guard let task = tasks.first(where: { $0.id == id }) else {
            throw QueryError.notPresentError(name, id)
        }
        let position = inputPositions(of: task)
        try checkQueryOptions(query, of: task, store: name, at: position)
        // Under exactly-once, the uncommitted writes of a running task can still be aborted.
        let isCommittedOnly = context.settings.isExactlyOnce && task.phase == .running
        let value = try queryStore(
            task.subtopology, task.state, mode: isCommittedOnly ? .committed : .readOnly)
        return QueryResult(
            value: value, partition: id.partition, isStale: task.phase != .running,
            position: position)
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

    private func checkQueryOptions(
        _ query: QueryOptions, of task: ManagedTask, store: String, at position: [InputPosition]
    )
        throws(QueryError)
    {
        let subject = "Partition \(task.id.partition) of store \(store)"
        if task.phase != .running {
            guard query.allowsStaleReads else {
                throw task.role == .active
                    ? QueryError(
                        .restoring,
                        "\(subject) is restoring. Retry the query later, or allow stale reads.")
                    : QueryError(
                        .standby,
                        "\(subject) is a standby. Query the active host, or allow stale reads.")
            }
            guard
                task.role == .active
                    || task.state.store(named: store)?.descriptor.changelogTopic != nil
            else {
                throw QueryError(
                    .notPresent,
                    "\(subject) has no changelog, so only the active host has its contents.")
            }
            if let limit = query.maxLag,
                task.cursors.contains(where: { $0.progress.lag ?? .max > limit })
            {
                throw QueryError(.notUpToBound, "\(subject) lags by more than \(limit) offsets.")
            }
        }
        let topics = context.inputTopics[task.id.subtopology] ?? []
        for bound in query.positionBound
        where bound.partition == task.id.partition && topics.contains(bound.topic) {
            guard position.contains(where: { $0.topic == bound.topic && $0.offset >= bound.offset })
            else {
                throw QueryError(
                    .notUpToBound, "\(subject) has not reached the required position \(bound).")
            }
        }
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
