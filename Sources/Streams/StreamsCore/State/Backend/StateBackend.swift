/// An ordered byte store with atomic writes, which holds the committed state of one task. Conform to this protocol to
/// keep a store in another storage engine, and return the backend from a ``StoreSupplier``.
///
/// A backend never sees uncommitted data: the task buffers all writes and passes them to `write` in one batch,
/// together with the changelog offsets. Keys are ordered as unsigned bytes. A key or a value can be empty. One thread
/// at a time uses a backend. An error of the kind `corrupt` makes the runtime delete and restore the task's state.
public protocol StateBackend: AnyObject {
    /// Returns the identifier of the keyspace `name`, and creates the keyspace if it does not exist. The task opens a
    /// keyspace for each store, and the keyspace `:metadata` for the changelog offsets.
    /// - Throws: ``StateStoreError`` if the keyspace cannot be read or created.
    func openKeyspace(named name: String) throws(StateStoreError) -> Int

    /// Returns the value of `key`, or nil if the keyspace does not contain the key.
    /// - Throws: ``StateStoreError`` if the backend cannot be read.
    func value(for key: [UInt8], in keyspace: Int) throws(StateStoreError) -> [UInt8]?

    /// Returns the first `limit` entries of `range`, in ascending or descending key order. A shorter result means that
    /// the range has no further entries.
    /// - Throws: ``StateStoreError`` if the backend cannot be read.
    func scan(_ range: ByteRange, in keyspace: Int, reversed: Bool, limit: Int)
        throws(StateStoreError) -> [(key: [UInt8], value: [UInt8])]

    /// Applies `mutations` in order, as one atomic batch. In a crash, the backend may lose only its newest batches. The
    /// task restores the lost batches from the changelog.
    /// - Throws: ``StateStoreError`` if the batch cannot be written.
    func write(_ mutations: [StateMutation]) throws(StateStoreError)

    /// Makes all batches durable and releases the backend's resources.
    /// - Throws: ``StateStoreError`` if the batches cannot be made durable.
    func close() throws(StateStoreError)
}

/// One change in a batch of writes.
public enum StateMutation: Hashable, Sendable {
    /// Sets the value of a key.
    case put(keyspace: Int, key: [UInt8], value: [UInt8])
    /// Deletes a key, which need not exist.
    case delete(keyspace: Int, key: [UInt8])
    /// Deletes all keys in a range.
    case deleteRange(keyspace: Int, range: ByteRange)
}

/// A half-open range of keys.
public struct ByteRange: Hashable, Sendable {
    /// The first key in the range.
    public var lower: [UInt8]
    /// The first key after the range, or nil if the range has no upper bound.
    public var upper: [UInt8]?

    /// Creates a range. By default, the range contains all keys.
    public init(lower: [UInt8] = [], upper: [UInt8]? = nil) {
        self.lower = lower
        self.upper = upper
    }

    /// Creates the range of all keys that start with `prefix`.
    package init(prefix: [UInt8]) {
        lower = prefix
        upper = prefix.lastIndex { $0 != 0xFF }.map { prefix[..<$0] + [prefix[$0] + 1] }
    }

    package var isEmpty: Bool { upper.map { compareBytes(lower, $0) >= 0 } ?? false }

    /// Narrows the range to the keys that a scan in the given direction visits after `key`.
    mutating func advance(past key: [UInt8], reversed: Bool) {
        if reversed { upper = key } else { lower = key + [0] }
    }
}

/// Compares `a` and `b` from index `start`. The result is negative if `a` sorts first, and zero if they are equal.
func compareBytes(_ a: [UInt8], _ b: [UInt8], from start: Int = 0) -> Int {
    let end = min(a.count, b.count)
    var index = start
    while index < end {
        if a[index] != b[index] { return Int(a[index]) - Int(b[index]) }
        index += 1
    }
    return a.count - b.count
}

/// A failure of a state store. The failure stops the task, and no error handler can skip it.
public struct StateStoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The category of a store failure, which determines whether the runtime can recover.
    public enum Kind: Hashable, Sendable {
        /// The local state is unreadable. The state must be deleted and restored from the changelog.
        case corrupt
        /// Another process uses the state directory.
        case locked
        /// The disk is full, or another I/O operation failed.
        case io
        /// The store was used after its task was closed or moved to another instance.
        case closed
        /// The caller wrote to a read-only store, or used a store in another unsupported way.
        case unsupported
    }

    /// The category of the failure.
    public let kind: Kind
    /// A message that states why the store failed and how to fix the problem.
    public let description: String

    /// Creates a store error of the given category.
    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
