internal import LogDirectories
internal import LogStorage
internal import Ports

/// The marker file `martlet_new_voter`, which records that a controller started with an empty metadata log and has not
/// caught up with a leader yet.
///
/// Such a controller may have lost its disk, so it takes part in an election only after all other voters have reported
/// their log positions (decision 0146). The file ensures that this rule still applies if the controller restarts after
/// it has fetched only a part of the log.
struct NewVoterMarker: Sendable {
    private let directory: String
    private let fileSystem: any FileSystem

    init(in directory: String, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    var path: String { "\(directory)/\(QuorumMarkerName.newVoter)" }

    var exists: Bool { fileSystem.exists(path) }

    /// Creates the marker file durably. Blocks on disk I/O.
    func write() throws(FileError) {
        try fileSystem.createMarkerFile(QuorumMarkerName.newVoter, in: directory)
    }

    /// Deletes the marker file durably. If it reappeared after a power loss, the next election would need all voters.
    func remove() throws(FileError) {
        try fileSystem.remove(path)
        try fileSystem.syncDirectory(directory)
    }
}
