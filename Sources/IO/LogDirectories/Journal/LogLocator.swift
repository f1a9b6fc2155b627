internal import Journaling
internal import Model
internal import Ports

/// A helper that finds the partition log to which a journal entry belongs. The log may no longer be at its original
/// path, for one of these reasons:
///
/// - The log was renamed in order to be deleted.
/// - The log was moved to the set-aside store.
/// - The log was restored under another name.
/// - An operator has moved the log to another log directory.
struct LogLocator {
    enum Location {
        case found(path: String, ReplayTarget)
        /// The journal entry belongs to a log that no longer exists, and the partition now has a newer log. The locator
        /// distinguishes the two logs by the unique ID that each log stores in its manifest file.
        case replaced
        case unknown
    }

    private let fileSystem: any FileSystem
    /// The log directories in the order in which they are searched.
    private let directories: [String]
    /// A cache of the node's partition logs, keyed by the unique ID in each log's manifest file. Logs without a valid
    /// manifest file are omitted.
    ///
    /// The cache is nil at first. The locator fills it only when a log is missing from its usual path,
    /// `<topic>-<partition>`.
    private var allLogs: [UUID: (path: String, target: ReplayTarget)]?

    init(in directory: String, among others: [String], on fileSystem: any FileSystem) {
        self.fileSystem = fileSystem
        directories = [directory] + others.filter { $0 != directory }
    }

    mutating func locate(
        _ source: JournalEntry.Source, _ readTarget: JournalReplay.TargetReader
    ) throws(LogError) -> Location {
        var (hasOtherLog, hasLogWithoutManifest) = (false, false)
        for directory in directories {
            let path = PathName.join(directory, source.partition.description)
            guard fileSystem.exists(path) else { continue }
            guard let target = try readTarget(path) else {
                hasLogWithoutManifest = true
                continue
            }
            if target.logID == source.logID { return .found(path: path, target) }
            hasOtherLog = true
        }
        if allLogs == nil { allLogs = try readAllLogs(readTarget) }
        if let log = allLogs?[source.logID] { return .found(path: log.path, log.target) }
        return hasOtherLog && !hasLogWithoutManifest ? .replaced : .unknown
    }

    private func readAllLogs(
        _ readTarget: JournalReplay.TargetReader
    ) throws(LogError) -> [UUID: (path: String, target: ReplayTarget)] {
        var logs: [UUID: (path: String, target: ReplayTarget)] = [:]
        for directory in directories {
            let paths = try onDisk { () throws(FileError) in
                try fileSystem.list(directory).filter { $0.isDirectory && Self.mayBeLog($0.name) }
                    .map { PathName.join(directory, $0.name) }
                    + SetAsideStore(in: directory, on: fileSystem).entries().map(\.logPath)
            }
            for path in paths {
                guard let target = try readTarget(path), logs[target.logID] == nil else { continue }
                logs[target.logID] = (path, target)
            }
        }
        return logs
    }

    /// Returns true if `name` is the directory name of a partition log. The locator skips other directories, such as
    /// `lost+found`, because the broker may not be permitted to read them.
    private static func mayBeLog(_ name: String) -> Bool {
        switch LogDirectoryName(name) {
        case .log, .deleted, .stray, .future: true
        case .metadata, .other: false
        }
    }
}
