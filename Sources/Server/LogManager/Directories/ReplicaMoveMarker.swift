package import Model
package import Ports

/// An empty file that records that a replica has moved to another log directory. The file is in the old directory, and
/// its name contains the ID of the new directory: `martlet_moved.<topic id>.<partition>.<directory id>`. The node
/// deletes the file once the controller has recorded the move.
///
/// Until then, the cluster metadata still assigns the replica to the old directory. Suppose that the node restarts
/// while the new directory is offline. Without this file, the node would create an empty log in the old directory, and
/// the controller would consider that empty replica in sync.
///
/// The file must not be hidden, because operators copy log directories with `cp -a old/* new/`, which skips hidden
/// files.
package struct ReplicaMoveMarker: Hashable, Sendable {
    private static let prefix = "martlet_moved"

    package let key: PartitionKey
    /// The directory that now holds the log.
    package let target: DirectoryID
    /// The path of the source directory, which holds the marker.
    package let sourcePath: String

    package init(_ key: PartitionKey, to target: DirectoryID, from sourcePath: String) {
        self.key = key
        self.target = target
        self.sourcePath = sourcePath
    }

    /// Parses the name of a replica move marker file. Returns nil if `fileName` is not the name of such a file.
    package init?(fileName: String, in sourcePath: String) {
        let parts = fileName.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0] == Self.prefix,
            let topic = UUID(String(parts[1])), let partition = Int32(parts[2]),
            let target = UUID(String(parts[3]))
        else { return nil }
        self.init(
            PartitionKey(TopicID(topic), partition), to: DirectoryID(target), from: sourcePath)
    }

    private var name: String { "\(Self.prefix).\(key.topicID).\(key.partition).\(target)" }

    /// Creates the marker file. Blocks on disk I/O.
    package func write(on fileSystem: any FileSystem) throws(FileError) {
        try fileSystem.createMarkerFile(name, in: sourcePath)
    }

    /// Deletes the replica move marker file without an fsync. If it reappears after a power loss, it is deleted again.
    package func remove(on fileSystem: any FileSystem) throws(FileError) {
        let path = "\(sourcePath)/\(name)"
        if fileSystem.exists(path) { try fileSystem.remove(path) }
    }
}
