public import Bytes
public import Journaling
internal import Model
public import Ports

/// The journal of a log directory, which is stored in the file `martlet.journal`. All methods block on disk I/O.
///
/// The file consists of a header (a `ProtectedBlock`) and a ring buffer of journal entries. The entries that are synced
/// together form a *group*. A group is *live* until the journal allows its space in the ring buffer to be reused.
public struct JournalFile: Sendable {
    public static let name = LogDirectory.journalFileName
    /// The marker that shows that a log directory has a journal. The broker appends this marker to the first line of
    /// `.martlet_registration`, which is the file that stores the broker's registration with the controller.
    public static let registrationSuffix = " journal"
    private static let version: UInt8 = 0

    let file: any File
    /// The journal's header. The file stores the header twice, and the value is nil if both copies are invalid.
    private(set) var header: JournalHeader?
    private var sequence: UInt64 = 0

    /// Opens the journal of `directory`. Returns nil if the file does not exist and `mode` does not create it.
    ///
    /// - Throws: `corruptFile` if the journal has an unknown format.
    init?(in directory: String, _ mode: OpenMode, on fileSystem: any FileSystem)
        throws(LogError)
    {
        let path = PathName.join(directory, Self.name)
        guard mode == .create || fileSystem.exists(path) else { return nil }
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, mode) }
        self.file = file
        let bytes = try onDisk { () throws(FileError) in
            try file.read(at: 0, count: ProtectedBlock.size)
        }
        guard let block = ProtectedBlock.decode(bytes) else { return }
        let fields = block.payload.suffix(from: 1)
        guard block.payload[0] == Self.version, JournalHeader.hasKnownGroupFormat(fields) else {
            throw .corruptFile(
                path: path,
                reason:
                    "another Martlet version wrote this journal in an unknown format. Start the node with that "
                    + "version, stop the node with SIGTERM, and then remove the file")
        }
        header = JournalHeader(decoding: fields)
        sequence = block.sequence
    }

    /// Decodes the header from the first bytes of a journal's file. Returns nil if the header is invalid.
    public static func header(in bytes: SharedBytes) -> JournalHeader? {
        ProtectedBlock.decode(bytes).flatMap { JournalHeader(decoding: $0.payload.suffix(from: 1)) }
    }

    /// Returns whether the previous broker process used a journal in `directory`. The directory's registration file
    /// contains the broker epoch, followed by a suffix if a journal was used. Returns nil if that file is missing or
    /// has no broker epoch.
    static func wasUsed(in directory: String, on fileSystem: any FileSystem) throws(LogError)
        -> Bool?
    {
        let path = PathName.join(directory, LogDirectory.registrationFileName)
        guard fileSystem.exists(path) else { return nil }
        let start = try onDisk { () throws(FileError) in
            try fileSystem.open(path, .read).read(at: 0, count: 64)
        }
        let line = String(decoding: start.array.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        if line.hasSuffix(registrationSuffix) { return true }
        return Int64(line) == nil ? nil : false
    }

    enum Status {
        /// The file is missing or corrupt, and has no readable entry to replay.
        case missingOrCorrupt
        case empty
        case hasLiveEntries
    }

    static func status(in directory: String, on fileSystem: any FileSystem) throws(LogError)
        -> Status
    {
        guard let journal = try JournalFile(in: directory, .read, on: fileSystem),
            journal.header != nil
        else { return .missingOrCorrupt }
        var hasEntries = false
        let isDamaged = try journal.forEachGroup { hasEntries = hasEntries || !$0.isEmpty }
        if hasEntries { return .hasLiveEntries }
        return isDamaged ? .missingOrCorrupt : .empty
    }

    /// Returns true if `directory` has a journal with a valid header.
    public static func hasHeader(in directory: String, on fileSystem: any FileSystem)
        throws(LogError) -> Bool
    {
        try JournalFile(in: directory, .read, on: fileSystem)?.header != nil
    }

    /// Empties a journal that is not open, or creates an empty journal. The caller must have replayed the journal's
    /// entries and synced the segments.
    public static func releaseAllGroups(
        in directory: String, salt: UInt32, on fileSystem: any FileSystem
    ) throws(LogError) {
        guard var file = try JournalFile(in: directory, .create, on: fileSystem) else { return }
        let empty = JournalHeader(salt: salt, capacity: 0)
        try onDisk { () throws(FileError) in try file.reset(to: empty, on: fileSystem) }
    }

    /// Reads the live entries, oldest first. Calls `body` once for each group of entries. Returns true if the journal
    /// is damaged.
    func forEachGroup(_ body: ([JournalEntry]) throws(LogError) -> Void) throws(LogError) -> Bool {
        guard let header else { return false }
        return try forEachGroup(under: header, body)
    }

    private func forEachGroup(
        under header: JournalHeader, _ body: ([JournalEntry]) throws(LogError) -> Void
    ) throws(LogError) -> Bool {
        var scanner = JournalScanner(header)
        func read(_ range: Range<Int>) throws(LogError) -> SharedBytes {
            try onDisk { () throws(FileError) in
                try file.read(at: Int64(range.lowerBound), count: range.count)
            }
        }
        while let group = try scanner.next(read: read) { try body(group.entries) }
        return scanner.isDamaged
    }

    /// Returns a header that empties the journal without shrinking the journal file, if possible. The file then need
    /// not grow again.
    ///
    /// - Parameter empty: The header of an empty journal. It has a new random salt, which invalidates the old entries
    ///   in the file.
    /// - Returns: A copy of `empty` that keeps the file's current `initializedBytes`. Returns `empty` unchanged if the
    ///   file cannot be reused, for example because the file is damaged or the journal's capacity has changed.
    func keepingRing(in empty: JournalHeader) throws(LogError) -> JournalHeader {
        guard let header, header.capacity == empty.capacity, header.salt != empty.salt,
            header.initializedBytes > 0,
            try file.sizeOnDisk() >= Int64(JournalHeader.blockSize + header.initializedBytes),
            try !forEachGroup({ _ in })
        else { return empty }
        var kept = empty
        kept.initializedBytes = header.initializedBytes
        // The old entries remain in the file. Check that the next startup will nevertheless see an empty, undamaged
        // journal, by reading the file with the new header `kept`.
        //
        // The `guard` above does not prove this. It has read the file with the old header, which makes the read start
        // at a different position.
        var hasGroups = false
        return try forEachGroup(under: kept) { _ in hasGroups = true } || hasGroups ? empty : kept
    }

    /// Empties the journal. The caller must already have replayed the journal's entries and synced the log segments.
    ///
    /// The argument `empty` is the header of an empty journal. This method writes and syncs that header, and then
    /// truncates the file to the header plus `empty.initializedBytes` bytes.
    mutating func reset(to empty: JournalHeader, on fileSystem: any FileSystem) throws(FileError) {
        // Write the new header before truncating the file. The header contains the expected file size, and a shorter
        // file counts as damaged. With the opposite order, a crash could leave the old header in a file that is too
        // short.
        try file.write([nextHeaderBlock(empty)], at: 0)
        try sync()
        let size = Int64(JournalHeader.blockSize + empty.initializedBytes)
        if try file.size() > size {
            // Truncate the journal file to its new size. The unused end of the file may contain a corrupt sector. If
            // that sector stayed in the file, a later startup would report the same corruption again.
            try file.truncate(to: size)
            try sync()
        }
        do throws(FileError) {
            try fileSystem.syncDirectory(PathName.parent(of: file.path))
        } catch {
            throw error.asSyncFailure
        }
    }

    private func sync() throws(FileError) {
        do throws(FileError) { try file.sync() } catch { throw error.asSyncFailure }
    }

    /// Makes `next` the journal's current header, and returns the encoded header. The caller must write these bytes as
    /// the first block of the file.
    mutating func nextHeaderBlock(_ next: JournalHeader) -> SharedBytes {
        (header, sequence) = (next, sequence &+ 1)
        let payload = SharedBytes(joining: [[Self.version], next.encoded])
        var writer = ByteWriter(capacity: JournalHeader.blockSize)
        writer.bytes(ProtectedBlock.encode(payload, sequence: sequence))
        writer.zeros(JournalHeader.blockSize - ProtectedBlock.size)
        return writer.finish()
    }
}
