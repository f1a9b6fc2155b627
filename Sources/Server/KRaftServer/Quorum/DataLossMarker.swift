internal import LogDirectories
internal import LogStorage
internal import Ports

/// The marker file `martlet_forgotten`, which records that a controller lost part or all of its metadata log and has
/// not caught up yet. While this empty file exists, the controller neither votes nor becomes a candidate.
package struct DataLossMarker: Sendable {
    private static let name = QuorumMarkerName.dataLoss

    private let directory: String
    private let fileSystem: any FileSystem

    init(in directory: String, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    var path: String { "\(directory)/\(Self.name)" }

    /// A message that explains the data loss marker file to operators.
    package var explanation: String {
        "Part or all of the metadata log was lost. This controller does not vote until it has "
            + "fetched the lost records from the other controllers. If a majority of the controllers "
            + "reports this, no leader can be elected, and the node with the highest logEnd has the newest metadata."
    }

    package var exists: Bool { fileSystem.exists(path) }

    /// Creates the marker file. Blocks on disk I/O.
    func write() throws(FileError) { try fileSystem.createMarkerFile(Self.name, in: directory) }

    /// Deletes the data loss marker file without an fsync. If it reappears after a power loss, the controller deletes
    /// it again.
    func remove() throws(FileError) { try fileSystem.remove(path) }
}
