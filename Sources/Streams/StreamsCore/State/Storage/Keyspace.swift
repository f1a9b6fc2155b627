/// One keyspace of a backend, together with the writes that are not yet committed.
final class Keyspace {
    /// The layers that a read searches: the backend, the uncommitted writes, or both.
    enum Layers {
        case all, committed, uncommitted
    }

    let backend: any StateBackend
    let identifier: Int
    private let name: String
    /// The uncommitted writes in the backend's encoding, so that a commit copies no values. Nil represents a deletion.
    private let pending = OrderedByteMap<[UInt8]?>()
    private(set) var uncommittedBytes = 0
    private(set) var backendReads = 0
    private(set) var backendWrites = 0
    /// The backend's last estimate of the keyspace's size, and the value of `backendWrites` at that time.
    private var sizeEstimate: (bytes: Int?, writes: Int) = (nil, -1)

    /// The estimated memory of an entry beyond its bytes: the slots in a node and two array headers.
    static var entryOverhead: Int { 144 }

    init(named name: String, in backend: any StateBackend) throws(StateStoreError) {
        self.name = name
        self.backend = backend
        identifier = try backend.openKeyspace(named: name)
    }

    func value(for key: [UInt8], in layers: Layers = .all) throws(StateStoreError) -> StoredValue? {
        if layers != .committed, let write = pending.value(for: key) {
            return try decodeWrite(write)
        }
        if layers == .uncommitted { return nil }
        backendReads += 1
        guard let encoded = try backend.value(for: key, in: identifier)
        else { return nil }
        return try decodeStoredValue(encoded)
    }

    func set(_ value: StoredValue?, for key: [UInt8]) {
        let encoded = value?.encoded
        uncommittedBytes += encoded?.count ?? 0
        if let previous = pending.set(encoded, for: key) {
            uncommittedBytes -= previous?.count ?? 0
        } else {
            uncommittedBytes += key.count + Self.entryOverhead
        }
    }

    func scanPage(of range: ByteRange, reversed: Bool, limit: Int, in layers: Layers = .all)
        throws(StateStoreError) -> ScanPage
    {
        if range.isEmpty { return ScanPage(entries: []) }
        if layers != .uncommitted { backendReads += 1 }
        let committed =
            layers == .uncommitted
            ? [] : try backend.scan(range, in: identifier, reversed: reversed, limit: limit)
        var page = ScanPage(
            entries: [], lastKey: committed.count < limit ? nil : committed.last?.key)
        page.entries.reserveCapacity(committed.count)
        for entry in committed {
            page.entries.append((entry.key, try decodeStoredValue(entry.value)))
        }
        if layers != .committed {
            var writes: [(key: [UInt8], value: StoredValue?)] = []
            for write in pending.entries(in: range, reversed: reversed, limit: limit) {
                writes.append((write.key, try decodeWrite(write.value)))
            }
            page.overlay(writes, reversed: reversed, limit: limit)
        }
        return page
    }

    /// Calls `body` with each entry of `range` in ascending order. `body` may write to the keyspace.
    func forEach(
        in range: ByteRange, _ body: ([UInt8], StoredValue) throws(StateStoreError) -> Void
    ) throws(StateStoreError) {
        var range = range
        while true {
            let page = try scanPage(of: range, reversed: false, limit: 256)
            for entry in page.entries { try body(entry.key, entry.value) }
            guard let lastKey = page.lastKey else { return }
            range.advance(past: lastKey, reversed: false)
        }
    }

    /// Adds the uncommitted writes in `range` to the batch of a commit.
    func appendUncommittedWrites(in range: ByteRange = ByteRange(), to batch: inout [StateMutation])
    {
        pending.forEach(in: range) { key, value in
            backendWrites += 1
            if let value {
                batch.append(.put(keyspace: identifier, key: key, value: value))
            } else {
                batch.append(.delete(keyspace: identifier, key: key))
            }
        }
    }

    /// Returns the backend's estimate of the keyspace's size in bytes. The estimate is renewed only after a write.
    func estimatedBackendSize() -> Int? {
        if sizeEstimate.writes != backendWrites {
            let bytes = (backend as? any SizeEstimatingBackend)?.estimatedSize(of: identifier)
            sizeEstimate = (bytes, backendWrites)
        }
        return sizeEstimate.bytes
    }

    func discardUncommittedWrites() {
        pending.removeAll()
        uncommittedBytes = 0
    }

    /// Decodes the backend key of a window or a session.
    func segmentedKey(_ bytes: [UInt8]) throws(StateStoreError) -> SegmentedKey {
        guard let key = SegmentedKey.decode(bytes) else { throw corruption }
        return key
    }

    var corruption: StateStoreError {
        StateStoreError(
            .corrupt,
            "The local state of store \(name) is corrupt. Delete the task's state directory to restore it from "
                + "the changelog.")
    }

    private func decodeWrite(_ encoded: [UInt8]?) throws(StateStoreError) -> StoredValue? {
        guard let encoded else { return nil }
        return try decodeStoredValue(encoded)
    }

    private func decodeStoredValue(_ encoded: consuming [UInt8]) throws(StateStoreError)
        -> StoredValue
    {
        guard let value = StoredValue.decode(encoded) else { throw corruption }
        return value
    }
}
