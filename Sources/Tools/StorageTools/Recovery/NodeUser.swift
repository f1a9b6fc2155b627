internal import Platform
internal import Ports
internal import ToolKit

/// The operating system user that runs a node.
enum NodeUser {
    /// Throws if this command runs as root although the node ran as another user. The command would create files that
    /// root owns, and neither Kafka nor Martlet could then start as the node's user.
    ///
    /// - Parameter path: A file or directory that the node creates whenever it runs, so that its owner is the node's
    ///   user. This method checks nothing if the path does not exist.
    static func checkMatchesCommand(ownerOf path: String, on fileSystem: any FileSystem)
        throws(ToolFailure)
    {
        guard HostProcess.isRoot, fileSystem.exists(path) else { return }
        let owner: UInt32
        do { owner = try HostProcess.ownerID(of: path) } catch {
            throw .failed("The owner of \(path) cannot be read: \(error). Nothing was changed.")
        }
        guard owner != 0 else { return }
        throw .failed(
            "The node has created \(path) as the user with ID \(owner), who could not write files that "
                + "root creates. Run the command as that user, for example with `sudo -u '#\(owner)'`. "
                + "Nothing was changed.")
    }
}
