import ConnectAPI
import IcebergCatalog
import IcebergCore
import IcebergFormat
import Model
import Parquet
import Testing

@testable import ConnectIceberg

struct PausedCompactionTests {
    private static let rowsPerFile = 200

    /// Returns a table with four files, whose compaction has paused. Each further run makes one step of progress.
    private func makeTable(version: Int) throws -> MaintainedTable {
        let lake = try MaintainedTable(version: version)
        for file in 0..<4 {
            try lake.append(file * Self.rowsPerFile..<(file + 1) * Self.rowsPerFile)
        }
        try lake.upsert(deleting: [0, 205])
        lake.maintenance = lake.makeMaintenance(catalog: lake.catalog, compactionTimeMax: .zero)
        #expect(lake.maintain().isEmpty && lake.maintenance.hasPausedCompaction)
        return lake
    }

    private func finishCompaction(of lake: MaintainedTable) {
        while lake.maintenance.hasPausedCompaction { #expect(lake.maintain().isEmpty) }
    }

    @Test(arguments: 2...3, 1...3 as ClosedRange<UInt64>)
    func `a paused compaction keeps the upserts and deletes of the commits between its runs`(
        version: Int, seed: UInt64
    ) throws {
        let lake = try makeTable(version: version)
        var (model, random) = (try lake.rows(of: lake.head), PRNG(seed: seed))
        var before: [Int: [ParquetValue]] = [:]
        // The first commit removes a whole input.
        var deleted = Array(2 * Self.rowsPerFile..<3 * Self.rowsPerFile)
        while lake.maintenance.hasPausedCompaction {
            let ids = Set((0..<9).map { _ in random.nextInt(900) })
            let rows = MaintainedTable.rows(ids, note: "\(random.next())")
            try lake.upsert(rows, deleting: deleted)
            for id in deleted { model[id] = nil }
            model.merge(rows) { $1 }
            before = try lake.scan(lake.head)
            #expect(lake.maintain().isEmpty)
            deleted = (0..<5).map { _ in random.nextInt(900) }
        }
        #expect(lake.head?.operation == .replace)
        #expect(try lake.rows(of: lake.head) == model)
        #expect(try lake.scan(lake.head) == before, "The row lineage has changed.")
    }

    @Test func `a paused compaction restores no row of a truncated table`() throws {
        let lake = try makeTable(version: 2)
        let rows = MaintainedTable.rows([1], note: "new")
        try lake.commit(FileChanges(added: lake.write(rows), removesAllFiles: true))
        finishCompaction(of: lake)
        #expect(try lake.rows(of: lake.head) == rows)
    }

    @Test func `a paused compaction is abandoned if a rollback restores a row that it has omitted`()
        throws
    {
        let lake = try makeTable(version: 2)
        let parent = try #require(lake.head?.parentID)
        let branch = SnapshotRef(snapshotID: parent, kind: .branch)
        try lake.apply(TableCommit(updates: [.setSnapshotRef(name: "main", branch)]))
        finishCompaction(of: lake)
        #expect(lake.head?.id == parent)
    }
}
