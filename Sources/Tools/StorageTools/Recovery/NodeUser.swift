internal import LogDirectories
internal import LogStorage
internal import Platform
internal import Ports
internal import ToolKit

/// The operating system user that runs a node.
enum NodeUser {
    /// The paths that reveal which user runs a node, relative to the node's directory. The owner of the first existing
    /// path is taken as that user.
    ///
    /// A node creates the first three paths itself, so they are the most reliable. The last path is the fallback for a
    /// newly formatted directory.
    private static let ownedPaths = [
        KafkaGuard.name, CleanShutdownFile.name,
        PathName.join(SnapshotStore.directoryName, SnapshotStore.quorumStateName),
        MetaProperties.fileName,
    ]

    /// Throws if this command runs as root although one of the node's directories belongs to another user. The command
    /// would create files that root owns, and neither Kafka nor Martlet could then start as the node's user.
    ///
    /// Call this method before locking the directories, because locking can create the file `.lock`.
    static func checkMatchesCommand(in directories: [String], on fileSystem: any FileSystem)
        throws(ToolFailure)
    {
        guard HostProcess.isRoot else { return }
        for directory in directories {
            let paths = ownedPaths.map { PathName.join(directory, $0) }
            guard let path = paths.first(where: { fileSystem.exists($0) }) else { continue }
            let owner: UInt32
            do { owner = try HostProcess.ownerID(of: path) } catch {
                throw .failed("The owner of \(path) cannot be read: \(error). Nothing was changed.")
            }
            guard owner != 0 else { continue }
            throw .failed(
                "The node has used \(directory) as the user with ID \(owner), who could not write files that "
                    + "root creates. Run the command as that user, for example with `sudo -u '#\(owner)'`. "
                    + "Nothing was changed.")
        }
    }
}
