internal import Bytes
internal import Journaling
internal import LogDirectories
internal import Model
internal import Ports

/// Restores a log's newest records from the journal if the log has lost its manifest file (decision 0509). After
/// `kill -9`, the journal may have the only copy of these records.
///
/// Without the manifest, nothing proves that a journal entry belongs to this log. The replay therefore writes an entry
/// in only two cases:
///
/// - The entry directly continues the log's last segment. The replay appends the entry's batches.
/// - A segment already has identical bytes. The replay writes these bytes again, so that the next sync makes them
///   durable. (After a failed sync, the kernel may treat cached pages as clean although they are not on disk.)
struct LastSegmentReplay {
    let directory: String
    /// The paths of the segments that the replay has written. They must be synced before the journal is emptied.
    private(set) var writtenSegments: [String] = []
    /// The base offset of the log's last segment.
    private let segment: Offset
    private let fileSystem: any FileSystem
    /// The end offset of the last journal entry that the replay has appended to the segment, or nil if the replay has
    /// not appended any entry.
    private(set) var end: Offset?
    /// True once a journal entry has contradicted the log. The replay then ignores all later entries.
    private var hasStopped = false

    /// Returns nil if the log at `directory` has no segment.
    init?(in directory: String, on fileSystem: any FileSystem) throws(LogError) {
        let names = try onDisk { () throws(FileError) in try fileSystem.list(directory) }
            .compactMap { SegmentFileName($0.name) }.filter { $0.kind == .log }
        guard let last = names.max(by: { $0.offset < $1.offset }) else { return nil }
        self.directory = directory
        self.fileSystem = fileSystem
        segment = last.offset
    }

    /// Replays the next journal entry by writing its batches to their segment file. Blocks on disk I/O.
    ///
    /// The method writes the batches only in two cases:
    ///
    /// - The batches directly continue the log's last segment.
    /// - The file already has identical bytes at the batches' position, so the write cannot destroy other data.
    mutating func add(_ entry: JournalEntry) throws(LogError) {
        let path = PathName.join(directory, SegmentFileName(entry.segment, .log).description)
        guard !hasStopped, fileSystem.exists(path) else { return }
        let (fileSystem, position) = (fileSystem, Int64(entry.position))
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .readWrite) }
        defer { file.close() }
        let present = try onDisk { () throws(FileError) in
            try file.read(at: position, count: entry.batches.count)
        }
        guard present != entry.batches else { return try write(entry, to: file) }
        guard entry.segment == segment else { return }
        if !present.isEmpty {
            hasStopped = present != entry.batches[0..<present.count]
        } else if try file.sizeOnDisk() == position {
            hasStopped = try !logEnds(at: entry.offsets.lowerBound)
        } else {
            hasStopped = true
        }
        guard !hasStopped else { return }
        try write(entry, to: file)
        end = entry.offsets.upperBound
    }

    private mutating func write(_ entry: JournalEntry, to file: any File) throws(LogError) {
        try onDisk { () throws(FileError) in
            try file.write([entry.batches], at: Int64(entry.position))
        }
        if writtenSegments.last != file.path { writtenSegments.append(file.path) }
    }

    private func logEnds(at offset: Offset) throws(LogError) -> Bool {
        if let end { return end == offset }
        let log = try ReadOnlyLog(in: directory, on: fileSystem)
        guard try log.reaches(offset) else { return false }
        return try !log.reaches(offset.next)
    }
}
