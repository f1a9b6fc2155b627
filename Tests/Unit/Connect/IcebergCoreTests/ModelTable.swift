import ConnectAPI
import IcebergFormat
import Model

@testable import IcebergCore

/// A table in memory. Each row is the source record from which it was written.
struct ModelTable {
    struct Row: Hashable {
        let partition: Int32
        let offset: Int64
    }

    /// A commit and the rows of its snapshot.
    struct Request {
        let commit: TableCommit
        let rows: [Row]
    }

    static let name = TableIdentifier(namespace: ["db"], name: "t")
    static let owner = PositionOwner(connector: "sink", branch: "main")
    static let topicID = TopicID(UUID(high: 1, low: 1))
    static let schema = IcebergSchema(fields: [
        IcebergField(id: 1, name: "id", type: .long, isRequired: true),
        IcebergField(id: 2, name: "a", type: .string),
        IcebergField(id: 3, name: "b", type: .string),
    ])

    var metadata: TableMetadata
    private var rowsBySnapshot: [Int64: [Row]] = [:]
    private var lastSnapshotID: Int64 = 0

    init(formatVersion: Int = 2) throws {
        metadata = try TableDefinition(
            identifier: Self.name, schema: Self.schema,
            properties: ["format-version": "\(formatVersion)"]
        ).metadata(location: "s3://b/t", uuid: UUID(high: 1, low: 2), now: Timestamp(0))
    }

    var rows: [Row] { metadata.currentSnapshot.flatMap { rowsBySnapshot[$0.id] } ?? [] }

    static func record(_ offset: Int64, in partition: Int32 = 0) -> SinkRecord {
        var record = SinkRecord(
            ConnectRecord(topic: "t", value: .null),
            origin: SinkPartition(topic: "t", partition: partition),
            offset: offset)
        (record.topicID, record.fingerprint) = (topicID, UInt64(offset))
        return record
    }

    static func log(_ offsets: Range<Int64>, committed: Int64? = nil) -> SinkPartitionState {
        SinkPartitionState(topicID: topicID, offsets: offsets, committedOffset: committed)
    }

    /// Builds a commit on the current head. Without a position, it is the commit of another engine.
    mutating func request(adding added: [Row], position: TablePosition?) throws -> Request {
        lastSnapshotID += 1
        var snapshot = Snapshot(
            id: lastSnapshotID, parentID: metadata.currentSnapshot?.id,
            sequenceNumber: metadata.nextSequenceNumber, timestamp: Timestamp(lastSnapshotID),
            manifestList: "list")
        snapshot.summary["total-records"] = "\(rows.count + added.count)"
        var commit = try metadata.commit(adding: snapshot, toBranch: "main")
        if let position { commit.updates.append(position.update(anchoredAt: snapshot)) }
        return Request(commit: commit, rows: rows + added)
    }

    /// Applies a request unless it conflicts.
    mutating func deliver(_ request: Request) throws {
        do {
            metadata = try metadata.applying(request.commit, previousFile: nil, now: Timestamp(0))
        } catch {
            guard error.kind == .conflict else { throw error }
            return
        }
        if let head = metadata.currentSnapshot { rowsBySnapshot[head.id] = request.rows }
    }

    mutating func commit(adding added: [Row] = [], position: TablePosition? = nil) throws {
        try deliver(request(adding: added, position: position))
    }

    /// Removes snapshots. Like PyIceberg, the expiry can also remove their IDs from their children.
    mutating func expire(_ ids: [Int64], clearsParentIDs: Bool) {
        metadata.snapshots.removeAll { ids.contains($0.id) }
        for index in metadata.snapshots.indices where clearsParentIDs {
            if ids.contains(metadata.snapshots[index].parentID ?? 0) {
                metadata.snapshots[index].parentID = nil
            }
        }
    }
}
