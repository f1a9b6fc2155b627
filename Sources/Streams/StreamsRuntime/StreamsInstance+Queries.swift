internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import Serialization
package import StreamsCore

extension StreamsInstance {
    /// Runs `read` on the thread that has the task, or on any thread for a global store. `then` runs exactly once, on
    /// the control loop.
    package func query<Store: SendableMetatype, Value>(
        _ name: String, task: StreamTaskID?, options: QueryOptions,
        read: @escaping @Sendable (Store) throws -> Value,
        then: @escaping (Result<QueryResult<Value>, any Error>) -> Void
    ) {
        guard isActive else {
            return then(
                .failure(
                    QueryError(
                        .notRunning,
                        "The store cannot be queried, because the application is \(state).")))
        }
        let owner = task.map { id in status.update { $0.stateOwners[id] } } ?? threads.keys.min()
        guard let handle = owner.flatMap({ threads[$0] }) else {
            return then(
                .failure(
                    task.map { QueryError.notPresentError(name, $0) }
                        ?? QueryError(
                            .notRunning, "The application is starting. Retry the query later.")))
        }
        var timer: TimerID?
        let finish = { [loop] (result: Result<QueryResult<Value>, any Error>) in
            guard let pending = timer.take() else { return }
            loop.cancelTimer(pending)
            then(result)
        }
        timer = loop.scheduleTimer(at: loop.now + options.timeout) {
            finish(
                .failure(
                    QueryError(.timedOut, "The thread that has store \(name) is busy. Retry later.")
                ))
        }
        let completion = LoopBound(finish, on: loop)
        let query = PendingQuery(store: name, task: task, options: options, read: read) { result in
            completion.post { $0(result) }
        }
        handle.cell.post { cell in
            guard let thread = cell.thread else {
                let error = QueryError(
                    .notRunning, "The thread that has store \(name) has stopped.")
                return query.complete(.failure(error))
            }
            thread.run(query)
        }
    }
}

extension TopologyPlan {
    /// Returns the sub-topology of a store. The sub-topology's ID is negative for a global store.
    package func subtopology<Store>(ofStore name: String, as type: Store.Type) throws(QueryError)
        -> Subtopology
    {
        let all = subtopologies + (global.map { [$0] } ?? [])
        guard let found = all.first(where: { $0.stores.contains { $0.configuration.name == name } })
        else {
            let names = all.flatMap(\.stores).map(\.configuration.name).sorted()
            throw QueryError(
                .unknownStore, "The topology has no store \(name). Its stores are \(names).")
        }
        guard found.definitions[name]?.storeType == ObjectIdentifier(type) else {
            throw QueryError(
                .unknownStore,
                "Store \(name) is not a \(type). Use the types with which the store was defined.")
        }
        return found
    }
}

extension InstanceStatus.Values {
    /// Returns the partition and the hosts of a key. `partition` maps a partition count to the key's partition. If it
    /// is nil, the key is hashed as a producer does by default.
    package func locate<Store, Key>(
        _ key: Key, inStore name: String, of subtopology: Subtopology, as type: Store.Type,
        partition: ((Int32) -> Int32)?
    ) throws -> KeyLocation {
        guard let serde: Serde<Key> = subtopology.definitions[name]?.keySerde(of: type) else {
            throw QueryError(
                .unknownStore,
                "Store \(name) is not a \(Store.self). Use the types with which the store was defined."
            )
        }
        let topics = inputTopics[subtopology.id] ?? []
        guard let first = topics.first, let count = topics.compactMap({ partitionCounts[$0] }).max()
        else {
            throw QueryError(
                .notRunning, "The partitions of store \(name) are not known yet. Retry later.")
        }
        let number =
            try partition?(Int32(clamping: count))
            ?? Murmur2.partition(
                of: SharedBytes(
                    serde.serialize(key, context: SerializationContext(topic: first, isKey: true))),
                among: count)
        func containsPartition(_ partitions: [String: Set<Int32>]) -> Bool {
            topics.contains { partitions[$0]?.contains(number) == true }
        }
        return KeyLocation(
            partition: number,
            activeHost: hosts.first { containsPartition($0.activePartitions) }?.host,
            standbyHosts: hosts.filter { containsPartition($0.standbyPartitions) }.map(\.host))
    }

    /// Returns the sorted IDs of the tasks of `subtopology` whose state is open on this instance.
    package func localTasks(of subtopology: Subtopology) -> [StreamTaskID] {
        stateOwners.keys.filter { $0.subtopology == subtopology.id }.sorted()
    }
}
