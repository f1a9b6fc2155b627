internal import Bytes
public import Ports

/// The *guard*: a subdirectory that keeps Apache Kafka from starting on a log directory until Martlet has made the
/// files ready for Kafka (decision 0508). Kafka exits if it cannot parse the name of a subdirectory, and prints that
/// name. All methods block on disk I/O.
public struct KafkaGuard: Sendable {
    public static let name = "RUN_martlet_storage_replay-journal_BEFORE_STARTING_KAFKA"
    private static let explanation = """
        Martlet is using this log directory, or has not completed the files that Apache Kafka reads.
        Kafka refuses to start while this subdirectory exists. To start Kafka, stop Martlet and run:

            martlet storage replay-journal -c server.properties

        Do not remove this subdirectory by hand. Kafka could then lose acknowledged records.

        """

    private let directory: String
    private let fileSystem: any FileSystem

    public init(in directory: String, on fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    private var path: String { PathName.join(directory, Self.name) }

    public var exists: Bool { fileSystem.exists(path) }

    /// Durably creates the guard. The method also puts a file in the guard, because some copying tools skip empty
    /// directories.
    func create() throws(LogError) {
        try onDisk { () throws(FileError) in
            try fileSystem.createDirectory(path, withParents: false)
            try writeExplanation()
        }
        // Sync even if the guard already existed. An earlier process may have created the guard and been killed before
        // it could sync.
        try syncing { () throws(FileError) in try fileSystem.syncDirectory(directory) }
    }

    private func writeExplanation() throws(FileError) {
        let readme = PathName.join(path, "README.txt")
        guard !fileSystem.exists(readme) else { return }
        do throws(FileError) {
            let file = try fileSystem.open(readme, .replace)
            defer { file.close() }
            try file.write([SharedBytes(utf8: Self.explanation)], at: 0)
        } catch {
            // Ignore a full disk, because the README file is only an explanation for operators. The mere existence of
            // the guard is what keeps Apache Kafka from starting.
            guard error.kind == .noSpace else { throw error }
        }
    }

    /// Durably removes the guard. Call this method only when the files in the log directory are ready for Kafka.
    package func remove() throws(LogError) {
        try onDisk { () throws(FileError) in try fileSystem.removeTree(path) }
        try syncing { () throws(FileError) in try fileSystem.syncDirectory(directory) }
    }
}
