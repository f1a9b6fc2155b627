import IcebergFormat
import Model
import Parquet

/// A partitioned table with helpers that commit snapshots to it.
struct SampleTable {
    static let marker = UUID(high: 0x0123_4567_89ab_cdef, low: 0xfedc_ba98_7654_3210)
    static let schema = IcebergSchema(
        fields: [
            IcebergField(id: 1, name: "id", type: .int, isRequired: true),
            IcebergField(id: 2, name: "at", type: .timestamptz),
            IcebergField(id: 3, name: "price", type: .decimal(precision: 9, scale: 2)),
            IcebergField(
                id: 4, name: "address",
                type: .struct([IcebergField(id: 5, name: "city", type: .string)])),
        ], identifierFieldIDs: [1])

    var metadata: TableMetadata

    init(version: Int = 2) throws {
        metadata = try TableDefinition(
            identifier: TableIdentifier(namespace: ["db"], name: "t"), schema: Self.schema,
            spec: PartitionSpec(
                partitionBy: "id, day(at), price, address.city", schema: Self.schema),
            properties: ["format-version": String(version)]
        ).metadata(location: "file:///t", uuid: Self.marker, now: Timestamp(1_000))
    }

    static func file(_ id: Int32, rows: Int64 = 10) -> DataFile {
        var file = DataFile(
            path: "file:///t/\(id).parquet", recordCount: rows, fileSizeInBytes: 100)
        file.partition = PartitionTuple([.int32(id), .null, .bytes([0xfe]), .string("Köln")])
        file.metrics[1] = ColumnMetrics(
            valueCount: rows, nullCount: 0, lowerBound: [1, 0, 0, 0], upperBound: [9, 0, 0, 0])
        file.metrics[5] = ColumnMetrics(valueCount: rows)
        file.splitOffsets = [4]
        file.sortOrderID = 0
        file.keyMetadata = [7]
        return file
    }

    var nextSnapshot: Snapshot {
        let parent = metadata.currentSnapshot?.id
        return Snapshot(
            id: (parent ?? 100) + 1, parentID: parent, sequenceNumber: metadata.nextSequenceNumber,
            timestamp: Timestamp(2_000), manifestList: "file:///t/list.avro")
    }

    mutating func apply(_ updates: TableUpdate...) throws {
        metadata = try metadata.applying(
            TableCommit(updates: updates), previousFile: "previous", now: Timestamp(3_000))
    }

    /// Commits a snapshot with one manifest, and returns the manifest and the manifest list.
    @discardableResult
    mutating func commit(
        content: ManifestFile.Content = .data,
        _ fill: (inout ManifestWriter) throws -> Void = { _ in }
    ) throws -> (manifest: [UInt8], list: [UInt8]) {
        var snapshot = nextSnapshot
        var writer = try ManifestWriter(
            table: metadata, specID: 0, content: content, snapshotID: snapshot.id,
            syncMarker: Self.marker)
        try fill(&writer)
        let (bytes, manifest) = try writer.finish(path: "file:///t/m.avro")
        let list = try ManifestList.write(
            [manifest], for: &snapshot, table: metadata, syncMarker: Self.marker)
        try apply(
            .addSnapshot(snapshot),
            .setSnapshotRef(name: "main", SnapshotRef(snapshotID: snapshot.id)))
        return (bytes, list.bytes)
    }

    func entries(
        _ files: (manifest: [UInt8], list: [UInt8]), metrics: ManifestReader.MetricsSelection = .all
    ) throws(IcebergError) -> [ManifestEntry] {
        var entries: [ManifestEntry] = []
        for manifest in try ManifestList.read(files.list) {
            var reader = try ManifestReader(
                files.manifest, manifest: manifest, table: metadata, metrics: metrics
            )
            while let entry = try reader.next() { entries.append(entry) }
        }
        return entries
    }
}
