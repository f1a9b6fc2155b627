internal import CRocksDB
package import StreamsCore

/// A factory for an application's RocksDB databases, which share one block cache and one limit for write buffers.
@safe package final class RocksDBBackendFactory: StateBackendFactory, @unchecked Sendable {
    // SAFETY: The pool is thread-safe, and is freed only in `deinit`. Each open backend retains this factory.
    let pool: OpaquePointer

    /// The smallest allowed memory budget. The cache reserves memory for write buffers in units of 256 KiB.
    package static var minimumMemoryBytes: Int { 1 << 20 }

    /// Creates a factory. `memoryBytes` covers data blocks, index blocks, bloom filters and write buffers.
    package init(memoryBytes: Int) throws(StateStoreError) {
        guard memoryBytes >= Self.minimumMemoryBytes else {
            throw StateStoreError(
                .unsupported,
                "A memory budget of \(memoryBytes) bytes is too small for RocksDB. Set "
                    + "statestore.memory.max.bytes to at least \(Self.minimumMemoryBytes).")
        }
        unsafe pool = crocks_pool_make(memoryBytes)
    }

    deinit { unsafe crocks_pool_free(pool) }

    package var usesRealDirectories: Bool { true }

    package func openBackend(in directory: String) throws(StateStoreError) -> any StateBackend {
        try RocksDBBackend(path: Self.databasePath(in: directory), factory: self)
    }

    package func deleteBackend(in directory: String) throws(StateStoreError) {
        let path = Self.databasePath(in: directory)
        try unsafe crocks_destroy(path).throwIfFailed("delete", path: path)
    }

    package var statistics: [String: Int64] {
        var statistics: [String: Int64] = [:]
        unsafe withUnsafeMutablePointer(to: &statistics) { context in
            // SAFETY: The visitor runs only during this call, and `name` is a string literal.
            unsafe crocks_pool_statistics(
                pool,
                { context, name, value in
                    let statistics = unsafe context!.assumingMemoryBound(to: [String: Int64].self)
                    unsafe statistics.pointee[String(cString: name!)] = Int64(clamping: value)
                }, context)
        }
        return statistics
    }

    /// Returns the path of a task's database. The path differs from Kafka Streams' paths, so both libraries can share
    /// `state.dir`.
    private static func databasePath(in directory: String) -> String {
        directory + "/martlet-rocksdb"
    }
}
