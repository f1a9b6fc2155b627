internal import Bytes
package import Model
package import Ports

/// The `partition.metadata` file, which stores the topic id of a partition directory (KIP-516).
package struct PartitionMetadataFile {
    package static let name = "partition.metadata"

    package let file: AtomicFile

    package init(in directory: String, on fileSystem: any FileSystem) {
        file = AtomicFile(fileSystem: fileSystem, path: PathName.join(directory, Self.name))
    }

    /// Reads the topic ID from `partition.metadata`. Returns nil if the file does not exist.
    package func read() throws(LogError) -> TopicID? {
        guard let bytes = try file.read(limit: 4096) else { return nil }
        var version: Int?
        var topicID: UUID?
        for line in (bytes.utf8 ?? "").split(separator: "\n") {
            let parts = line.split(separator: ":", maxSplits: 1)
            guard parts.count == 2 else { break }
            switch parts[0].trimmed {
            case "version": version = Int(parts[1].trimmed)
            case "topic_id": topicID = UUID(String(parts[1].trimmed))
            default: break
            }
        }
        guard let version else { throw .corruptFile(path: file.path, reason: "version is missing") }
        guard version == 0 else {
            throw .corruptFile(path: file.path, reason: "version \(version) is not supported")
        }
        guard let topicID, !topicID.isZero else {
            throw .corruptFile(path: file.path, reason: "topic_id is missing or invalid")
        }
        return TopicID(topicID)
    }

    /// Writes the topic ID to `partition.metadata`. The file is synced with the first batch of the log.
    package func write(_ topicID: TopicID) throws(FileError) {
        try file.replace(
            with: SharedBytes(utf8: "version: 0\ntopic_id: \(topicID)"), isDurable: false)
    }
}
