internal import Bytes
internal import LogDirectories
internal import Model
internal import Ports
internal import ProducerState

/// The `.txnindex` file: the aborted transactions whose markers are in a segment, ordered by marker offset.
///
/// The index is small and stays in memory after its first use. New entries are written at the next checkpoint or when
/// the segment is sealed. After a crash, recovery rebuilds them from the markers in the log.
struct TransactionIndex {
    private var store: IndexStore
    /// The aborted transactions in the index, or nil until they are loaded. Those beyond `store.count` have not been
    /// written yet.
    private var entries: [AbortedTransaction]?

    /// Creates the transaction index at `path`. If `isNew` is true, the index starts empty and no file is read.
    init(path: String, on fileSystem: any FileSystem, isNew: Bool) {
        store = IndexStore(
            fileSystem: fileSystem, path: path, entrySize: AbortedTransaction.size)
        entries = isNew ? [] : nil
    }

    /// The number of entries in the file, once the index is loaded.
    var storedCount: Int { store.count }

    /// Loads the file, so that corruption is detected at startup and appends need no disk read. Throws `corruptFile` if
    /// a marker offset is outside `range`.
    mutating func preload(for range: Range<Offset>) throws(LogError) {
        let hasEntryOutOfRange = try all().contains {
            !range.contains($0.lastOffset) || $0.lastStableOffset > $0.lastOffset.next
        }
        guard hasEntryOutOfRange else { return }
        entries = nil
        throw .corruptFile(
            path: store.path, reason: "an entry is outside the segment's offset range")
    }

    /// Returns all entries, loading the file if needed.
    mutating func transactions() throws(LogError) -> [AbortedTransaction] { try all() }

    /// Sets the entries of a newly written transaction index without reading the file.
    mutating func adopt(_ transactions: [AbortedTransaction]) {
        entries = transactions
        store.setEntryCount(transactions.count)
    }

    /// Replaces the file atomically and durably.
    mutating func replace(with transactions: [AbortedTransaction]) throws(LogError) {
        store.release()
        let file = AtomicFile(fileSystem: store.fileSystem, path: store.path)
        try onDisk { () throws(FileError) in
            try file.replace(with: Self.encode(transactions[...])).close()
        }
        adopt(transactions)
    }

    private static func encode(_ transactions: ArraySlice<AbortedTransaction>) -> SharedBytes {
        var writer = ByteWriter(capacity: transactions.count * AbortedTransaction.size)
        for entry in transactions { entry.encode(to: &writer) }
        return writer.finish()
    }

    /// Adds an aborted transaction. It is ignored as a duplicate if its marker offset is not above the last entry's.
    mutating func append(_ transaction: AbortedTransaction) throws(LogError) {
        if let last = try all().last, transaction.lastOffset <= last.lastOffset { return }
        entries?.append(transaction)
    }

    /// Writes the new entries. Returns the file for the caller to sync, or nil if there were none.
    mutating func write() throws(LogError) -> (any File)? {
        guard let entries, entries.count > store.count else { return nil }
        try store.append(Self.encode(entries[store.count...]))
        return try store.opened(.create)
    }

    /// Appends the aborted transactions that overlap `from..<end` to `found`. Returns true if later segments cannot
    /// contain any more.
    mutating func collect(
        from: Offset, to end: Offset, into found: inout [AbortedTransaction]
    ) throws(LogError) -> Bool {
        for transaction in try all() {
            if transaction.lastOffset >= from, transaction.firstOffset < end {
                found.append(transaction)
            }
            if transaction.lastStableOffset >= end { return true }
        }
        return false
    }

    /// Removes the entries whose marker is at or above `offset`. If any were in the file, the file is truncated and
    /// synced.
    mutating func truncate(to offset: Offset) throws(LogError) {
        let kept = try all().prefix { $0.lastOffset < offset }.count
        entries?.removeSubrange(kept...)
        guard kept < store.count else { return }
        store.truncateEntries(kept)
        try store.trim(isDurable: true)
    }

    /// Removes all entries before a rebuild from the log, and empties the file if it exists.
    mutating func removeAllOnDisk() throws(LogError) {
        let mayHaveFile = entries == nil || store.count > 0
        entries = []
        store.truncateEntries(0)
        if mayHaveFile { try store.trim(isDurable: true) }
    }

    /// Releases the file descriptor.
    mutating func release() { store.release() }

    /// Returns all aborted transactions in the index, or an empty list if the file is missing. Throws `corruptFile` if
    /// the file is corrupt.
    private mutating func all() throws(LogError) -> [AbortedTransaction] {
        if let entries { return entries }
        let read = try load()
        entries = read
        return read
    }

    private mutating func load() throws(LogError) -> [AbortedTransaction] {
        let entryCount: Int
        do throws(LogError) {
            entryCount = try store.load()
        } catch .file(let error) where error.kind == .notFound {
            return []
        } catch {
            throw error
        }
        var reader = ByteReader(try store.read(0..<entryCount))
        var entries: [AbortedTransaction] = []
        entries.reserveCapacity(entryCount)
        for _ in 0..<entryCount {
            let entry: AbortedTransaction
            do throws(DecodeError) {
                entry = try AbortedTransaction(from: &reader)
            } catch {
                throw .corruptFile(path: store.path, reason: "\(error)")
            }
            if let last = entries.last, entry.lastOffset <= last.lastOffset {
                throw .corruptFile(
                    path: store.path, reason: "index entries are not in ascending order")
            }
            entries.append(entry)
        }
        return entries
    }
}
