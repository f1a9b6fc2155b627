public import StreamsCore
public import StreamsRuntime

/// A kind of store that interactive queries can read.
public protocol QueryableStore: SendableMetatype {
    /// The type of the store's keys.
    associatedtype Key
}

extension KeyValueStore: QueryableStore {}
extension WindowStore: QueryableStore {}
extension SessionStore: QueryableStore {}
extension VersionedStore: QueryableStore {}

extension StreamsApplication {
    /// Returns the handle for querying a store (KIP-67, KIP-796).
    ///
    /// ```swift
    /// let counts = try application.store(named: "counts", as: KeyValueStore<String, Int64>.self)
    /// let count = try await counts.get("kafka").value
    /// ```
    ///
    /// - Throws: `QueryError` of the kind `unknownStore`.
    public func store<Store>(
        named name: String, as type: Store.Type, options: QueryOptions = QueryOptions()
    )
        throws -> StoreQuery<Store>
    {
        let subtopology = try plan.subtopology(ofStore: name, as: type)
        return StoreQuery(application: self, name: name, subtopology: subtopology, options: options)
    }

    /// Returns the handle for querying the store that `definition` describes.
    /// - Throws: `QueryError` of the kind `unknownStore`.
    public func store<Store>(
        _ definition: StoreDefinition<Store>, options: QueryOptions = QueryOptions()
    )
        throws -> StoreQuery<Store>
    {
        try store(named: definition.name, as: Store.self, options: options)
    }

    /// The partitions assigned to each instance that sets `application.server`, as of the last heartbeat response.
    public var hosts: [HostAssignment] { status.current.hosts }
}

/// The handle for reading the local partitions of one store. The handle stays valid across rebalances.
///
/// A query runs on the thread of its task, between two records. A standby or restoring task runs its queries on the
/// state updater thread. Under exactly-once, a query sees only committed state.
public struct StoreQuery<Store: QueryableStore>: Sendable {
    let application: StreamsApplication
    let name: String
    let subtopology: Subtopology
    /// The staleness limits and the timeout of this handle's queries.
    public var options: QueryOptions
    /// The function from a key and a partition count to the key's partition. Set it if the producer of the store's
    /// input does not use the default partitioner.
    public var partitioner: (@Sendable (Store.Key, _ partitionCount: Int32) -> Int32)?

    private var isGlobal: Bool { subtopology.id < 0 }

    /// Returns the partition of a key, and the instances that host the partition. For a global store, the partition is
    /// -1.
    /// - Throws: `QueryError` if the partitions are not known yet, or the error of the key serde.
    public func locate(_ key: Store.Key) throws -> KeyLocation {
        if isGlobal {
            return KeyLocation(partition: -1, activeHost: application.localHost, standbyHosts: [])
        }
        return try application.status.current.locate(
            key, inStore: name, of: subtopology, as: Store.self,
            partition: partitioner.map { choose in { choose(key, $0) } })
    }

    /// Runs `body` with one partition of the store. The store is read-only, and processing waits until `body` returns.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde or of `body`.
    public func read<Value>(partition: Int32, _ body: @escaping @Sendable (Store) throws -> Value)
        async throws
        -> QueryResult<Value>
    {
        let task = isGlobal ? nil : StreamTaskID(subtopology: subtopology.id, partition: partition)
        return try await application.onControlLoop { control, done in
            guard let instance = control.instance else {
                throw QueryError(
                    .notRunning,
                    "The application has not started. Call run() before you query a store.")
            }
            instance.query(name, task: task, options: options, read: body, then: done)
        }
    }

    /// Runs `body` with the partition of the store that contains `key`.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde or of `body`.
    public func read<Value>(
        partitionOf key: Store.Key, _ body: @escaping @Sendable (Store) throws -> Value
    )
        async throws -> QueryResult<Value>
    {
        try await read(partition: locate(key).partition, body)
    }

    /// Runs `body` with each local partition, in order. Standby partitions are omitted unless stale reads are allowed.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde or of `body`.
    public func readAll<Value>(_ body: @escaping @Sendable (Store) throws -> Value) async throws
        -> [QueryResult<Value>]
    {
        if isGlobal { return [try await read(partition: -1, body)] }
        let status = application.status.current
        guard status.metrics.state == .running || status.metrics.state == .rebalancing else {
            throw QueryError(
                .notRunning,
                "The store cannot be queried, because the application is \(status.metrics.state).")
        }
        var results: [QueryResult<Value>] = []
        for task in status.localTasks(of: subtopology) {
            try Task.checkCancellation()
            do {
                results.append(try await read(partition: task.partition, body))
            } catch let error as QueryError
                where error.kind == .notPresent || error.kind == .standby
            {
                continue
            }
        }
        return results
    }
}

