internal import Bytes
public import LogDirectories
public import Model
public import Ports
public import Records

/// A view of a log's segment files that never modifies them. Unlike `PartitionLog`, it performs no recovery, so a node
/// can examine a log before it decides to open it. All methods block on disk I/O.
public struct ReadOnlyLog {
    private static let readWindowBytes = 256 << 10

    private let directory: String
    private let fileSystem: any FileSystem
    /// The segment files in offset order.
    private let segments: [SegmentFileName]

    /// Lists the segments in `directory`. A directory that does not exist is an empty log.
    public init(in directory: String, on fileSystem: any FileSystem) throws(LogError) {
        self.directory = directory
        self.fileSystem = fileSystem
        let entries =
            fileSystem.exists(directory)
            ? try onDisk { () throws(FileError) in try fileSystem.list(directory) } : []
        segments = entries.compactMap { SegmentFileName($0.name) }.filter { $0.kind == .log }
            .sorted { $0.offset < $1.offset }
    }

    /// True if the log has a manifest. Apache Kafka deletes that file when it opens the log.
    public var hasManifest: Bool { fileSystem.exists(PathName.join(directory, ManifestFile.name)) }

    /// The base offset of the first segment, or zero if the log has no segment.
    public var startOffset: Offset { segments.first?.offset ?? .zero }

    /// Returns the first corrupt batch that other records follow, or nil if there is none. A torn last write is no
    /// such batch.
    public func midLogCorruption() throws(LogError) -> MidLogCorruption? {
        var found: MidLogCorruption?
        for segment in segments {
            let file = try open(segment)
            defer { file.close() }
            let end = Int(try file.sizeOnDisk())
            if let found, end > 0 { return found }
            var scanner = BatchScanner(file, from: 0, to: end, window: Self.readWindowBytes)
            while let header = try scanner.header(),
                Self.hasValidChecksum(try scanner.batch(header))
            {
                scanner.skip(header)
            }
            guard scanner.position < end else { continue }
            found = MidLogCorruption(
                path: PathName.join(directory, segment.description), position: scanner.position)
            let search = BatchSearch(file: file, end: end)
            if try search.firstValidBatch(from: scanner.position) != nil { return found }
        }
        return nil
    }

    /// Returns true if the log starts with message format v0 or v1, which Kafka wrote before 0.11.
    public func usesLegacyFormat() throws(LogError) -> Bool {
        for segment in segments {
            let file = try open(segment)
            defer { file.close() }
            guard try file.sizeOnDisk() > 0 else { continue }
            do throws(LogError) {
                try LegacyMessageDetector.rejectIfPresent(in: file, at: 0)
                return false
            } catch .oldFormat {
                return true
            } catch {
                throw error
            }
        }
        return false
    }

    /// Calls `body` for each batch that has offsets at or above `start`, until `body` returns false. A torn or corrupt
    /// batch ends the scan of its segment without an error, because recovery is responsible for it.
    public func forEachBatch(
        from start: Offset = .zero, _ body: (RecordBatchView) -> Bool
    ) throws(LogError) {
        let first = segments.lastIndex { $0.offset <= start } ?? 0
        for segment in segments[first...] {
            let file = try open(segment)
            defer { file.close() }
            var scanner = BatchScanner(
                file, from: 0, to: Int(try file.sizeOnDisk()), window: Self.readWindowBytes)
            while let header = try scanner.header() {
                if header.lastOffset >= start {
                    let batch = try scanner.batch(header)
                    guard Self.hasValidChecksum(batch) else { break }
                    guard body(batch) else { return }
                }
                scanner.skip(header)
            }
        }
    }

    /// Returns true if the log has a valid batch that ends at or after `end`, or a segment that starts there or later.
    func reaches(_ end: Offset) throws(LogError) -> Bool {
        var isReached = segments.last.map { $0.offset >= end } ?? false
        guard !isReached else { return true }
        try forEachBatch(from: end - 1) { _ in
            isReached = true
            return false
        }
        return isReached
    }

    /// Returns the highest log end offset that the leader epoch checkpoint or the last segment's indexes imply. A log
    /// that ends below this offset has lost records. A missing or corrupt file implies nothing.
    public func impliedEndOffset() throws(LogError) -> Offset {
        var end = Offset.zero
        do throws(LogError) {
            end =
                try LeaderEpochFile(in: directory, on: fileSystem).read()?.last?.startOffset
                ?? .zero
        } catch .corruptFile {
            // The node rebuilds this file at startup.
        } catch {
            throw error
        }
        guard let base = segments.last?.offset else { return end }
        // An index entry ends with, or starts with, an offset relative to the segment's base offset.
        for (kind, entrySize, position) in [
            (SegmentFileKind.offsetIndex, 8, 0), (.timeIndex, 12, 8),
        ] {
            let name = SegmentFileName(base, kind)
            guard fileSystem.exists(PathName.join(directory, name.description)) else { continue }
            let file = try open(name)
            defer { file.close() }
            let entries = try file.readExactly(
                at: 0, count: min(Int(try file.sizeOnDisk()), AtomicFile.textFileBytesMax))
            for index in 0..<entries.count / entrySize {
                let relative: Int32 = entries.integer(at: index * entrySize + position)
                if relative > 0 { end = max(end, base + Int64(relative) + 1) }
            }
        }
        return end
    }

    private static func hasValidChecksum(_ batch: RecordBatchView) -> Bool {
        do throws(RecordBatchError) {
            try batch.checkCRC()
            return true
        } catch {
            return false
        }
    }

    private func open(_ segment: SegmentFileName) throws(LogError) -> any File {
        let path = PathName.join(directory, segment.description)
        return try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
    }
}
