import ConnectAPI
import IcebergCatalog
import IcebergCore
import IcebergFormat
import Model
import Parquet
import Platform
import Ports
import Testing

@testable import ConnectIceberg

/// A table of the path catalog in a temporary directory, with a manual clock and the operations that a task performs.
final class MaintainedTable {
    /// The columns other than the key `id`. The table is partitioned by `region`.
    struct Row: Equatable {
        var region: Int32 = 0
        var note: String
    }

    final class Context: PluginContext {
        let connectorName = "lake"
        let log = PluginLog { _, event, _ in Issue.record("The catalog logged \(event).") }
        let interruption = Interruption()
        let workerProperties: [String: String] = [:]
        var currentTimeMillis: Int64 = 1_700_000_000_000
        /// The time that passes at each reading of the clock by a table operation.
        var millisPerReading: Int64 = 0
        let uptime = Duration.zero

        func sleep(for duration: Duration) { currentTimeMillis += duration.inMilliseconds }
    }

    static let schema = IcebergSchema(fields: [
        IcebergField(id: 1, name: "id", type: .int, isRequired: true),
        IcebergField(id: 2, name: "region", type: .int),
        IcebergField(id: 3, name: "note", type: .string),
    ])

    let context = Context()
    let root: String
    let catalog: any Catalog
    var environment: TableEnvironment
    var table: LoadedTable
    lazy var maintenance = makeMaintenance(catalog: catalog)
    private let disk = LinuxFileSystem()

    var files: TableFiles { TableFiles(table, environment: environment) }
    var head: Snapshot? { table.metadata.currentSnapshot }

    init(version: Int = 2, properties: [String: String] = [:], seed: UInt64 = 1) throws {
        root = try disk.createTemporaryDirectory(prefix: "/tmp/martlet-tables-")
        catalog = try CatalogSettings([
            "iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": root,
        ]).makeCatalog(context: context, ownsTable: TableOwnership.isOwned)
        var generator = PRNG(seed: seed)
        environment = TableEnvironment(
            interruption: context.interruption,
            now: { [context] in
                context.currentTimeMillis += context.millisPerReading
                return Timestamp(context.currentTimeMillis)
            }, random: { generator.next() })
        let name = TableIdentifier(namespace: ["db"], name: "t")
        var all = TableOwnership.properties(identity: catalog.identity(of: name))
        all["format-version"] = String(version)
        table = try catalog.createTable(
            name,
            as: TableDefinition(
                identifier: name, schema: Self.schema,
                spec: PartitionSpec(partitionBy: "region", schema: Self.schema),
                properties: all.merging(properties) { _, given in given }))
    }

