internal import Bytes
internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import ToolKit

/// The log directories of the node on which a quorum is recovered. They are validated, and stay locked until the
/// process exits, so that the node cannot start during the recovery.
struct RecoveryDirectories {
    /// The prefix of the directories inside `__cluster_metadata-0` that hold the files from before a recovery. Kafka
    /// and Martlet ignore subdirectories of a log.
    private static let backupPrefix = "before-recovery-"
    private static let incompleteBackupName = "incomplete-backup"
    private static let copyChunkBytes = 1 << 20

    let clusterID: String
    /// The ID of each directory, by path.
    private(set) var ids: [String: DirectoryID] = [:]
    private(set) var locked: [LogDirectory] = []
    private let metadataDirectory: String
    private let fileSystem: any FileSystem

    /// The ID of the metadata log directory, which identifies the voter.
    var metadataID: DirectoryID { ids[metadataDirectory] ?? .zero }

    /// - Parameter expectedClusterID: The value of `--cluster-id`, if it was given.
    init(
        of node: NodeConfiguration, expectedClusterID: String?, on fileSystem: any FileSystem
    ) throws(ToolFailure) {
        self.fileSystem = fileSystem
        metadataDirectory = node.metadataDirectory
        let own = try Self.properties(of: node.metadataDirectory, on: fileSystem)
        clusterID = expectedClusterID ?? own.clusterID ?? ""
        for path in node.directories {
            let found = try Self.properties(of: path, on: fileSystem)
            if let foundID = found.clusterID, foundID != clusterID {
                throw Self.wrongCluster(path, found: foundID, expected: clusterID)
            }
            if let mismatch = found.mismatch(clusterID: clusterID, nodeID: node.nodeID, in: path) {
                throw .failed("\(mismatch). Nothing was changed.")
            }
            ids[path] = found.directoryID
        }
        try NodeUser.checkMatchesCommand(in: node.directories, on: fileSystem)
        for path in node.directories { try lock(path) }
    }

    /// Validates and locks another node's log directory, from which the metadata will be read.
    mutating func addSource(_ path: String) throws(ToolFailure) {
        let found = try Self.properties(of: path, on: fileSystem)
        guard found.clusterID == clusterID else {
            throw Self.wrongCluster(path, found: found.clusterID ?? "", expected: clusterID)
        }
        guard !ids.values.contains(where: { $0 == found.directoryID }) else { return }
        try lock(path)
    }

    private static func wrongCluster(_ path: String, found: String, expected: String) -> ToolFailure
    {
        .failed("\(path) belongs to cluster \(found), not to \(expected). Nothing was changed.")
    }

    private static func properties(
        of path: String, on fileSystem: any FileSystem
    ) throws(ToolFailure) -> MetaProperties {
        let found: MetaProperties?
        do { found = try MetaProperties.read(in: path, on: fileSystem) } catch {
            throw .failed("\(path) cannot be used: \(error). Nothing was changed.")
        }
        guard let found, found.clusterID != nil, found.directoryID != nil else {
            throw .failed(
                "\(path) is not a formatted log directory, because it has no meta.properties with a "
                    + "cluster ID and a directory ID. Nothing was changed.")
        }
        return found
    }

    private mutating func lock(_ path: String) throws(ToolFailure) {
        do { locked.append(try LogDirectory(path, on: fileSystem)) } catch {
            guard case .file(let cause) = error, cause.kind == .locked else {
                throw .failed(LogDirectory.errorMessage(for: error, at: path))
            }
            throw .failed(
                "\(path) is in use by a running node. Stop that node first. Nothing was changed.")
        }
    }

    // MARK: Changes

    /// Copies the files of the metadata log durably, and returns the directory that holds the copy.
    func backUpMetadata(now: Timestamp) throws(FileError) -> String {
        let log = SnapshotStore(in: metadataDirectory, on: fileSystem).directory
        let incomplete = "\(log)/\(Self.incompleteBackupName)"
        try fileSystem.removeTree(incomplete)
        try fileSystem.createDirectory(incomplete, withParents: true)
        do throws(FileError) {
            for entry in try fileSystem.list(log) where !entry.isDirectory {
                try copy("\(log)/\(entry.name)", to: "\(incomplete)/\(entry.name)")
            }
        } catch {
            // Free the space, because a full disk is the most likely cause.
            try fileSystem.removeTree(incomplete)
            throw error
        }
        try fileSystem.syncDirectory(incomplete)
        let backup = "\(log)/\(Self.backupPrefix)\(now.rawValue)"
        try fileSystem.rename(incomplete, to: backup)
        try fileSystem.syncDirectory(log)
        return backup
    }

    private func copy(_ source: String, to destination: String) throws(FileError) {
        let input = try fileSystem.open(source, .read)
        defer { input.close() }
        let output = try fileSystem.open(destination, .replace)
        defer { output.close() }
        for offset in stride(from: 0, to: try input.size(), by: Self.copyChunkBytes) {
            try output.write([try input.read(at: offset, count: Self.copyChunkBytes)], at: offset)
        }
        try output.sync()
    }

    /// Adds the recovered snapshot to the metadata log. The rename of the snapshot file completes the recovery
    /// atomically, because a node discards a log that ends before its newest snapshot.
    func install(_ snapshot: SharedBytes, as id: OffsetAndEpoch) throws(LogError) {
        var writer = try SnapshotStore(in: metadataDirectory, on: fileSystem).create(id)
        do throws(LogError) {
            try writer.append(snapshot)
            try writer.freeze()
        } catch {
            try writer.discard()
            throw error
        }
    }

    /// Removes the marker files that would keep the only voter of the recovered quorum from electing itself.
    func removeMarkers() throws(FileError) {
        for name in [QuorumMarkerName.dataLoss, QuorumMarkerName.newVoter] {
            let path = "\(metadataDirectory)/\(name)"
            if fileSystem.exists(path) { try fileSystem.remove(path) }
        }
        try fileSystem.syncDirectory(metadataDirectory)
    }
}
