internal import Bytes
internal import LogDirectories
internal import Ports

/// The on-disk part of an index: `count` contiguous, fixed-size entries in ascending order.
///
/// The file is not memory-mapped. Because reads are mostly sequential, a search first tries the cached block of the
/// previous search. Otherwise it finds its block by a binary search over the first entries of all blocks, which it also
/// caches, and reads that block. The file is opened on first use and created on first write.
struct IndexStore {
    /// The number of index entries that are read from the file as one block.
    private static let blockEntries = 512

    let fileSystem: any FileSystem
    let path: String
    let entrySize: Int
    /// The number of valid entries in the index file.
    private(set) var count = 0
    private var file: (any File)?
    /// The first entry of each block of the file. An entry that no search has read yet is empty.
    private var firstEntries: [SharedBytes] = []
    /// The cached block of index entries that the last search read.
    private var block = SharedBytes.empty
    private var blockStart = 0

    init(fileSystem: any FileSystem, path: String, entrySize: Int) {
        self.fileSystem = fileSystem
        self.path = path
        self.entrySize = entrySize
    }

    /// Sets `count` from the file size and returns it. Throws `corruptFile` if the size is not a multiple of the entry
    /// size, or `.file(.notFound)` if the file is missing.
    mutating func load() throws(LogError) -> Int {
        let size = try opened(.readWrite).sizeOnDisk()
        guard size % Int64(entrySize) == 0, size <= Int64(Int32.max) else {
            throw .corruptFile(
                path: path, reason: "\(size) bytes is not a multiple of the entry size \(entrySize)"
            )
        }
        count = Int(size) / entrySize
        dropCachedEntries()
        return count
    }

    /// Sets the entry count of a newly written index file without reading the file.
    mutating func setEntryCount(_ count: Int) {
        self.count = count
        dropCachedEntries()
    }

    /// Discards all but the first `count` entries. The file itself is truncated later, by `trim`.
    mutating func truncateEntries(_ count: Int) {
        precondition(count <= self.count, "the entry count cannot grow")
        self.count = count
        dropCachedEntries()
    }

    /// Reads the raw bytes of the entries in `range`.
    mutating func read(_ range: Range<Int>) throws(LogError) -> SharedBytes {
        guard !range.isEmpty else { return .empty }
        let file = try opened(.readWrite)
        return try file.readExactly(
            at: Int64(range.lowerBound * entrySize), count: range.count * entrySize)
    }

    /// Returns the index of the first entry for which the monotonic predicate `isAfter` is true, or `count` if there is
    /// none.
    mutating func partitionPoint(
        _ isAfter: (SharedBytes, _ at: Int) -> Bool
    ) throws(LogError) -> Int {
        try search(isAfter).point
    }

    /// Returns the last entry for which the monotonic predicate `isAfter` is false, as a block and a byte position in
    /// it. Returns nil if there is none.
    mutating func lastEntry(
        notAfter isAfter: (SharedBytes, _ at: Int) -> Bool
    ) throws(LogError) -> (block: SharedBytes, at: Int)? {
        let (point, block, start) = try search(isAfter)
        // A later block begins with an entry for which `isAfter` is true only if the file is corrupt.
        return point == start ? nil : (block, (point - 1 - start) * entrySize)
    }

    /// Searches the index file for the first entry for which `isAfter` is true, and returns its entry number. Also
    /// returns a block of entries that contains the preceding entry, if there is one. `start` is the number of the
    /// block's first entry.
    private mutating func search(
        _ isAfter: (SharedBytes, _ at: Int) -> Bool
    ) throws(LogError) -> (point: Int, block: SharedBytes, start: Int) {
        if !isInBlock(isAfter) { try readBlock(try narrowSearchRange(isAfter)) }
        var low = blockStart
        var high = blockStart + block.count / entrySize
        while low < high {
            let middle = (low + high) / 2
            if isAfter(block, (middle - blockStart) * entrySize) {
                high = middle
            } else {
                low = middle + 1
            }
        }
        return (low, block, blockStart)
    }

    private mutating func readBlock(_ entries: Range<Int>) throws(LogError) {
        block = try read(entries)
        blockStart = entries.lowerBound
    }

    /// Returns true if the cached block holds the first entry for which `isAfter` is true, and the entry before it.
    private func isInBlock(_ isAfter: (SharedBytes, _ at: Int) -> Bool) -> Bool {
        guard !block.isEmpty else { return false }
        return (blockStart == 0 || !isAfter(block, 0))
            && (blockStart + block.count / entrySize == count
                || isAfter(block, block.count - entrySize))
    }

    /// Narrows a binary search to at most one block that contains the first entry for which `isAfter` is true, and the
    /// entry before it.
    private mutating func narrowSearchRange(
        _ isAfter: (SharedBytes, _ at: Int) -> Bool
    ) throws(LogError) -> Range<Int> {
        var (low, high) = (0, (count + Self.blockEntries - 1) / Self.blockEntries)
        while high - low > 1 {
            let middle = (low + high) / 2
            if isAfter(try firstEntry(ofBlock: middle), 0) { high = middle } else { low = middle }
        }
        return low * Self.blockEntries..<min(high * Self.blockEntries + 1, count)
    }

    private mutating func firstEntry(ofBlock number: Int) throws(LogError) -> SharedBytes {
        if number >= firstEntries.count {
            firstEntries += repeatElement(.empty, count: number + 1 - firstEntries.count)
        }
        if firstEntries[number].isEmpty {
            let position = number * Self.blockEntries
            firstEntries[number] = try read(position..<position + 1)
        }
        return firstEntries[number]
    }

    private mutating func dropCachedEntries() { (block, firstEntries) = (.empty, []) }

    /// Writes `bytes`, which must be complete entries, after the last valid entry.
    mutating func append(_ bytes: SharedBytes) throws(LogError) {
        precondition(bytes.count % entrySize == 0, "only complete entries can be appended")
        let file = try opened(.create)
        let end = Int64(count * entrySize)
        try onDisk { () throws(FileError) in try file.write([bytes], at: end) }
        count += bytes.count / entrySize
    }

    /// Truncates the file to its valid entries. With `isDurable`, also syncs it so that stale entries cannot reappear
    /// after a crash.
    mutating func trim(isDurable: Bool) throws(LogError) {
        let file = try opened(.create)
        let size = Int64(count * entrySize)
        try onDisk { () throws(FileError) in
            if try file.size() != size { try file.truncate(to: size) }
        }
        if isDurable { try syncing { () throws(FileError) in try file.sync() } }
    }

    /// Returns the file, opening it with `mode` if it is not open yet.
    mutating func opened(_ mode: OpenMode) throws(LogError) -> any File {
        if let file { return file }
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, mode) }
        self.file = file
        return file
    }

    /// Releases the file descriptor. The next access reopens the file.
    mutating func release() {
        file = nil
        dropCachedEntries()
    }
}