    deinit { #expect(throws: Never.self) { try disk.removeTree(root) } }

    func apply(_ commit: TableCommit) throws {
        switch try catalog.commit(commit, to: table) {
        case .committed(let committed): table = committed
        case .notConfirmed(let cause, _): throw cause
        }
    }

    @discardableResult
    func commit(_ changes: FileChanges, branch: String = "main") throws -> ProducedSnapshot {
        let produced = try SnapshotProducer(files: files, branch: branch, mergesManifests: true)
            .produce(changes)
        try apply(produced.commit)
        return produced
    }

    func write(_ rows: [Int: Row]) throws -> [DataFile] {
        let schema = table.metadata.currentSchema
        let layout = try DataFileLayout(schema: schema, properties: [:], keyFieldIDs: [1])
        let partitioner = try Partitioner(spec: table.metadata.defaultSpec, schema: schema)
        return try Set(rows.values.map(\.region)).sorted().map { region in
            var output = try DataFileOutput(
                in: files, layout: layout, partitioner: partitioner,
                partition: PartitionTuple([.int32(region)]))
            for (id, row) in rows.sorted(by: { $0.key < $1.key }) where row.region == region {
                let key: ParquetValue =
                    schema.fields[0].type == .int ? .int32(Int32(id)) : .int64(Int64(id))
                try output.append([key, .int32(region), .string(row.note)])
            }
            return try output.finish()
        }
    }

    func append(_ ids: some Sequence<Int>) throws {
        try commit(FileChanges(added: write(Self.rows(ids))))
    }

    static func rows(_ ids: some Sequence<Int>, note: String = "old") -> [Int: Row] {
        Dictionary(uniqueKeysWithValues: ids.map { ($0, Row(note: note)) })
    }

    func finder(_ ids: some Sequence<Int>) throws -> RowFinder {
        let columns = try KeyColumns(fieldIDs: [1], schema: table.metadata.currentSchema)
        return RowFinder(
            keys: ids.map { columns.key(values: [.int32(Int32($0))]) }, columns: columns)
    }

    func upsert(_ rows: [Int: Row] = [:], deleting ids: [Int] = []) throws {
        var changes = try finder(ids + rows.keys).find(in: files, parent: head).writeDeletes()
        changes.added += try write(rows)
        #expect(try commit(changes).mergeFailure == nil)
    }

    func makeMaintenance(catalog: any Catalog, compactionTimeMax: Duration? = nil)
        -> TableMaintenance
    {
        TableMaintenance(
            session: CatalogSession(catalog: catalog, environment: environment, context: context),
            branch: "main", compactionTimeMax: compactionTimeMax)
    }

    func maintain() -> [ConnectError] { maintenance.run(on: &table) }

    func liveFiles(of snapshot: Snapshot?) throws -> (data: [LiveFile], deletes: [LiveFile]) {
        var (data, deletes) = ([LiveFile](), [LiveFile]())
        let manifests = try files.manifests(of: snapshot)
        try files.forEachDataFile(in: manifests) { data.append($0) }
        try files.forEachDeleteFile(in: manifests) { deletes.append($0) }
        return (data, deletes)
    }

    /// Returns the live rows with their row lineage by key. The scan does not use the sink's `DeleteIndex`.
    func scan(_ snapshot: Snapshot?) throws -> [Int: [ParquetValue]] {
        let (data, deletes) = try liveFiles(of: snapshot)
        var schema = Self.schema.withRowLineage
        schema.fields[0].type = .long
        let projection = try DataFileProjection(schema: schema, properties: [:])
        var rows: [Int: [ParquetValue]] = [:]
        for live in data {
            let applicable = deletes.filter {
                $0.sequenceNumber >= live.sequenceNumber && $0.file.partition == live.file.partition
            }
            let deleted = try files.positions(deletedFrom: live.file, by: applicable)
            var reader = try files.reader(
                of: live.file, projection: projection, sequenceNumber: live.sequenceNumber)
            while let (position, row) = try reader.next() {
                guard !deleted.contains(position), case .int64(let id) = row[0] else { continue }
                #expect(
                    rows.updateValue(row, forKey: Int(id)) == nil, "The key \(id) has two rows.")
            }
        }
        return rows
    }

    func rows(of snapshot: Snapshot?) throws -> [Int: Row] {
        try scan(snapshot).compactMapValues { row in
            guard case .int32(let region) = row[1], case .string(let note) = row[2] else {
                return nil
            }
            return Row(region: region, note: note)
        }
    }

    /// Returns the locations of the stored files that have the sink's mark.
    func storedFiles(in directory: String? = nil) throws -> Set<String> {
        var found: Set<String> = []
        for entry in try disk.list(directory ?? root) {
            let path = "\(directory ?? root)/\(entry.name)"
            if !disk.isRegularFile(path) {
                found.formUnion(try storedFiles(in: path))
            } else if files.locations.sinkFileID(of: path) != nil {
                found.insert("file://" + path)
            }
        }
        return found
    }

    /// Returns the locations of the files that the table's snapshots reach.
    func reachedFiles() throws -> Set<String> {
        var reached: Set<String> = []
        for snapshot in table.metadata.snapshots {
            let (data, deletes) = try liveFiles(of: snapshot)
            reached.formUnion((data + deletes).map(\.file.path) + [snapshot.manifestList])
            reached.formUnion(try files.manifests(of: snapshot).map(\.path))
        }
        return reached
    }
}
