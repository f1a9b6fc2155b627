internal import Bytes
public import Model
public import Ports
internal import TextFormats

/// The contents of `meta.properties`: the cluster id, node id and directory id of a log directory (KIP-631, KIP-853).
public struct MetaProperties: Hashable, Sendable {
    public static let fileName = "meta.properties"
    /// The value of `version` while `martlet restore` fills the directory. It is not a number, so Apache Kafka does not
    /// start from the directory or format it either.
    public static let incompleteRestoreVersion = "incomplete-restore"
    private static let hiddenIDPrefix = "#martlet.directory.id="
    private static let sizeMax = 64 << 10

    /// The format version: 1, or 0 for a directory that was written before KRaft.
    public var version: Int
    public var clusterID: String?
    public var nodeID: BrokerID?
    /// The directory ID, or nil if the directory was last used by Kafka 3.6 or earlier.
    public var directoryID: DirectoryID?
    /// True if the file has the directory ID only in a comment. Kafka 3.6 and earlier do not start unless the files of
    /// all directories have the same entries.
    public var isDirectoryIDHidden = false

    /// Creates the properties that formatting a directory writes.
    public init(
        version: Int = 1, clusterID: String?, nodeID: BrokerID?, directoryID: DirectoryID?
    ) {
        self.version = version
        self.clusterID = clusterID
        self.nodeID = nodeID
        self.directoryID = directoryID
    }

    /// Reads `meta.properties` in `directory`. Returns nil if the directory was never formatted. Throws `corruptFile`
    /// or `.file`.
    public static func read(
        in directory: String, on fileSystem: any FileSystem
    ) throws(LogError) -> MetaProperties? {
        let file = AtomicFile(
            fileSystem: fileSystem, path: PathName.join(directory, fileName))
        guard let bytes = try file.read(limit: sizeMax) else { return nil }
        func fault(_ reason: String) -> LogError { .corruptFile(path: file.path, reason: reason) }
        let invalid = fault("the file is not a valid Java properties file")
        guard let contents = bytes.utf8 else { throw invalid }
        let entries: Properties
        do { entries = try Properties(parsing: contents) } catch { throw invalid }
        guard entries["version"] != incompleteRestoreVersion else {
            throw fault("a restore has not finished; run `martlet restore` again")
        }
        guard let version = entries["version"].flatMap({ Int($0) }) else {
            throw fault("version is missing")
        }
        guard version == 0 || version == 1 else {
            throw fault("version \(version) is not supported")
        }
        let nodeKey = version == 0 ? "broker.id" : "node.id"
        var result = MetaProperties(
            version: version, clusterID: entries["cluster.id"], nodeID: nil, directoryID: nil)
        if let text = entries[nodeKey] {
            guard let id = Int32(text), id >= 0 else {
                throw fault("\(nodeKey)=\(text) is not a valid id")
            }
            result.nodeID = BrokerID(id)
        }
        let comment = contents.split(separator: "\n").first { $0.hasPrefix(hiddenIDPrefix) }
        let hiddenID = comment.map { String($0.dropFirst(hiddenIDPrefix.count)) }
        result.isDirectoryIDHidden = entries["directory.id"] == nil && hiddenID != nil
        if let text = entries["directory.id"] ?? hiddenID {
            guard let id = UUID(text), !id.isReserved else {
                throw fault("directory.id=\(text) is not a valid id")
            }
            result.directoryID = DirectoryID(id)
        }
        if version == 1, result.clusterID == nil { throw fault("cluster.id is missing") }
        if version == 1, result.nodeID == nil { throw fault("node.id is missing") }
        return result
    }

    /// Replaces `meta.properties` durably.
    public func write(
        in directory: String, on fileSystem: any FileSystem, now: Timestamp
    ) throws(FileError) {
        var entries = Properties()
        entries["version"] = String(version)
        entries["cluster.id"] = clusterID
        entries[version == 0 ? "broker.id" : "node.id"] = nodeID.map { String($0.rawValue) }
        var comment = ""
        if let directoryID, isDirectoryIDHidden {
            comment = "\(Self.hiddenIDPrefix)\(directoryID)\n"
        } else {
            entries["directory.id"] = directoryID?.description
        }
        let file = AtomicFile(
            fileSystem: fileSystem, path: PathName.join(directory, Self.fileName))
        try file.replace(with: SharedBytes(utf8: entries.storedText(at: now) + comment))
    }

    /// Returns the cluster ID that the storage tool of Kafka 3.6 and earlier stores if it is given `text`, or nil if
    /// that tool rejects `text`.
    ///
    /// The tool decodes the text as a UUID and encodes the UUID again. The last of the 22 characters has four unused
    /// bits, so the stored ID can end with another character than `text`.
    public static func normalizedClusterID(_ text: String) -> String? {
        let digits = text.hasSuffix("==") ? String(text.dropLast(2)) : text
        // Two more characters complete the last byte, so that the decoder accepts any value of the unused bits.
        guard digits.utf8.count == 22, let bytes = SharedBytes(base64URL: digits + "AA") else {
            return nil
        }
        return UUID(high: bytes.integer(at: 0), low: bytes.integer(at: 8)).description
    }

    /// Returns an error message if the directory belongs to another cluster or node, and nil otherwise. The message
    /// names the directory and the remedy.
    public func mismatch(
        clusterID expected: String, nodeID node: BrokerID, in directory: String
    ) -> String? {
        if let clusterID, clusterID != expected {
            return """
                \(directory) belongs to cluster \(clusterID), not to \(expected). If this is the node's own disk, use \
                its ID (--cluster-id \(clusterID), or CLUSTER_ID=\(clusterID) in a container). Otherwise, mount the \
                node's own disk. A start on a new or empty directory would abandon the records in this directory.
                """
        }
        if let nodeID, nodeID != node {
            return """
                \(directory) belongs to node \(nodeID.rawValue), not to node \(node.rawValue). Correct \
                node.id (KAFKA_NODE_ID in a container), or mount the node's own disk.
                """
        }
        return nil
    }
}
