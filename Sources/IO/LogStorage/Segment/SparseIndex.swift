internal import Bytes
internal import LogDirectories
internal import Model
internal import Ports

/// An entry of a sparse segment index, which describes one batch per few KiB of log.
protocol IndexEntry: Hashable, Sendable {
    /// The size of an encoded index entry in bytes.
    static var size: Int { get }
    var offset: Offset { get }

    /// Decodes the entry at byte position `at`. Offsets in the file are relative to the segment's base offset.
    init(_ bytes: SharedBytes, at: Int, base: Offset)
    func encode(to writer: inout ByteWriter, base: Offset)

    /// Returns true for an all-zero entry, which is unused preallocated space.
    func isPadding(after base: Offset) -> Bool
    /// Returns true if this entry is a plausible last entry for a cleanly closed index file.
    func isPlausibleEnd(after base: Offset) -> Bool
    /// Returns true if this entry may follow `previous`, or may be the first entry if `previous` is nil.
    func isOrderedAfter(from previous: Self?, base: Offset) -> Bool
}

/// A sparse segment index with ascending entries. `OffsetIndex` and `TimeIndex` are its specializations.
///
/// New entries are buffered in memory and written in blocks, so that an append needs no index write and memory use does
/// not grow with the segment.
struct SparseIndex<Element: IndexEntry> {
    typealias Entry = Element

    static var entrySize: Int { Element.size }

    let baseOffset: Offset
    private var store: IndexStore
    private var pending: [Element] = []
    /// The last entry of the index, or nil if the index is empty.
    private(set) var last: Element?

    init(baseOffset: Offset, path: String, on fileSystem: any FileSystem) {
        self.baseOffset = baseOffset
        store = IndexStore(fileSystem: fileSystem, path: path, entrySize: Element.size)
    }

    var count: Int { store.count + pending.count }
    var pendingCount: Int { pending.count }
    /// The oldest buffered index entry that has not been written to the file.
    var firstPending: Element? { pending.first }

    // MARK: Reading

    /// Returns the last entry for which the monotonic predicate `isAfter` is false.
    mutating func last(notAfter isAfter: (Element) -> Bool) throws(LogError) -> Element? {
        guard let last else { return nil }
        if !isAfter(last) { return last }
        if let first = pending.first, !isAfter(first) {
            return pending[pending.firstIndexAfter(isAfter) - 1]
        }
        let base = baseOffset
        return try store.lastEntry { isAfter(Element($0, at: $1, base: base)) }
            .map { Element($0.block, at: $0.at, base: base) }
    }

    private mutating func entry(before index: Int) throws(LogError) -> Element? {
        guard index > 0 else { return nil }
        return Element(try store.read(index - 1..<index), at: 0, base: baseOffset)
    }

    // MARK: Writing

    /// Buffers an index entry, which must be greater than the last one.
    mutating func append(_ entry: Element) {
        pending.append(entry)
        last = entry
    }

    /// Writes the buffered entries to the index file.
    mutating func write() throws(LogError) {
        guard !pending.isEmpty else { return }
        var writer = ByteWriter(capacity: pending.count * Element.size)
        for entry in pending { entry.encode(to: &writer, base: baseOffset) }
        try store.append(writer.finish())
        pending.removeAll(keepingCapacity: true)
    }

    /// Writes the buffered entries and returns the file for the caller to sync. The index releases its own reference.
    mutating func writeForSync() throws(LogError) -> any File {
        try write()
        defer { store.release() }
        return try store.opened(.create)
    }

    /// Writes all entries and trims the file when the segment is sealed. Returns the file for the caller to sync.
    mutating func seal() throws(LogError) -> any File {
        try write()
        try store.trim(isDurable: false)
        pending = []
        return try store.opened(.create)
    }

    /// Removes the entries at or above `offset`. If any were in the file, the file is truncated and synced.
    mutating func truncate(to offset: Offset) throws(LogError) {
        while let entry = pending.last, entry.offset >= offset { pending.removeLast() }
        if pending.isEmpty {
            let base = baseOffset
            let kept = try store.partitionPoint {
                Element($0, at: $1, base: base).offset >= offset
            }
            if kept < store.count {
                store.truncateEntries(kept)
                try store.trim(isDurable: true)
            }
        }
        if let newest = pending.last {
            last = newest
        } else {
            last = try entry(before: store.count)
        }
    }

    /// Removes all entries before a rebuild. The file is synced so that stale entries cannot reappear after new ones.
    mutating func removeAll() throws(LogError) {
        pending = []
        last = nil
        guard store.count > 0 else { return }
        store.truncateEntries(0)
        try store.trim(isDurable: true)
    }

    /// Sets the entry count and the last entry of a newly written index file without reading the file.
    mutating func adopt(count: Int, last: Element?) {
        store.setEntryCount(count)
        self.last = last
    }

    /// Releases the file descriptor.
    mutating func release() { store.release() }

    // MARK: Opening

    /// Reads all entries in the file without validating them. Throws `corruptFile` or `.file`.
    mutating func entriesOnDisk() throws(LogError) -> [Element] {
        let entryCount = try store.load()
        let bytes = try store.read(0..<entryCount)
        return (0..<entryCount).map { Element(bytes, at: $0 * Element.size, base: baseOffset) }
    }

    /// Loads the index of a sealed segment, checking only the file size and the last entry. Trailing zeros, which a
    /// killed Kafka broker leaves, are ignored. Throws `corruptFile` or `.file`.
    mutating func load() throws(LogError) {
        let entryCount = try store.load()
        let newest = try entry(before: entryCount)
        if let newest, !newest.isPlausibleEnd(after: baseOffset) { return try loadChecked() }
        last = newest
    }

    /// Like `load`, but verifies that all entries ascend. Used for segments that were active when the process stopped.
    mutating func loadChecked() throws(LogError) {
        let entryCount = try store.load()
        let bytes = try store.read(0..<entryCount)
        var previous: Element?
        var kept = 0
        while kept < entryCount {
            let entry = Element(bytes, at: kept * Element.size, base: baseOffset)
            if entry.isPadding(after: baseOffset) { break }
            guard entry.isOrderedAfter(from: previous, base: baseOffset) else { break }
            previous = entry
            kept += 1
        }
        guard bytes.isZero(from: kept * Element.size) else {
            throw .corruptFile(path: store.path, reason: "index entries are not in ascending order")
        }
        store.truncateEntries(kept)
        last = previous
    }
}

extension SharedBytes {
    /// Returns true if all bytes from `start` to the end are zero.
    func isZero(from start: Int) -> Bool {
        var index = start
        while index + 8 <= count {
            if integer(at: index, as: UInt64.self) != 0 { return false }
            index += 8
        }
        while index < count {
            if self[index] != 0 { return false }
            index += 1
        }
        return true
    }
}
