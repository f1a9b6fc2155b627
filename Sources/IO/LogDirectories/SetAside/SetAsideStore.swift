internal import Model
public import Ports

/// The *set-aside store*: the place in a log directory that keeps records which were removed from their log, so that
/// they can be recovered.
///
///     <log directory>/__cluster_metadata-1.set-aside-stray/
///         <time>-<reason>-<16 hex digits>/
///             entry.properties
///             <topic>-<partition>/        an ordinary log directory in Kafka's format
///
/// Apache Kafka refuses to start if a log directory contains a directory whose name it cannot parse, and it loads every
/// directory whose name it can parse, unless the topic in that name is `__cluster_metadata`. The store's name therefore
/// parses as a stray log of that topic. In a directory that was taken over from Kafka 3.6 or earlier, the name parses
/// as a future log of that topic instead.
///
/// An entry exists from the moment at which its log directory appears in it, which is one atomic rename. The store is
/// on the same file system as the logs, so moving a log in or out copies no data. All methods block on disk I/O, and
/// they may run on any thread.
public struct SetAsideStore: Sendable {
    /// The usual name of the store's directory within a log directory.
    public static let directoryName = LogDirectoryName.setAsideStore
    /// The suffix of an entry's directory while its files are being removed.
    static let removalSuffix = ".removing"

    /// An entry that was found on disk.
    public struct StoredEntry: Hashable, Sendable {
        public var entry: SetAsideEntry
        /// The directory that contains the entry's segment files.
        public var logPath: String
        /// False if `entry.properties` is missing or corrupt. Only the id, reason, time and partition are known then.
        public var isDescriptionIntact: Bool
    }

    public let logDirectory: String
    public let fileSystem: any FileSystem

    /// Creates a handle without accessing the disk. The first entry creates the store's directory.
    public init(in logDirectory: String, on fileSystem: any FileSystem) {
        self.logDirectory = logDirectory
        self.fileSystem = fileSystem
    }

    /// The path of the store's directory.
    public var path: String {
        let legacy = PathName.join(logDirectory, LogDirectoryName.legacySetAsideStore)
        return fileSystem.exists(legacy) ? legacy : PathName.join(logDirectory, Self.directoryName)
    }

    /// Returns the path of an entry's directory.
    public func path(of entry: SetAsideEntry) -> String { PathName.join(path, entry.id) }

    /// Returns the path of the directory that contains an entry's segment files.
    public func logPath(of entry: SetAsideEntry) -> String {
        PathName.join(path(of: entry), entry.partition.description)
    }

    // MARK: Moving logs in and out

    /// Durably creates the entry's directory and description. The entry is not listed until it contains a log.
    public func prepare(_ entry: SetAsideEntry) throws(FileError) {
        try fileSystem.createDirectory(path, withParents: false)
        try fileSystem.createDirectory(path(of: entry), withParents: false)
        try entry.write(in: path(of: entry), on: fileSystem)
        try syncDirectories([path, logDirectory])
    }

    /// Durably moves the closed log at `source` into a new entry. After `noSpace`, the log is still at `source`.
    public func moveIn(logAt source: String, as entry: SetAsideEntry) throws(FileError) {
        try prepare(entry)
        try fileSystem.rename(source, to: logPath(of: entry))
        try syncDirectories([path(of: entry), PathName.parent(of: source)])
    }

    /// Durably creates an entry that has a description but no records.
    public func addWithoutRecords(_ entry: SetAsideEntry) throws(FileError) {
        try prepare(entry)
        try fileSystem.createDirectory(logPath(of: entry), withParents: false)
        try syncDirectories([path(of: entry)])
    }

    func syncDirectories(_ directories: [String]) throws(FileError) {
        do throws(FileError) {
            for directory in directories { try fileSystem.syncDirectory(directory) }
        } catch {
            throw error.asSyncFailure
        }
    }

    // MARK: Listing

