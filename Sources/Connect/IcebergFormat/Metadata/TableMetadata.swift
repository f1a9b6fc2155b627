package import Model
internal import TextFormats

/// The contents of a table's metadata file, in format version 1, 2 or 3.
package struct TableMetadata: Hashable, Sendable {
    /// A change of the current snapshot.
    package struct SnapshotLogEntry: Hashable, Sendable {
        package let timestamp: Timestamp
        package let snapshotID: Int64
    }

    /// An earlier metadata file.
    package struct MetadataLogEntry: Hashable, Sendable {
        package let timestamp: Timestamp
        package let path: String
    }

    /// A file with table statistics or partition statistics, which another engine wrote for a snapshot.
    package struct StatisticsFile: Hashable, Sendable {
        package let snapshotID: Int64
        package let path: String
        let json: JSONValue
    }

    /// The JSON that this module does not interpret, but must keep when it rewrites the metadata.
    struct PreservedJSON: Hashable, Sendable {
        var otherFields: [JSONValue.Member] = []
        /// The parsed schemas and specs by ID. The definition that belongs to an ID never changes.
        var schemas: [Int: JSONValue] = [:]
        var specs: [Int: JSONValue] = [:]
        var lastPartitionID: Int?
    }

    package static let formatVersions = 1...3

    package var formatVersion: Int
    /// The table's UUID in lowercase.
    package var uuid: String
    package var location: String
    package var lastSequenceNumber: Int64 = 0
    package var lastUpdated: Timestamp
    package var lastColumnID: Int
    /// All schemas, including the current schema.
    package var schemas: [IcebergSchema]
    package var currentSchema: IcebergSchema
    /// All partition specs, including the default spec.
    package var specs: [PartitionSpec]
    package var defaultSpec: PartitionSpec
    package var properties: [String: String] = [:]
    package var snapshots: [Snapshot] = []
    package var refs: [String: SnapshotRef] = [:]
    package var snapshotLog: [SnapshotLogEntry] = []
    package var metadataLog: [MetadataLogEntry] = []
    package var statistics: [StatisticsFile] = []
    package var partitionStatistics: [StatisticsFile] = []
    /// The lowest row ID that no snapshot has assigned. It is 0 before format version 3.
    package var nextRowID: Int64 = 0
    var preserved = PreservedJSON()

    /// The sequence number that the next snapshot must have.
    package var nextSequenceNumber: Int64 { formatVersion == 1 ? 0 : lastSequenceNumber + 1 }
    package var currentSnapshot: Snapshot? { head(of: SnapshotRef.main) }

    package func schema(id: Int) -> IcebergSchema? { schemas.first { $0.id == id } }
    package func spec(id: Int) -> PartitionSpec? { specs.first { $0.id == id } }
    package func snapshot(id: Int64) -> Snapshot? { snapshots.last { $0.id == id } }

    /// Returns the snapshot of a branch or a tag, or nil if the reference does not exist.
    package func head(of ref: String) -> Snapshot? {
        refs[ref].flatMap { snapshot(id: $0.snapshotID) }
    }

    /// Returns a snapshot followed by its ancestors, up to the first ancestor that has expired.
    package func ancestors(of id: Int64) -> [Snapshot] {
        var unvisited = Dictionary(snapshots.map { ($0.id, $0) }) { _, last in last }
        var (chain, next) = ([Snapshot](), Optional(id))
        while let id = next, let snapshot = unvisited.removeValue(forKey: id) {
            chain.append(snapshot)
            next = snapshot.parentID
        }
        return chain
    }

    /// Returns the newest schema that has all source columns of a spec. A later schema may have dropped a column.
    package func schema(for spec: PartitionSpec) -> IcebergSchema {
        ([currentSchema] + schemas.reversed()).first { schema in
            spec.fields.allSatisfy { $0.transform == .void || schema.field(id: $0.sourceID) != nil }
        } ?? currentSchema
    }

    func requiredSpec(id: Int) throws(IcebergError) -> PartitionSpec {
        guard let spec = spec(id: id) else {
            throw IcebergError("The table has no partition spec with the ID \(id).")
        }
        return spec
    }
}
