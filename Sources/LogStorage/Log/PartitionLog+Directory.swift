public import Model
public import Ports

/// The log as files in a directory: coming to be, and going.
extension PartitionLog {
    /// Makes the directory and `partition.metadata`, if they are missing: before the first append.
    func materialize() throws(LogError) {
        switch state {
        case .closed: throw .closed
        case .present(hasMetadata: true): return
        case .present(hasMetadata: false): break
        case .absent:
            let directory = directory
            try onDisk { () throws(FileError) in
                try fileSystem.createDirectory(directory, withParents: false)
            }
            state = .present(hasMetadata: false)
            flushing.parentChanges += 1
        }
        if let topicID, topicID != .zero {
            let file = PartitionMetadataFile(in: directory, on: fileSystem)
            try onDisk { () throws(FileError) in try file.write(topicID) }
            flushing.isTopicIDUnsynced = true
            flushing.directoryChanges += 1
        }
        state = .present(hasMetadata: true)
    }

    /// Makes directory and files although nothing was appended: they tell a restart where the log begins.
    public func makeFiles() throws(LogError) { try make(active) }

    func make(_ segment: Segment) throws(LogError) {
        try materialize()
        guard !segment.isOnDisk else { return }
        try segment.create()
        flushing.directoryChanges += 1
    }

    /// Whether a power loss leaves the log's directory where it is.
    var isDirectoryDurable: Bool { flushing.parentSynced == flushing.parentChanges }

    /// Renames the log's directory so that no start takes it for a log, and closes it. Gives back
    /// the path, to be removed with `FileSystem.removeTree` after `file.delete.delay.ms`; nil if
    /// there is nothing on the disk. The new name is durable once the parent directory is synced.
    ///
    /// - Parameter uniqueID: makes the name one that no earlier deletion of this partition used.
    public func renameForDeletion(_ uniqueID: UUID) throws(LogError) -> String? {
        try leave(LogDirectoryName.deleted(partition, uniqueID))
    }

    /// The same for a log that nobody is known to have deleted: its name says so, and its files stay.
    public func renameAsStray(_ uniqueID: UUID) throws(LogError) -> String? {
        try leave(LogDirectoryName.stray(partition, uniqueID))
    }

    private func leave(_ name: String) throws(LogError) -> String? {
        guard isOnDisk else { return nil }
        try endWork()
        defer { letGo() }
        return try Self.rename(directory, to: name, on: fileSystem)
    }

    /// Gives a log that cannot be opened another name in its directory.
    public static func rename(
        _ directory: String, to name: String, on fileSystem: any FileSystem
    ) throws(LogError) -> String {
        let target = PathName.join(PathName.parent(of: directory), name)
        try onDisk { () throws(FileError) in try fileSystem.rename(directory, to: target) }
        return target
    }

    /// Renames the directory so that another log may take its place, and makes that durable. Then nothing
    /// is done with this one before `letGo`, or `comeBack` if the other does not come.
    public func makeWay(_ uniqueID: UUID) throws(LogError) -> String? {
        guard isOnDisk else { return nil }
        try endWork()
        let name = LogDirectoryName.deleted(partition, uniqueID)
        let path = try Self.rename(directory, to: name, on: fileSystem)
        try syncing { () throws(FileError) in
            try fileSystem.syncDirectory(PathName.parent(of: directory))
        }
        return path
    }

    private func endWork() throws(LogError) {
        try endCleaning()
        for removal in removals {
            try onDisk { () throws(FileError) in try removal.renameWithoutHeirs(on: fileSystem) }
        }
        removals.removeAll()
    }

    /// Gives the directory its name back, which is `path` now.
    public func comeBack(from path: String) throws(LogError) {
        let directory = directory
        try onDisk { () throws(FileError) in try fileSystem.rename(path, to: directory) }
        try syncing { () throws(FileError) in
            try fileSystem.syncDirectory(PathName.parent(of: directory))
        }
    }

    /// Closes a log that made way for another.
    public func letGo() {
        for segment in segments { segment.release() }
        state = .closed
    }
}
