/// The stores of one task, which commit and abort together (Kafka's `ProcessorStateManager`).
///
/// Writes stay in memory until `commit` passes them to the backend in one atomic batch, together with the changelog
/// offsets. The backend's contents therefore always match its offsets, and a crash never requires a full restore. A
/// store with a supplier has its own backend, which holds that store's offsets.
package final class TaskState {
    /// The stores in topology order.
    package let stores: [ByteStore]
    package let context: StoreContext
    private let groups: [BackendGroup]
    /// All backends in the order in which they were opened. A backend can use the backends before it.
    private let backends: [any StateBackend]

    /// The stores that share a backend.
    private struct BackendGroup {
        let backend: any StateBackend
        let metadataKeyspace: Int
        var stores: [ByteStore] = []

        init(_ backend: any StateBackend) throws(StateStoreError) {
            self.backend = backend
            // This keyspace name cannot collide with a store's name, which never contains a colon.
            metadataKeyspace = try backend.openKeyspace(named: ":metadata")
        }

        mutating func open(_ descriptor: StoreDescriptor, context: StoreContext)
            throws(StateStoreError) -> ByteStore
        {
            let name = descriptor.configuration.name
            let keyspace = try Keyspace(named: name, in: backend)
            var metadata = StoreMetadata()
            if let bytes = try backend.value(for: Array(name.utf8), in: metadataKeyspace) {
                guard let decoded = StoreMetadata.decode(bytes) else { throw keyspace.corruption }
                metadata = decoded
            }
            let store = ByteStore(
                descriptor, keyspace: keyspace, metadata: metadata, context: context)
            stores.append(store)
            return store
        }
    }

    /// Opens the stores. Persistent stores use `persistentBackend`, or an in-memory backend if it is nil. The `close`
    /// method closes the backend. If this initializer throws, the caller must close the backend. `directory` is the
    /// task's directory, which store suppliers receive.
    package init(
        stores descriptors: [StoreDescriptor], persistentBackend: (any StateBackend)?,
        directory: String? = nil
    ) throws(StateStoreError) {
        let context = StoreContext()
        var builtIn = [try BackendGroup(InMemoryBackend())]
        // The persistent backend commits first, because the in-memory backend cannot fail to write.
        if let persistentBackend { builtIn.insert(try BackendGroup(persistentBackend), at: 0) }
        var custom: [BackendGroup] = []
        var supplied: [any StateBackend] = []
        var stores: [ByteStore] = []
        do {
            for descriptor in descriptors {
                let configuration = descriptor.configuration
                let index = configuration.isPersistent ? 0 : builtIn.count - 1
                guard !configuration.suppliers.isEmpty else {
                    stores.append(try builtIn[index].open(descriptor, context: context))
                    continue
                }
                var backend = builtIn[index].backend
                for supplier in configuration.suppliers {
                    backend = try supplier.open(
                        store: configuration.name, directory: directory, base: backend)
                    supplied.append(backend)
                }
                var group = try BackendGroup(backend)
                stores.append(try group.open(descriptor, context: context))
                custom.append(group)
            }
        } catch {
            guard let closeError = Self.close(supplied) else { throw error }
            throw StateStoreError(
                error.kind, "\(error) A store also failed to close: \(closeError)")
        }
        self.context = context
        self.stores = stores
        groups = custom + builtIn
        backends = builtIn.map(\.backend) + supplied
    }

    package func store(named name: String) -> ByteStore? { stores.first { $0.name == name } }

    /// The estimated memory of the uncommitted writes, excluding the record caches. The stream thread commits early to
    /// keep this memory within its limit.
    package var uncommittedBytes: Int { stores.reduce(0) { $0 + $1.keyspace.uncommittedBytes } }

    /// Connects the stores to an active task.
    package func activate(changelog: (any ChangelogWriter)?, cacheBudget: CacheBudget?) {
        context.changelog = changelog
        for store in stores { store.enableCache(budget: cacheBudget) }
    }

    /// Disconnects the stores from their active task, and discards the contents of the caches.
    package func deactivate() {
        activate(changelog: nil, cacheBudget: nil)
        for store in stores { store.flushListener = nil }
    }

    /// Flushes the record caches in topology order. Processors that receive flushed entries can write to a store
    /// that was already flushed, so this method repeats until no cache has dirty entries.
    package func flushCaches() throws {
        let passLimit = 100
        for _ in 0..<passLimit {
            for store in stores { try store.flushCache() }
            if stores.allSatisfy({ $0.cache?.dirtyBytes ?? 0 == 0 }) { return }
        }
        throw StateStoreError(
            .unsupported,
            "The record caches still have writes after \(passLimit) flushes, because a processor writes to a cached "
                + "store whenever that store is flushed. Disable caching for the store.")
    }

    /// Commits the changelog offsets and all writes that the caches have flushed. If this method throws, the caller
    /// must close the task.
    package func commit() throws(StateStoreError) {
        for group in groups {
            var batch: [StateMutation] = []
            for store in group.stores {
                try store.checkOpen()
                try store.appendCommitMutations(to: &batch)
                guard store.metadata != store.committedMetadata else { continue }
                batch.append(
                    .put(
                        keyspace: group.metadataKeyspace, key: Array(store.name.utf8),
                        value: store.metadata.encoded))
            }
            if !batch.isEmpty { try group.backend.write(batch) }
            for store in group.stores { store.didCommit() }
        }
    }

    /// Discards all writes and offsets since the last commit.
    package func abort() {
        for store in stores { store.abort() }
    }

    /// Deletes all entries and offsets, for example after a changelog offset was out of range.
    package func wipe() throws(StateStoreError) {
        abort()
        for group in groups {
            let keyspaces = group.stores.map(\.keyspace.identifier) + [group.metadataKeyspace]
            try group.backend.write(
                keyspaces.map { .deleteRange(keyspace: $0, range: ByteRange()) })
            for store in group.stores {
                store.metadata = StoreMetadata()
                store.didCommit()
            }
        }
    }

    /// Discards the uncommitted writes and closes the backends.
    package func close() throws(StateStoreError) {
        abort()
        deactivate()
        for store in stores { store.isClosed = true }
        if let error = Self.close(backends) { throw error }
    }

    /// Closes all backends in reverse order, even if some of them fail. Returns the first error.
    private static func close(_ backends: [any StateBackend]) -> StateStoreError? {
        var firstError: StateStoreError?
        for backend in backends.reversed() {
            do {
                try backend.close()
            } catch {
                firstError = firstError ?? error
            }
        }
        return firstError
    }
}
