/// A factory for the persistent backends of one application instance. All threads share one factory.
package protocol StateBackendFactory: Sendable {
    /// Creates a factory whose backends together use about `memoryBytes` for caches and write buffers.
    init(memoryBytes: Int) throws(StateStoreError)

    /// True if task directories exist in the operating system's file system, so that a `StoreSupplier` can use them.
    var usesRealDirectories: Bool { get }

    /// Opens or creates the backend of one task. `directory` is an absolute path that exists and belongs to that task.
    /// The directory can also contain the files of a Kafka Streams application.
    func openBackend(in directory: String) throws(StateStoreError) -> any StateBackend

    /// Deletes the data of a closed backend, even if it is corrupt. The caller then removes `directory`.
    func deleteBackend(in directory: String) throws(StateStoreError)

    /// The current statistics of all open backends together, keyed by a metric name such as `block_cache_usage_bytes`.
    /// A name that ends in `_total` is a counter, and any other name is a gauge. Any thread may read this property.
    var statistics: [String: Int64] { get }
}
