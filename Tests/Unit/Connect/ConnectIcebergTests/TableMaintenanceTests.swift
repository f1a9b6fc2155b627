import Bytes
import ConnectAPI
import IcebergCatalog
import IcebergCore
import IcebergFormat
import Model
import Testing

@testable import ConnectIceberg

struct TableMaintenanceTests {
    private static let expiresAtOnce = ["history.expire.max-snapshot-age-ms": "0"]

    /// A catalog that applies each commit, but loses the response.
    private final class LossyCatalog: Catalog {
        let base: any Catalog

        init(_ base: any Catalog) { self.base = base }

        func loadTable(_ name: TableIdentifier) throws(ConnectError) -> LoadedTable? {
            try base.loadTable(name)
        }

        func createTable(_ name: TableIdentifier, as definition: TableDefinition)
            throws(ConnectError) -> LoadedTable
        { try base.createTable(name, as: definition) }

        func commit(_ commit: TableCommit, to table: LoadedTable) throws(ConnectError)
            -> CommitResult
        {
            _ = try base.commit(commit, to: table)
            return .notConfirmed(cause: ConnectError(.retriable, "Timeout."), isConflict: false)
        }

        func identity(of name: TableIdentifier) -> String { base.identity(of: name) }
    }

    /// Returns a table in which only the first of two snapshots reaches a data file.
    private func tableWithReplacedFile(_ properties: [String: String] = [:]) throws
        -> MaintainedTable
    {
        let lake = try MaintainedTable(properties: Self.expiresAtOnce.merging(properties) { $1 })
        try lake.append([1])
        try lake.upsert([1: .init(note: "new")])
        return lake
    }

    @Test(arguments: [(2, 1), (3, 2)] as [(Int, UInt64)])
    func `every retained snapshot keeps its rows through upserts, compaction and expiry`(
        version: Int, seed: UInt64
    ) throws {
        let lake = try MaintainedTable(
            version: version, properties: ["history.expire.max-snapshot-age-ms": "4000"], seed: seed
        )
        var random = PRNG(seed: ~seed)
        var (model, expected) = (
            [Int: MaintainedTable.Row](), [Int64: [Int: MaintainedTable.Row]]()
        )
        var compactions = 0
        for step in 0..<60 {
            lake.context.currentTimeMillis += 1_000
            var rows: [Int: MaintainedTable.Row] = [:]
            for _ in 0..<random.nextInt(step % 20 == 0 ? 200 : 8) {
                rows[random.nextInt(150)] = .init(region: Int32(random.nextInt(2)), note: "\(step)")
            }
            let deleted = (0..<random.nextInt(4)).map { _ in random.nextInt(150) }
            if random.nextInt(40) == 0 {
                try lake.commit(FileChanges(added: lake.write(rows), removesAllFiles: true))
                model = [:]
            } else {
                try lake.upsert(rows, deleting: deleted)
            }
            for id in deleted { model[id] = nil }
            model.merge(rows) { $1 }
            let id = try #require(lake.head?.id)
            expected[id] = model
            if step == 25 {
                let tag = SnapshotRef(snapshotID: id, kind: .tag)
                try lake.apply(TableCommit(updates: [.setSnapshotRef(name: "kept", tag)]))
            }
            let before = try lake.scan(lake.head)
            if random.nextInt(4) > 0 { #expect(lake.maintain().isEmpty) }
            if let head = lake.head, head.operation == .replace {
                compactions += 1
                expected[head.id] = model
                #expect(try lake.scan(head) == before, "The row lineage has changed.")
            }
            guard step % 5 == 4 else { continue }
            for snapshot in lake.table.metadata.snapshots {
                #expect(try lake.rows(of: snapshot) == expected[snapshot.id], "step \(step)")
            }
            #expect(try lake.storedFiles() == lake.reachedFiles(), "step \(step)")
        }
        #expect(compactions >= 5)
        #expect(lake.table.metadata.snapshots.count <= 16)
        #expect(try lake.liveFiles(of: lake.head).data.count <= 12)
        #expect(try lake.files.manifests(of: lake.head).count <= 8)
    }

    @Test(arguments: 1...3) func `a compaction is committed on top of a concurrent append`(
        version: Int
    ) throws {
        let lake = try MaintainedTable(version: version)
        for id in 0..<4 { try lake.append([id]) }
        var stale = lake.table
        try lake.append([4])
        #expect(lake.maintenance.run(on: &stale).isEmpty)
        lake.table = stale
        #expect(lake.head?.operation == .replace)
        #expect(try lake.liveFiles(of: lake.head).data.count == 2)
        #expect(try lake.rows(of: lake.head) == MaintainedTable.rows(0..<5))
    }

    @Test func `a compaction is abandoned after a concurrent delete from an input`() throws {
        let lake = try MaintainedTable()
        for id in 0..<4 { try lake.append([id, id + 10]) }
        var stale = lake.table
        try lake.upsert(deleting: [10])
        #expect(lake.maintenance.run(on: &stale).isEmpty)
        #expect(stale.metadata.currentSnapshot?.id == lake.head?.id)
    }

    @Test func `a table with a column of an unsupported type is not compacted`() throws {
        let lake = try MaintainedTable()
        for id in 0..<4 { try lake.append([id]) }
        var schema = MaintainedTable.schema
        schema.fields.append(IcebergField(id: 4, name: "v", type: .unsupported("variant")))
        try lake.apply(
            TableCommit(updates: [.addSchema(schema, lastColumnID: 4), .setCurrentSchema(id: -1)]))
        #expect(lake.maintain().count == 1)
        #expect(lake.head?.operation == .append)
    }

    @Test func `a compaction applies the connector's write properties`() throws {
        let lake = try MaintainedTable()
        lake.environment.writeProperties = ["write.metadata.metrics.default": "none"]
        for id in 0..<4 { try lake.append([id]) }
        #expect(lake.maintain().isEmpty)
        var hasBounds: [Bool] = []
        try lake.files.forEachDataFile(in: lake.files.manifests(of: lake.head), columns: [3]) {
            hasBounds.append($0.file.metrics[3]?.lowerBound != nil)
        }
        #expect(hasBounds == [false])
    }

    @Test func `an encrypted table receives no data file`() {
        #expect(throws: IcebergError.self) {
            try DataFileLayout(
                schema: MaintainedTable.schema, properties: ["encryption.key-id": "k"])
        }
    }

