internal import Bytes
internal import LogDirectories
internal import LogStorage
package import Model
package import Ports

/// The broker registration of the previous broker process, as stored in `.martlet_registration`.
package struct StoredRegistration: Hashable, Sendable {
    /// The broker epoch under which the directory was last used, or `.none` if acknowledged records may have been lost.
    var epoch: BrokerEpoch
    /// The incarnation ID of a process that requested a new registration. The request may have succeeded, but the
    /// broker was never unfenced, because it stores the new epoch first.
    var pendingIncarnationID: UUID?

    /// True if the controller has accepted the registration.
    package var isAccepted: Bool { pendingIncarnationID == nil && epoch != .none }

    package init(_ epoch: BrokerEpoch, pendingIncarnationID: UUID? = nil) {
        self.epoch = epoch
        self.pendingIncarnationID = pendingIncarnationID
    }
}

/// The `.martlet_registration` file in each log directory. The file stores the epoch of the broker that uses the
/// directory.
///
/// Kafka has only a clean shutdown marker, and assumes that any other shutdown may have lost the latest records of a
/// log (KIP-966). Martlet syncs records before it acknowledges them. A killed broker that restarts with the same
/// directories therefore has every acknowledged record. Such a broker reports the stored epoch to the controller, and
/// remains eligible for leadership.
///
/// A broker can be killed after it has sent its registration, but before it has stored the new epoch. The broker
/// therefore stores its incarnation ID before it registers. After a restart, the broker registers with the same
/// incarnation ID, and the controller returns the epoch. The broker stays fenced until it has stored that epoch.
///
/// The file contains:
/// - The broker epoch. A controlled shutdown replaces the epoch with the word `stopping`.
/// - The word `journal`, if the directory has a journal. This word lets a restart detect a missing journal.
/// - The incarnation ID, if any.
/// - One line for each log directory, with the directory's ID and path. These lines let a node identify a directory
///   whose disk has failed. A controlled shutdown keeps these lines.
package struct RegistrationFile: Sendable {
    static let name = LogDirectory.registrationFileName
    private static let incarnationPrefix = "incarnation "
    private static let withdrawnEpoch = "stopping"

    private let directory: String
    private let fileSystem: any FileSystem

    package init(in directory: String, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    private var path: String { "\(directory)/\(Self.name)" }

    /// The read limit in bytes, which is enough for any realistic number of directories.
    private static let sizeMax = 1 << 16

    private var lines: [Substring] {
        do throws(FileError) {
            let file = try fileSystem.open(path, .read)
            defer { file.close() }
            let text = try file.read(at: 0, count: Self.sizeMax).utf8 ?? ""
            return text.split(separator: "\n")
        } catch {
            // Treating the file as missing is safe: the controller then assumes that this broker may have lost data.
            return []
        }
    }

    /// Returns the stored broker registration. Returns nil if a controlled shutdown has removed the registration from
    /// the file (`withdraw`), or if the file is missing or unreadable.
    package func read() -> StoredRegistration? {
        let lines = lines
        guard let epoch = lines.first.flatMap({ Int64($0.prefix { $0 != " " }) }) else {
            return nil
        }
        var registration = StoredRegistration(BrokerEpoch(epoch))
        if let line = lines.dropFirst().first, line.hasPrefix(Self.incarnationPrefix) {
            guard let id = UUID(String(line.dropFirst(Self.incarnationPrefix.count))) else {
                return nil
            }
            registration.pendingIncarnationID = id
        }
        return registration
    }

    /// Returns the IDs of the node's directories at the stored registration, by path.
    package func directories() -> [String: DirectoryID] {
        var known: [String: DirectoryID] = [:]
        for line in lines.dropFirst() {
            let words = line.split(separator: " ", maxSplits: 1)
            guard words.count == 2, let id = UUID(String(words[0])) else { continue }
            known[String(words[1])] = DirectoryID(id)
        }
        return known
    }

    /// Stores `registration` durably. Blocks on disk I/O.
    ///
    /// - Parameter directories: All directories of the node, including the failed directories.
    package func replace(
        with registration: StoredRegistration, _ directories: [LogDirectoryHandle]
    ) throws(FileError) {
        let hasJournal = directories.contains { $0.path == directory && $0.journal?.isOpen == true }
        let epoch =
            "\(registration.epoch.rawValue)\(hasJournal ? JournalFile.registrationSuffix : "")"
        let attempt = registration.pendingIncarnationID.map { ["\(Self.incarnationPrefix)\($0)"] }
        try write([epoch] + (attempt ?? []), directories)
    }

    /// Durably removes the broker epoch from this broker's registration file. Only the list of log directories remains
    /// in the file. Blocks on disk I/O.
    ///
    /// After this call, the next startup can find the previous broker epoch only in a clean shutdown marker file.
    ///
    /// - Parameter directories: All directories of the node, including the failed directories.
    package func withdraw(keeping directories: [LogDirectoryHandle]) throws(FileError) {
        try write([Self.withdrawnEpoch], directories)
    }

    /// Replaces the contents of the registration file. If the disk is full, this method deletes the file instead, so
    /// that an outdated registration is never used.
    private func write(_ firstLines: [String], _ directories: [LogDirectoryHandle])
        throws(FileError)
    {
        let known = directories.filter { $0.id != .lost }.map { "\($0.id) \($0.path)" }
        let text = (firstLines + known).map { $0 + "\n" }.joined()
        do throws(FileError) {
            let temporary = path + ".tmp"
            let file = try fileSystem.open(temporary, .replace)
            defer { file.close() }
            try file.write([SharedBytes(utf8: text)], at: 0)
            try file.sync()
            try fileSystem.rename(temporary, to: path)
            try fileSystem.syncDirectory(directory)
        } catch {
            guard error.kind == .noSpace else { throw error }
            guard fileSystem.exists(path) else { return }
            try fileSystem.remove(path)
            try fileSystem.syncDirectory(directory)
        }
    }
}
