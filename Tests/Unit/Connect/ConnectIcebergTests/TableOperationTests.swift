import ConnectAPI
import IcebergCatalog
import IcebergCore
import IcebergFormat
import Parquet
import Testing

@testable import ConnectIceberg

struct TableOperationTests {
    @Test(arguments: 1...3) func `appends merge small manifests and keep correct totals`(
        version: Int
    )
        throws
    {
        let lake = try MaintainedTable(version: version)
        for id in 0..<12 {
            let changes = FileChanges(added: try lake.write(MaintainedTable.rows([id])))
            #expect(try lake.commit(changes).mergeFailure == nil)
        }
        #expect(try lake.files.manifests(of: lake.head).count <= 4)
        #expect(lake.head?.operation == .append)
        #expect(lake.head?.summary["total-records"] == "12")
        #expect(try lake.rows(of: lake.head) == MaintainedTable.rows(0..<12))
        let rowIDs = Set(try lake.scan(lake.head).values.map { $0[3] })
        #expect(rowIDs.count == (version == 3 ? 12 : 1))
    }

    @Test func `a manifest that cannot be merged does not block an append`() throws {
        let lake = try MaintainedTable()
        for id in 0..<4 { try lake.append([id]) }
        try lake.table.io.delete(lake.files.manifests(of: lake.head)[0].path)
        let changes = FileChanges(added: try lake.write(MaintainedTable.rows([4])))
        #expect(try lake.commit(changes).mergeFailure != nil)
        #expect(try lake.files.manifests(of: lake.head).count == 5)
    }

    @Test func `many added files are listed in several manifests`() throws {
        let lake = try MaintainedTable()
        let added = (0...ManifestPlan.entriesMax).map { index in
            var file = DataFile(
                path: "file:///\(index).parquet", recordCount: 1, fileSizeInBytes: 9)
            file.partition = PartitionTuple([.int32(0)])
            return file
        }
        try lake.commit(FileChanges(added: added))
        let counts = try lake.files.manifests(of: lake.head).map(\.liveFileCount)
        #expect(counts == [ManifestPlan.entriesMax, 1])
    }

    @Test func `a new branch starts at the head of main, and a branch keeps its retention`() throws
    {
        let lake = try MaintainedTable()
        try lake.append([1])
        let first = try lake.commit(FileChanges(), branch: "audit").snapshot
        #expect(first.parentID == lake.head?.id)
        var ref = SnapshotRef(snapshotID: first.id)
        ref.minSnapshotsToKeep = 7
        try lake.apply(TableCommit(updates: [.setSnapshotRef(name: "audit", ref)]))
        let second = try lake.commit(FileChanges(), branch: "audit").snapshot
        #expect(lake.table.metadata.refs["audit"]?.minSnapshotsToKeep == 7)
        #expect(try lake.rows(of: second) == MaintainedTable.rows([1]))
    }

    @Test func `a snapshot cannot remove a file that is no longer live`() throws {
        let lake = try MaintainedTable()
        try lake.append([1])
        let changes = FileChanges(removed: try lake.liveFiles(of: lake.head).data)
        try lake.commit(changes)
        #expect(throws: ConnectError.self) { try lake.commit(changes) }
    }

    @Test(arguments: 2...3) func `a data file has one delete file until all its rows are deleted`(
        version: Int
    ) throws {
        let lake = try MaintainedTable(version: version)
        try lake.append(0..<3)
        for id in 0..<2 { try lake.upsert(deleting: [id]) }
        #expect(lake.head?.operation == .overwrite)
        let deletes = try lake.liveFiles(of: lake.head).deletes.map(\.file)
        #expect(deletes.map(\.recordCount) == [2])
        #expect(deletes.map(\.isDeletionVector) == [version == 3])
        try lake.upsert(deleting: [2])
        for total in ["data-files", "delete-files", "records", "position-deletes", "files-size"] {
            #expect(lake.head?.summary["total-\(total)"] == "0")
        }
    }

    @Test(arguments: 2...3) func `a delete file of several data files is merged but not removed`(
        version: Int
    ) throws {
        let lake = try MaintainedTable(version: version)
        try lake.append(0..<3)
        try lake.append(3..<6)
        let schema = IcebergSchema(fields: [
            .deletedFilePath, IcebergField(id: 2_147_483_545, name: "pos", type: .long),
        ])
        var output = try DataFileOutput(
            in: lake.files, layout: DataFileLayout(schema: schema, properties: [:]),
            partitioner: Partitioner(
                spec: lake.table.metadata.defaultSpec, schema: MaintainedTable.schema),
            partition: PartitionTuple([.int32(0)]))
        for path in try lake.liveFiles(of: lake.head).data.map(\.file.path).sorted() {
            try output.append([.string(path), .int64(0)])
        }
        var shared = try output.finish()
        shared.content = .positionDeletes
        try lake.commit(FileChanges(added: [shared]))
        try lake.upsert(deleting: [1])
        #expect(try lake.rows(of: lake.head).keys.sorted() == [2, 4, 5])
        #expect(try lake.liveFiles(of: lake.head).deletes.map(\.file.recordCount) == [2, 2])
        try lake.upsert(deleting: [2])
        #expect(try lake.rows(of: lake.head).keys.sorted() == [4, 5])
    }

    @Test func `a second attempt sees the rows and the deletes of another writer`() throws {
        let lake = try MaintainedTable()
        try lake.append(0..<4)
        let finder = try lake.finder([0, 1])
        _ = try finder.find(in: lake.files, parent: lake.head).writeDeletes()
        try lake.upsert([1: .init(region: 9, note: "new")], deleting: [3])
        let matched = try finder.find(in: lake.files, parent: lake.head)
        var notes: [ParquetKey: [ParquetValue]] = [:]
        let key = ParquetKey([.int32(1)])
        try matched.readValues(ofColumns: [2], for: [key]) { notes[$0] = $1 }
        #expect(notes == [key: [.string("new")]])
        try lake.commit(matched.writeDeletes())
        #expect(try lake.rows(of: lake.head) == MaintainedTable.rows([2]))
    }

    @Test func `an upsert finds a row that was written before its key was widened`() throws {
        let lake = try MaintainedTable()
        try lake.append([-5, 1])
        var wider = MaintainedTable.schema
        wider.fields[0].type = .long
        try lake.apply(
            TableCommit(updates: [.addSchema(wider, lastColumnID: 3), .setCurrentSchema(id: -1)]))
        try lake.upsert([-5: .init(note: "new")])
        #expect(try lake.rows(of: lake.head) == [-5: .init(note: "new"), 1: .init(note: "old")])
    }

    @Test func `an upsert does not read a file whose bounds exclude its keys`() throws {
        let lake = try MaintainedTable()
        try lake.append(10..<20)
        try lake.table.io.delete(lake.liveFiles(of: lake.head).data[0].file.path)
        try lake.upsert(deleting: [9, 20])
        #expect(throws: ConnectError.self) { try lake.upsert(deleting: [19]) }
    }

    @Test func `equality deletes stop upserts and compaction`() throws {
        let lake = try MaintainedTable()
        for id in 0..<5 { try lake.append([id]) }
        var deletes = try lake.write(MaintainedTable.rows([0]))[0]
        (deletes.content, deletes.equalityIDs) = (.equalityDeletes, [1])
        let snapshot = try lake.commit(FileChanges(added: [deletes])).snapshot
        let error = #expect(throws: ConnectError.self) { try lake.upsert(deleting: [99]) }
        #expect(error?.kind == .fatal)
        #expect(lake.maintain().isEmpty)
        #expect(lake.head?.id == snapshot.id)
    }
}