// MARK: - Queries by key and range

extension StoreQuery {
    /// Returns the value of a key.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func get<Key: Sendable, Value: Sendable>(_ key: Key) async throws -> QueryResult<Value?>
    where Store == KeyValueStore<Key, Value> {
        try await read(partitionOf: key) { try $0.get(key) }
    }

    /// Returns at most `limit` entries per local partition, from `lower` through `upper`. A nil bound means no bound.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func range<Key: Sendable, Value: Sendable>(
        from lower: Key? = nil, through upper: Key? = nil, reversed: Bool = false,
        limit: Int = 10_000
    ) async throws -> [QueryResult<[StoreEntry<Key, Value>]>]
    where Store == KeyValueStore<Key, Value> {
        try await readAll {
            try $0.range(from: lower, through: upper, reversed: reversed).collect(limit: limit)
        }
    }

    /// Returns at most `limit` windows of a key that start within `starts`, in milliseconds since the Unix epoch.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func fetch<Key: Sendable, Value: Sendable>(
        _ key: Key, starts: ClosedRange<Int64> = 0...Int64.max, limit: Int = 10_000
    ) async throws -> QueryResult<[StoreEntry<Windowed<Key>, Value>]>
    where Store == WindowStore<Key, Value> {
        try await read(partitionOf: key) {
            try $0.fetch(key, from: starts.lowerBound, through: starts.upperBound).collect(
                limit: limit)
        }
    }

    /// Returns at most `limit` windows per local partition, for a range of keys and start times.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func fetchAll<Key: Sendable, Value: Sendable>(
        fromKey lower: Key? = nil, throughKey upper: Key? = nil,
        starts: ClosedRange<Int64> = 0...Int64.max,
        limit: Int = 10_000
    ) async throws -> [QueryResult<[StoreEntry<Windowed<Key>, Value>]>]
    where Store == WindowStore<Key, Value> {
        try await readAll {
            try $0.fetchAll(
                fromKey: lower, throughKey: upper, from: starts.lowerBound,
                through: starts.upperBound
            )
            .collect(limit: limit)
        }
    }

    /// Returns at most `limit` sessions of a key that end at or after `earliestEnd` and start by `latestStart`.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func findSessions<Key: Sendable, Value: Sendable>(
        _ key: Key, earliestEnd: Int64 = 0, latestStart: Int64 = .max, limit: Int = 10_000
    ) async throws -> QueryResult<[StoreEntry<Windowed<Key>, Value>]>
    where Store == SessionStore<Key, Value> {
        try await read(partitionOf: key) {
            try $0.findSessions(key, earliestEnd: earliestEnd, latestStart: latestStart).collect(
                limit: limit)
        }
    }

    /// Returns at most `limit` sessions per local partition, for a range of keys and end times.
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func findAllSessions<Key: Sendable, Value: Sendable>(
        fromKey lower: Key? = nil, throughKey upper: Key? = nil,
        ends: ClosedRange<Int64> = 0...Int64.max,
        limit: Int = 10_000
    ) async throws -> [QueryResult<[StoreEntry<Windowed<Key>, Value>]>]
    where Store == SessionStore<Key, Value> {
        try await readAll {
            try $0.findAllSessions(fromKey: lower, throughKey: upper, ends: ends).collect(
                limit: limit)
        }
    }

    /// Returns the version of a key that was valid at `timestamp`, or the latest version by default (KIP-960).
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func get<Key: Sendable, Value: Sendable>(_ key: Key, asOf timestamp: Int64 = .max)
        async throws
        -> QueryResult<VersionedRecord<Value>?> where Store == VersionedStore<Key, Value>
    {
        try await read(partitionOf: key) { try $0.get(key, asOf: timestamp) }
    }

    /// Returns at most `limit` versions of a key that were valid during `times` (KIP-968).
    /// - Throws: `QueryError`, `StateStoreError`, `CancellationError`, or the error of a serde.
    public func versions<Key: Sendable, Value: Sendable>(
        of key: Key, during times: ClosedRange<Int64> = 0...Int64.max, limit: Int = 10_000
    ) async throws -> QueryResult<[VersionedRecord<Value>]>
    where Store == VersionedStore<Key, Value> {
        try await read(partitionOf: key) { try $0.versions(of: key, during: times, limit: limit) }
    }
}