    /// Returns the entries, oldest first. This method changes nothing, so another process may call it at any time.
    public func entries() throws(FileError) -> [StoredEntry] {
        var entries: [StoredEntry] = []
        for child in try listIfPresent(path)
        where child.isDirectory && !child.name.hasSuffix(Self.removalSuffix) {
            if let stored = try storedEntry(child.name) { entries.append(stored) }
        }
        return entries.sorted { ($0.entry.time, $0.entry.id) < ($1.entry.time, $1.entry.id) }
    }

    /// Returns the names in the store's directory, except those of deleted topics. The result changes whenever such an
    /// entry is added or removed, and computing it reads no entry.
    public func faultEntryNames() throws(FileError) -> [String] {
        let deleted = "-\(SetAsideReason.deletedTopic.rawValue)"
        return try listIfPresent(path).map(\.name).filter { name in
            !name[..<(name.lastIndex(of: "-") ?? name.endIndex)].hasSuffix(deleted)
        }
    }

    /// Returns the entries that a fault caused, oldest first. These are all entries except the logs of deleted topics.
    public func faultEntries() throws(FileError) -> [StoredEntry] {
        var entries: [StoredEntry] = []
        for name in try faultEntryNames() where !name.hasSuffix(Self.removalSuffix) {
            guard SetAsideEntry(id: name, partition: .metadata) != nil else { continue }
            if let stored = try storedEntry(name) { entries.append(stored) }
        }
        return entries.sorted { ($0.entry.time, $0.entry.id) < ($1.entry.time, $1.entry.id) }
    }

    /// Returns the total size of the files in an entry's log directory, in bytes.
    public func size(of entry: SetAsideEntry) throws(FileError) -> Int64 {
        let directory = logPath(of: entry)
        var total: Int64 = 0
        for child in try listIfPresent(directory) where !child.isDirectory {
            do throws(FileError) {
                let file = try fileSystem.open(PathName.join(directory, child.name), .read)
                defer { file.close() }
                total += try file.size()
            } catch {
                guard error.kind == .notFound else { throw error }
            }
        }
        return total
    }

    func storedEntry(_ id: String) throws(FileError) -> StoredEntry? {
        let directory = PathName.join(path, id)
        for child in try listIfPresent(directory) where child.isDirectory {
            let partition: TopicPartition
            switch LogDirectoryName(child.name) {
            case .log(let name): partition = name
            case .metadata: partition = .metadata
            case .deleted, .future, .stray, .other: continue
            }
            guard var entry = SetAsideEntry(id: id, partition: partition) else { return nil }
            let isIntact = entry.read(in: directory, on: fileSystem)
            return StoredEntry(
                entry: entry, logPath: logPath(of: entry), isDescriptionIntact: isIntact)
        }
        return nil
    }

    func listIfPresent(_ directory: String) throws(FileError) -> [DirectoryEntry] {
        do throws(FileError) {
            return try fileSystem.list(directory)
        } catch {
            guard error.kind == .notFound else { throw error }
            return []
        }
    }

    // MARK: Removing

    /// Removes an entry and its records. Succeeds if the entry does not exist, and works on a full disk.
    public func remove(_ entry: SetAsideEntry) throws(FileError) {
        // The rename prevents a crash from leaving an entry that is listed but has lost some of its files.
        var directory = path(of: entry) + Self.removalSuffix
        do throws(FileError) {
            try fileSystem.rename(path(of: entry), to: directory)
            try syncDirectories([path])
        } catch {
            guard error.kind == .noSpace || error.kind == .notFound else { throw error }
            directory = path(of: entry)
        }
        try fileSystem.removeTree(directory)
    }

    /// Removes the remains of interrupted removals, and entries that never received a log. Call this only at startup,
    /// before any other thread adds entries.
    public func removeIncompleteEntries() throws(FileError) {
        for child in try listIfPresent(path) where child.isDirectory {
            let directory = PathName.join(path, child.name)
            let hasLog = try listIfPresent(directory).contains { $0.isDirectory }
            if child.name.hasSuffix(Self.removalSuffix) || !hasLog {
                try fileSystem.removeTree(directory)
            }
        }
    }
}
