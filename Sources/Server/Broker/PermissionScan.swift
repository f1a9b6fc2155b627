internal import LogDirectories
internal import Model
public import Ports

/// A read-only scan of a log directory for a file or subdirectory that the node needs and may not use, for example
/// after an incomplete `chown`.
public struct PermissionScan: Sendable {
    /// Throws unless the process may read `path` and, if `writes` is true, also write it.
    public typealias AccessCheck =
        @Sendable (_ path: String, _ writes: Bool) throws(FileError) -> Void

    /// The files that the node changes in place. The node only reads, replaces or removes the other files of a log.
    private static let writtenSuffixes = [".log", ".index", ".timeindex", ".txnindex"]

    let fileSystem: any FileSystem
    let checkAccess: AccessCheck

    /// Throws the error of the first denied access. All other errors are left to the normal startup.
    ///
    /// - Parameter includesPartitions: If false, the scan covers only the directory, its lock and its metadata log.
    func run(in directory: String, includesPartitions: Bool) throws(FileError) {
        try check(directory, writes: true)
        try check(PathName.join(directory, ".lock"), writes: true)
        for entry in try entries(of: directory) where entry.isDirectory {
            switch LogDirectoryName(entry.name) {
            case .metadata: try scanLog(at: PathName.join(directory, entry.name))
            case .log, .future:
                if includesPartitions { try scanLog(at: PathName.join(directory, entry.name)) }
            case .deleted, .stray, .other: break
            }
        }
    }

    private func scanLog(at path: String) throws(FileError) {
        try check(path, writes: true)
        for entry in try entries(of: path) where !entry.isDirectory {
            try check(
                PathName.join(path, entry.name),
                writes: Self.writtenSuffixes.contains { entry.name.hasSuffix($0) })
        }
    }

    private func check(_ path: String, writes: Bool) throws(FileError) {
        do throws(FileError) { try checkAccess(path, writes) } catch {
            if error.isDenial { throw error }
        }
    }

    private func entries(of path: String) throws(FileError) -> [DirectoryEntry] {
        do throws(FileError) { return try fileSystem.list(path) } catch {
            if error.isDenial { throw error }
            // A running broker may have deleted the log.
            return []
        }
    }
}

extension FileError {
    fileprivate var isDenial: Bool { kind == .notPermitted || kind == .readOnly }
}
