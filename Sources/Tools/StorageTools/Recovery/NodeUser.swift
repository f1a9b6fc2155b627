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

    /// Throws if one of the node's directories belongs to another user, and this command either may not write the
    /// directory or runs as root. Root would create files with which neither Kafka nor Martlet could start as that
    /// user.
    ///
    /// Call this method before locking the directories, because locking can create the file `.lock`.
    static func checkMatchesCommand(in directories: [String], on fileSystem: any FileSystem)
        throws(ToolFailure)
    {
        for directory in directories {
            let paths = ownedPaths.map { PathName.join(directory, $0) }
            guard let path = paths.first(where: { fileSystem.exists($0) }) else { continue }
            let owner: UInt32
            do { owner = try HostProcess.ownerID(of: path) } catch {
                throw .failed("The owner of \(path) cannot be read: \(error). Nothing was changed.")
            }
            let isRoot = HostProcess.isRoot
            guard isRoot ? owner != 0 : isWriteDenied(path) else { continue }
            throw .failed(
                "The node has used \(directory) as the user with ID \(owner), "
                    + (isRoot
                        ? "who could not write files that root creates. "
                        : "whose files this user may not write. ")
                    + "Run the command as that user, for example with `sudo -u '#\(owner)'` or "
                    + "`docker run --user \(owner)`. Nothing was changed.")
        }
    }

    /// Returns true if the permissions forbid a write. The command reports other errors when it uses the directory.
    private static func isWriteDenied(_ path: String) -> Bool {
        do throws(FileError) {
            try LinuxFileSystem().checkAccess(to: path, writes: true)
            return false
        } catch {
            return error.kind == .notPermitted
        }
    }
}
