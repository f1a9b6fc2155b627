/// One keyspace of a backend, together with the writes that are not yet committed.
final class Keyspace {
    /// The layers that a read searches: the backend, the uncommitted writes, or both.
    enum Layers {
        case all, committed, uncommitted
    }

    let backend: any StateBackend
    let identifier: Int
    private let name: String
    /// The uncommitted writes. A nil value represents a deletion.
    private var pending = OrderedByteMap<StoredValue?>()
    /// The writes of the last commit, if `didCommit` kept them. These writes serve reads of frequently updated keys.
    private var lastCommitted: OrderedByteMap<StoredValue?>?
    private(set) var uncommittedBytes = 0

    /// The estimated memory of an entry beyond its bytes: the slots in a node and two array headers.
    static var entryOverhead: Int { 144 }

    init(named name: String, in backend: any StateBackend) throws(StateStoreError) {
        self.name = name
        self.backend = backend
        identifier = try backend.openKeyspace(named: name)
    }

    func value(for key: [UInt8], in layers: Layers = .all) throws(StateStoreError) -> StoredValue? {
        if layers != .committed, let write = pending.value(for: key) { return write }
        if layers == .uncommitted { return nil }
        if let write = lastCommitted?.value(for: key) { return write }
        guard let encoded = try backend.value(for: key, in: identifier)
        else { return nil }
        return try decodeStoredValue(encoded)
    }

    func set(_ value: StoredValue?, for key: [UInt8]) {
        uncommittedBytes += value?.byteCount ?? 0
        if let previous = pending.set(value, for: key) {
            uncommittedBytes -= previous?.byteCount ?? 0
        } else {
            uncommittedBytes += key.count + Self.entryOverhead
        }
    }

    func scanPage(of range: ByteRange, reversed: Bool, limit: Int, in layers: Layers = .all)
        throws(StateStoreError) -> ScanPage
    {
        if range.isEmpty { return ScanPage(entries: []) }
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
            let writes = pending.entries(in: range, reversed: reversed, limit: limit)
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

    func appendUncommittedWrites(to batch: inout [StateMutation]) {
        for (key, value) in pending.entries() {
            if let value {
                batch.append(.put(keyspace: identifier, key: key, value: value.encoded))
            } else {
                batch.append(.delete(keyspace: identifier, key: key))
            }
        }
    }

    /// Clears the uncommitted writes after a commit. `keepsWrites` must be false for a store whose entries expire.
    func didCommit(keepsWrites: Bool) {
        lastCommitted = nil
        if keepsWrites, !pending.isEmpty { (lastCommitted, pending) = (pending, OrderedByteMap()) }
        discardUncommittedWrites()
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

    private func decodeStoredValue(_ encoded: consuming [UInt8]) throws(StateStoreError)
        -> StoredValue
    {
        guard let value = StoredValue.decode(encoded) else { throw corruption }
        return value
    }
}
