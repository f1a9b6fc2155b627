/// A factory for the custom backend of a state store (Kafka's `StoreSupplier` and `DslStoreSuppliers`, KIP-954).
///
///     let supplier = StoreSupplier("metered") { store in MeteredBackend(store.base, name: store.name) }
///
/// Every kind of store keeps ordered bytes in a ``StateBackend``, so one supplier serves key-value, window, session and
/// versioned stores. The library still provides the serdes, the record cache, the changelog and the transactions. A
/// supplier can return a backend of its own, or a backend that decorates ``Store/base``.
public struct StoreSupplier: Hashable, Sendable {
    /// The description of the store for which a task opens a backend.
    public struct Store {
        /// The name of the store.
        public let name: String
        /// The absolute path of the task's state directory, or nil in the test driver and in the simulator.
        ///
        /// The stores of a task share the directory, so name all files after the store. Keep all files in the
        /// directory, because the runtime deletes it when the task's state is corrupt or obsolete.
        public let directory: String?
        /// The backend that the store would use without this supplier. The task closes this backend, so its `close`
        /// method has no effect.
        public let base: any StateBackend
    }

    /// The name that identifies the supplier. Suppliers with the same name are equal.
    public let name: String
    private let openBackend: @Sendable (Store) throws -> any StateBackend

    /// Creates a supplier. Each task calls `openBackend` once for each store that uses the supplier, and later closes
    /// the returned backend. Several threads can call `openBackend` at the same time. If it throws a
    /// ``StateStoreError`` of the kind `corrupt`, the runtime deletes the directory and tries again. Any other error
    /// stops the task.
    public init(
        _ name: String, openBackend: @escaping @Sendable (Store) throws -> any StateBackend
    ) {
        self.name = name
        self.openBackend = openBackend
    }

    /// Returns true if the suppliers have the same name.
    public static func == (a: Self, b: Self) -> Bool { a.name == b.name }

    /// Hashes the name of the supplier.
    public func hash(into hasher: inout Hasher) { hasher.combine(name) }

    func open(store: String, directory: String?, base: any StateBackend) throws(StateStoreError)
        -> any StateBackend
    {
        do {
            return try openBackend(
                Store(name: store, directory: directory, base: BorrowedBackend(base)))
        } catch {
            throw error as? StateStoreError
                ?? StateStoreError(.io, "The supplier \(name) cannot open store \(store): \(error)")
        }
    }
}

/// A view of a backend that has another owner, so that `close` must leave the backend open.
private final class BorrowedBackend: StateBackend {
    private let base: any StateBackend

    init(_ base: any StateBackend) { self.base = base }

    func openKeyspace(named name: String) throws(StateStoreError) -> Int {
        try base.openKeyspace(named: name)
    }

    func value(for key: [UInt8], in keyspace: Int) throws(StateStoreError) -> [UInt8]? {
        try base.value(for: key, in: keyspace)
    }

    func scan(_ range: ByteRange, in keyspace: Int, reversed: Bool, limit: Int)
        throws(StateStoreError) -> [(key: [UInt8], value: [UInt8])]
    {
        try base.scan(range, in: keyspace, reversed: reversed, limit: limit)
    }

    func write(_ mutations: [StateMutation]) throws(StateStoreError) { try base.write(mutations) }

    func close() {}
}
