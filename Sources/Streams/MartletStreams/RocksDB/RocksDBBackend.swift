internal import CRocksDB
internal import StreamsCore

/// The RocksDB database of one task. All keyspaces share one column family, and each keyspace has its own key prefix.
@safe final class RocksDBBackend: SizeEstimatingBackend {
    private typealias KeyValueEntries = [(key: [UInt8], value: [UInt8])]

    private let path: String
    /// The factory, which is retained because its memory pool must outlive the database.
    private let factory: RocksDBBackendFactory
    // SAFETY: This class owns the handle, and sets it to nil when it closes the database. The wrapper borrows bytes
    // and calls visitors only for the duration of a call.
    private var handle: OpaquePointer?

    /// The keyspace that maps the names of the other keyspaces to their numbers, which start at 1.
    private static var catalog: Int { 0 }
    private static var keyspacesMax: Int { Int(UInt16.max) - 1 }

    init(path: String, factory: RocksDBBackendFactory) throws(StateStoreError) {
        self.path = path
        self.factory = factory
        try unsafe crocks_open(factory.pool, path, &handle).throwIfFailed("open", path: path)
    }

    /// Releases the database lock if the backend is still open. If closing fails, changelogs restore the lost writes.
    deinit {
        if let handle = unsafe handle { unsafe crocks_free_message(crocks_close(handle).message) }
    }

    func close() throws(StateStoreError) {
        guard let database = unsafe handle else { return }
        unsafe handle = nil
        try unsafe crocks_close(database).throwIfFailed("close", path: path)
    }

    func openKeyspace(named name: String) throws(StateStoreError) -> Int {
        let key = Array(name.utf8)
        if let stored = try value(for: key, in: Self.catalog) {
            guard let number = Int(String(decoding: stored, as: UTF8.self)),
                (1...Self.keyspacesMax).contains(number)
            else {
                throw StateStoreError(
                    .corrupt,
                    "The list of stores in \(path) is corrupt. Delete the directory to restore the state from the "
                        + "changelogs.")
            }
            return number
        }
        let number = try scan(ByteRange(), in: Self.catalog, reversed: false, limit: .max).count + 1
        guard number <= Self.keyspacesMax else {
            throw StateStoreError(
                .unsupported,
                "Cannot add store \(name), because \(path) already has \(Self.keyspacesMax) stores. Delete the "
                    + "directory to remove the unused stores.")
        }
        try write([.put(keyspace: Self.catalog, key: key, value: Array(String(number).utf8))])
        return number
    }

    func value(for key: [UInt8], in keyspace: Int) throws(StateStoreError) -> [UInt8]? {
        let database = try unsafe requireOpenHandle()
        var value: [UInt8]?
        let status = unsafe withUnsafeMutablePointer(to: &value) { context in
            unsafe key.withRocksDBBytes { key in
                unsafe crocks_get(
                    database, UInt16(keyspace), key,
                    { context, _, value in
                        unsafe context!.assumingMemoryBound(to: [UInt8]?.self).pointee =
                            value.copied
                    }, context)
            }
        }
        try unsafe status.throwIfFailed("read", path: path)
        return value
    }

    func scan(_ range: ByteRange, in keyspace: Int, reversed: Bool, limit: Int)
        throws(StateStoreError) -> [(key: [UInt8], value: [UInt8])]
    {
        let database = try unsafe requireOpenHandle()
        if range.isEmpty { return [] }
        var entries: KeyValueEntries = []
        let status = unsafe withUnsafeMutablePointer(to: &entries) { context in
            unsafe range.withRocksDBRange(in: keyspace) { range in
                unsafe crocks_scan(
                    database, range, reversed, limit,
                    { context, key, value in
                        let entries = unsafe context!.assumingMemoryBound(to: KeyValueEntries.self)
                        unsafe entries.pointee.append((key.copied, value.copied))
                    }, context)
            }
        }
        try unsafe status.throwIfFailed("read", path: path)
        return entries
    }

    func write(_ mutations: [StateMutation]) throws(StateStoreError) {
        let database = try unsafe requireOpenHandle()
        for mutation in mutations {
            switch mutation {
            case .put(let keyspace, let key, let value):
                unsafe key.withRocksDBBytes { key in
                    unsafe value.withRocksDBBytes {
                        unsafe crocks_put(database, UInt16(keyspace), key, $0)
                    }
                }
            case .delete(let keyspace, let key):
                unsafe key.withRocksDBBytes { unsafe crocks_delete(database, UInt16(keyspace), $0) }
            case .deleteRange(let keyspace, let range):
                // RocksDB rejects a range whose end precedes its start.
                if range.isEmpty { continue }
                unsafe range.withRocksDBRange(in: keyspace) {
                    unsafe crocks_delete_range(database, $0)
                }
            }
        }
        try unsafe crocks_write(database).throwIfFailed("write", path: path)
    }

    func estimatedSize(of keyspace: Int) -> Int? {
        var size: UInt64 = 0
        guard let database = unsafe handle,
            unsafe crocks_estimate_size(database, UInt16(keyspace), &size)
        else { return nil }
        return Int(clamping: size)
    }

    private func requireOpenHandle() throws(StateStoreError) -> OpaquePointer {
        guard let handle = unsafe handle else {
            throw StateStoreError(
                .closed, "The local state in \(path) is closed. Look up the store again.")
        }
        return unsafe handle
    }
}

extension crocks_bytes {
    fileprivate var copied: [UInt8] {
        unsafe Array(UnsafeBufferPointer(start: start, count: count))
    }
}

extension [UInt8] {
    fileprivate func withRocksDBBytes<Result>(_ body: (crocks_bytes) -> Result) -> Result {
        unsafe withUnsafeBufferPointer {
            unsafe body(crocks_bytes(start: $0.baseAddress, count: $0.count))
        }
    }
}

extension ByteRange {
    fileprivate func withRocksDBRange<Result>(in keyspace: Int, _ body: (crocks_range) -> Result)
        -> Result
    {
        unsafe lower.withRocksDBBytes { first in
            unsafe (upper ?? []).withRocksDBBytes { end in
                unsafe body(
                    crocks_range(
                        keyspace: UInt16(keyspace), lower: first, upper: end,
                        is_bounded: upper != nil))
            }
        }
    }
}
