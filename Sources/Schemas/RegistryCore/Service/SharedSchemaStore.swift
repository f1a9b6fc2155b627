internal import Synchronization

/// The store of a registry instance. The instance's event loop changes it, and any thread may read it.
public final class SharedSchemaStore: Sendable {
    let state = Mutex(SchemaStore())

    public init() {}

    /// Runs a short query while holding the store's lock.
    public func read<Result: Sendable>(_ query: (SchemaStore) -> Result) -> Result {
        state.withLock { query($0) }
    }

    /// A copy of the current state, which is made in constant time.
    public var snapshot: SchemaStore { read { $0 } }
}