    @Test
    func
        `a task without the lowest partition maintains a table only while that partition stands still`()
    {
        let lowest = SinkPartition(topic: "t", partition: 0)
        func runs(assignment: Set<SinkPartition>, advances: Bool, afterCommit: Bool = true) -> Int {
            var schedule = MaintenanceSchedule()
            return (0..<20).count { (step: Int64) in
                schedule.isDue(
                    lowest: (lowest, advances ? step : 0), assignment: assignment,
                    afterCommit: afterCommit)
            }
        }
        #expect(runs(assignment: [lowest], advances: true) == 20)
        #expect(runs(assignment: [], advances: true) == 0)
        #expect(runs(assignment: [], advances: false) == 2)
        #expect(runs(assignment: [], advances: false, afterCommit: false) == 0)
    }

    @Test func `a table of another identity is not maintained`() throws {
        let lake = try tableWithReplacedFile([TableOwnership.property: "file:///original"])
        #expect(lake.maintain().isEmpty)
        #expect(lake.table.metadata.snapshots.count == 2)
    }

    @Test func `an expiry deletes no file if garbage collection is disabled`() throws {
        let lake = try tableWithReplacedFile(["gc.enabled": "false"])
        let stored = try lake.storedFiles()
        #expect(lake.maintain().isEmpty)
        #expect(lake.table.metadata.snapshots.count == 1)
        #expect(try lake.storedFiles() == stored)
    }

    @Test func `an expiry whose outcome is unknown deletes no file`() throws {
        let lake = try tableWithReplacedFile()
        let stored = try lake.storedFiles()
        lake.maintenance = lake.makeMaintenance(catalog: LossyCatalog(lake.catalog))
        #expect(lake.maintain().count == 1)
        #expect(try lake.catalog.loadTable(lake.table.identifier)?.metadata.snapshots.count == 1)
        #expect(try lake.storedFiles() == stored)
    }

    @Test(arguments: [false, true])
    func `an expiry deletes no file if the retained metadata is damaged`(isListTruncated: Bool)
        throws
    {
        let lake = try tableWithReplacedFile()
        #expect(try lake.commit(FileChanges()).mergeFailure == nil)
        var head = try #require(lake.head)
        let manifest = try lake.files.manifests(of: head)[0].path
        try lake.table.io.delete(isListTruncated ? head.manifestList : manifest)
        if isListTruncated {
            let empty = try ManifestList.write(
                [], for: &head, table: lake.table.metadata, syncMarker: .zero)
            try lake.table.io.write(SharedBytes(empty.bytes), to: head.manifestList)
        }
        let stored = try lake.storedFiles()
        #expect(lake.maintain().contains { $0.message.hasPrefix("The deletion") })
        #expect(try lake.storedFiles() == stored)
    }

    @Test func `an expiry keeps the data file of another writer`() throws {
        let lake = try MaintainedTable(properties: Self.expiresAtOnce)
        var foreign = try lake.write(MaintainedTable.rows([1]))[0]
        let bytes = try lake.table.io.read(foreign.path, bytesMax: 1 << 20)
        foreign.path =
            "file://\(lake.root)/00000-0-0f8fad5b-d9cb-469f-a165-70867728950e-00001.parquet"
        try lake.table.io.write(bytes, to: foreign.path)
        try lake.commit(FileChanges(added: [foreign]))
        try lake.upsert(deleting: [1])
        #expect(lake.maintain().isEmpty)
        #expect(lake.table.metadata.snapshots.count == 1)
        #expect(try lake.table.io.readIfPresent(foreign.path, bytesMax: 1 << 20) != nil)
    }

    @Test func `a slow cleanup continues in later runs`() throws {
        let lake = try tableWithReplacedFile()
        lake.context.millisPerReading = TableMaintenance.cleanupTimeMax.inMilliseconds
        #expect(lake.maintain().isEmpty)
        #expect(try lake.storedFiles() != lake.reachedFiles())
        for _ in 0..<10 { #expect(lake.maintain().isEmpty) }
        #expect(try lake.storedFiles() == lake.reachedFiles())
    }

    @Test func `an interrupted run changes nothing and reports no failure`() throws {
        let lake = try tableWithReplacedFile()
        lake.context.interruption.request()
        #expect(lake.maintain().isEmpty)
        #expect(lake.table.metadata.snapshots.count == 2)
    }
}
