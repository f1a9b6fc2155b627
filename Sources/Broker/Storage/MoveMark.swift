internal import Model
internal import Ports

/// An empty file in the directory that a replica has left, whose name says where the log went:
/// `.martlet_moved.<topic id>.<partition>.<directory id>`. It goes when the controller knows.
///
/// A node that starts without the new directory would otherwise begin an empty log in the old one, where the controller
/// still has it in sync.
struct MoveMark: Hashable, Sendable {
    private static let prefix = ".martlet_moved"

    let key: PartitionKey
    /// Where the log lies now.
    let target: DirectoryID
    /// The directory that it has left, and that holds the mark.
    let left: String

    init(_ key: PartitionKey, to target: DirectoryID, from left: String) {
        self.key = key
        self.target = target
        self.left = left
    }

    /// Nil for any other file.
    init?(fileName: String, in left: String) {
        let parts = fileName.split(separator: ".")
        guard parts.count == 4, fileName.hasPrefix(Self.prefix + "."),
            let topic = UUID(String(parts[1])), let partition = Int32(parts[2]),
            let target = UUID(String(parts[3]))
        else { return nil }
        self.init(
            PartitionKey(TopicID(topic), partition), to: DirectoryID(target), from: left)
    }

    private var name: String { "\(Self.prefix).\(key.topicID).\(key.partition).\(target)" }
    private var path: String { "\(left)/\(name)" }

    /// Blocks on the disk.
    func write(on fileSystem: any FileSystem) throws(FileError) {
        try fileSystem.leaveMark(name, in: left)
    }

    /// It may come back after a loss of power, and go then.
    func remove(on fileSystem: any FileSystem) throws(FileError) {
        guard fileSystem.exists(path) else { return }
        try fileSystem.remove(path)
    }
}
