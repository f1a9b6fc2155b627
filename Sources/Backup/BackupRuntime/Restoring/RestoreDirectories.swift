internal import BackupCore
internal import Bytes
internal import LogDirectories
internal import LogStorage
package import Model
package import Ports
internal import TextFormats

/// The directories of the node that a restore fills.
package struct RestoreDirectories: Sendable {
    package let nodeID: BrokerID
    /// The directories for partitions. Empty for a node that is only a controller.
    package let logDirectories: [String]
    package let metadataDirectory: String
    let fileSystem: any FileSystem

    package init(
        nodeID: BrokerID, logDirectories: [String], metadataDirectory: String,
        on fileSystem: any FileSystem
    ) {
        self.nodeID = nodeID
        self.logDirectories = logDirectories
        self.metadataDirectory = metadataDirectory
        self.fileSystem = fileSystem
    }

    private var metadataLog: String {
        PathName.join(metadataDirectory, SnapshotStore.directoryName)
    }

    /// All directories, with the metadata directory first.
    var all: [String] { [metadataDirectory] + logDirectories.filter { $0 != metadataDirectory } }

    /// Throws unless each directory is missing, is empty, or holds a restore on which no node has started yet.
    ///
    /// - Parameter time: The time of the selected restore point, which the error names.
    func checkUnused(for time: Timestamp) throws {
        let next = "Then the point --time \(time.iso8601) can be restored."
        for directory in all where fileSystem.exists(directory) {
            let names = try fileSystem.list(directory).map(\.name).filter {
                !["lost+found", ".lock", RestoreProgress.fileName + AtomicFile.temporarySuffix]
                    .contains($0)
            }
            guard
                try names.isEmpty
                    || names.contains(RestoreProgress.fileName) && !hasStarted(in: directory)
            else {
                throw BackupError(
                    "\(directory) is not empty, and a restore never replaces a node's data. Move the "
                        + "directory away, or change log.dirs. \(next)")
            }
            // A restore writes its progress file to the metadata directory first. If this directory has a progress file
            // but the metadata directory has none, this directory is left over from a different restore. Reject the
            // directory, because a node may have used it since that restore.
            if !names.isEmpty,
                !fileSystem.exists(PathName.join(metadataDirectory, RestoreProgress.fileName))
            {
                throw BackupError(
                    "\(directory) belongs to another restore. Move the directory away. \(next)")
            }
        }
    }

    /// Returns true if a node has already run on this directory. Formatting writes only a snapshot to the metadata
    /// log's directory, so any other file there shows that a node has started.
    private func hasStarted(in directory: String) throws(FileError) -> Bool {
        let path = PathName.join(directory, SnapshotStore.directoryName)
        guard fileSystem.exists(path) else { return false }
        return try fileSystem.list(path).contains {
            !$0.name.contains(".checkpoint") && $0.name != QuorumMarkerName.restored
        }
    }

    /// Writes the marker file that allows a controller to start with partition logs but an empty metadata log.
    func markRestored() throws(FileError) {
        try fileSystem.createDirectory(metadataLog, withParents: true)
        try fileSystem.createMarkerFile(QuorumMarkerName.restored, in: metadataLog)
    }

    /// Locks the directories, and marks them as incomplete so that no node starts on them. Deletes the logs for which
    /// `progress` has no batches.
    func begin(_ progress: RestoreProgress) throws -> [any DirectoryLock] {
        var locks: [any DirectoryLock] = []
        for directory in all {
            try fileSystem.createDirectory(directory, withParents: true)
            locks.append(try fileSystem.lock(directory))
            try progress.write(in: directory, on: fileSystem)
            try AtomicFile(
                fileSystem: fileSystem, path: PathName.join(directory, MetaProperties.fileName)
            )
            .replace(
                with: SharedBytes(utf8: "version=\(MetaProperties.incompleteRestoreVersion)\n"))
        }
        for directory in all {
            for entry in try fileSystem.list(directory)
            where entry.isDirectory && entry.name != "lost+found"
                && progress.logs[entry.name]?.end ?? .zero == .zero
            {
                try fileSystem.removeTree(PathName.join(directory, entry.name))
            }
            try fileSystem.syncDirectory(directory)
        }
        return locks
    }
}
