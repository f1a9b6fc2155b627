internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Records

/// The replacement of segments in the log of a stopped node, with the file names and the steps of Kafka's log cleaner.
/// Kafka, Martlet and `recover` can therefore all complete or discard a swap that a crash has interrupted.
///
/// 1. The caller writes and syncs `.cleaned` files.
/// 2. `commit` renames them to `.swap`. A `.swap` file is invalid while a `.cleaned` file with the same or a lower base
///    offset exists, so the last rename commits the swap.
/// 3. `install` removes the replaced segments with their indexes, and gives the `.swap` files their final names.
struct SegmentSwap {
    private static let cleanedSuffix = ".cleaned"
    static let swapSuffix = ".swap"

    let directory: String
    let fileSystem: any FileSystem

    /// Returns the segment files whose names end in `suffix`, in ascending order of their offsets.
    func files(_ suffix: String = "") throws(FileError) -> [SegmentFileName] {
        try fileSystem.list(directory).filter { $0.name.hasSuffix(suffix) }
            .compactMap { SegmentFileName(String($0.name.dropLast(suffix.count))) }
    }

    func path(_ name: SegmentFileName, _ suffix: String = "") -> String {
        PathName.join(directory, name.description + suffix)
    }

    /// Returns true if the directory has files of an unfinished swap.
    func isInterrupted() throws(FileError) -> Bool {
        try !(files(Self.cleanedSuffix) + files(Self.swapSuffix)).isEmpty
    }

    func create(_ name: SegmentFileName) throws(FileError) -> any File {
        try fileSystem.open(path(name, Self.cleanedSuffix), .replace)
    }

    func commit() throws(FileError) {
        try fileSystem.syncDirectory(directory)
        for name in try files(Self.cleanedSuffix).reversed() {
            try fileSystem.rename(path(name, Self.cleanedSuffix), to: path(name, Self.swapSuffix))
            try fileSystem.syncDirectory(directory)
        }
    }

    /// Completes a committed swap.
    ///
    /// - Parameter ranges: The offsets of each `.swap` segment. The segments that start in these ranges are removed.
    func install(replacing ranges: [Range<Offset>]) throws(FileError) {
        for name in try files() where name.kind != .producerSnapshot {
            guard
                ranges.contains(where: { $0.lowerBound == name.offset || $0.contains(name.offset) })
            else { continue }
            try fileSystem.remove(path(name))
        }
        try fileSystem.syncDirectory(directory)
        // The indexes come last, because recovery removes the indexes of a segment whose file is still a `.swap` file.
        let swaps = try files(Self.swapSuffix)
        for name in swaps.filter({ $0.kind == .log }) + swaps.filter({ $0.kind != .log }) {
            try fileSystem.rename(path(name, Self.swapSuffix), to: path(name))
            try fileSystem.syncDirectory(directory)
        }
    }

    /// Removes the files of a swap that is not committed.
    func discardUncommitted() throws(FileError) {
        let cleaned = try files(Self.cleanedSuffix)
        guard let lowest = cleaned.first?.offset else { return }
        for name in try files(Self.swapSuffix) where name.offset >= lowest {
            try fileSystem.remove(path(name, Self.swapSuffix))
        }
        try fileSystem.syncDirectory(directory)
        for name in cleaned { try fileSystem.remove(path(name, Self.cleanedSuffix)) }
        try fileSystem.syncDirectory(directory)
    }

    /// Completes or discards an interrupted swap. Kafka's log cleaner may have started that swap.
    func recover() throws(LogError) {
        let swaps = try onDisk { () throws(FileError) in
            try discardUncommitted()
            return try files(Self.swapSuffix)
        }
        var ranges: [Range<Offset>] = []
        for name in swaps where name.kind == .log {
            var reader = try SegmentEntryReader(path(name, Self.swapSuffix), on: fileSystem)
            var end = name.offset
            while let entry = try reader.next() {
                switch entry {
                case .message(let message): end = max(end, message.lastOffset.next)
                case .batch(let batch): end = max(end, batch.nextOffset)
                }
            }
            ranges.append(name.offset..<end)
        }
        try onDisk { () throws(FileError) in try install(replacing: ranges) }
    }
}
