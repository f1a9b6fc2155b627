internal import Ports

/// The marker file `.martlet_forgotten`, which records that a controller lost part of its metadata log to corruption
/// and has not caught up yet. While this empty file exists, the controller neither votes nor becomes a candidate.
package struct ForgottenMark: Sendable {
    private static let name = ".martlet_forgotten"

    private let directory: String
    private let fileSystem: any FileSystem

    init(in directory: String, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    var path: String { "\(directory)/\(Self.name)" }

    /// An explanation of the marker for operators.
    package var meaning: String {
        "damage has taken a part of the metadata log, and this controller does not vote before it has that again from "
            + "the others. If most controllers say so, none is elected: remove \(path) where logEnd is highest, and "
            + "restart that node"
    }

    package var isThere: Bool { fileSystem.exists(path) }

    /// Creates the marker. Blocks on disk I/O.
    func write() throws(FileError) { try fileSystem.leaveMark(Self.name, in: directory) }

    /// Deletes the marker without a sync. If it reappears after a power loss, the controller deletes it again.
    func remove() throws(FileError) { try fileSystem.remove(path) }
}
