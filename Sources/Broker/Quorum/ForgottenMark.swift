internal import Ports

/// An empty file, `.martlet_forgotten`, beside the metadata log of a controller that has lost some of it to damage, and
/// has not all of it again. As long as it is there the controller votes for nobody, nor stands.
struct ForgottenMark: Sendable {
    private static let name = ".martlet_forgotten"

    private let directory: String
    private let fileSystem: any FileSystem

    init(in directory: String, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    var path: String { "\(directory)/\(Self.name)" }

    /// For an operator.
    var meaning: String {
        "damage has taken a part of the metadata log, and this controller does not vote before it has that again from "
            + "the others. If most controllers say so, none is elected: remove \(path) where logEnd is highest, and "
            + "restart that node"
    }

    var isThere: Bool { fileSystem.exists(path) }

    /// Blocks on the disk.
    func write() throws(FileError) { try fileSystem.leaveMark(Self.name, in: directory) }

    /// It may come back after a loss of power, and go then.
    func remove() throws(FileError) { try fileSystem.remove(path) }
}
