import Bytes
import ConnectAPI
import IcebergFormat
import Platform
import Testing

@testable import IcebergCatalog

struct PathCatalogTests {
    let lake: TestWarehouse
    let keepTwo = ["write.metadata.previous-versions-max": "2"]

    init() throws { lake = try TestWarehouse() }

    private func load() throws -> LoadedTable? { try lake.catalog().loadTable(lake.orders) }

    private func fullVersions(upTo last: Int) throws -> [Int] {
        try (1...last).filter {
            try !lake.files.bytes(of: lake.path("v\($0).metadata.json")).isEmpty
        }
    }

    @Test func `a second creator receives the table of the first creator`() throws {
        #expect(try load() == nil)
        #expect(try lake.create().metadata.uuid == lake.create().metadata.uuid)
    }

    @Test func `only the first of two commits on the same version is applied`() throws {
        let base = try lake.create()
        #expect(try lake.catalog().commit(.setting("first"), to: base).table != nil)
        #expect(try lake.catalog().commit(.setting("second"), to: base).isConflict)
        #expect(try load()?.metadata.properties["step"] == "first")
    }

    @Test func `a frozen writer cannot create a version that was emptied`() throws {
        let frozen = try lake.create(properties: keepTwo)
        _ = try lake.advance(frozen, by: 6)
        #expect(try fullVersions(upTo: 7) == [5, 6, 7])
        #expect(try lake.catalog().commit(.setting("late"), to: frozen).isConflict)
        #expect(try load()?.metadata.properties["step"] == "6")
    }

    @Test func `old versions are emptied only by the table's owner`() throws {
        let table = try lake.advance(lake.create(properties: keepTwo), by: 4, ownsTables: false)
        #expect(try fullVersions(upTo: 5) == [1, 2, 3, 4, 5])
        _ = try lake.advance(table, by: 1)
        #expect(try fullVersions(upTo: 6) == [4, 5, 6])
    }

    @Test(arguments: ["1", "4\n", "", "99", "-3"])
    func `a load finds the newest version and repairs a wrong hint`(hint: String) throws {
        let table = try lake.advance(lake.create(properties: keepTwo), by: 6)
        try table.io.write(SharedBytes(utf8: hint), to: lake.path("version-hint.text"))
        #expect(try load()?.metadataLocation == table.metadataLocation)
        #expect(try lake.files.text(of: lake.path("version-hint.text")) == "7")
    }

    @Test func `a table is not forked after another engine has deleted its early versions`() throws
    {
        let frozen = try lake.create()
        let table = try lake.advance(frozen, by: 3)
        for name in ["v1.metadata.json", "v2.metadata.json", "version-hint.text"] {
            try table.io.delete(lake.path(name))
        }
        #expect(try lake.catalog().commit(.setting("late"), to: frozen).isConflict)
        #expect(try lake.create().metadataLocation == table.metadataLocation)
    }

    @Test func `a writer of a dropped table does not change the hint of its successor`() throws {
        let frozen = try lake.create()
        try lake.files.removeTree("\(lake.root)/lake")
        _ = try lake.create()
        #expect(throws: ConnectError.self) { try lake.catalog().commit(.setting("1"), to: frozen) }
        #expect(try lake.files.text(of: lake.path("version-hint.text")) == "1")
        #expect(#expect(throws: ConnectError.self) { try load() }?.kind == .fatal)
    }

    @Test func `versions are compressed if the table's property selects gzip`() throws {
        _ = try lake.advance(
            lake.create(properties: ["write.metadata.compression-codec": "gzip"]), by: 1)
        #expect(
            try lake.files.bytes(of: lake.path("v2.gz.metadata.json")).starts(with: [0x1f, 0x8b]))
        #expect(try load()?.metadata.properties["step"] == "1")
    }

    @Test func `a table that was moved to another directory is rejected`() throws {
        _ = try lake.create()
        try lake.files.rename("\(lake.root)/lake/sales/orders", to: "\(lake.root)/lake/moved")
        let error = #expect(throws: ConnectError.self) {
            try lake.catalog().loadTable(TableIdentifier(namespace: [], name: "moved"))
        }
        #expect(error?.kind == .fatal)
    }

    @Test func `a warehouse must be inside the directories that the worker allows`() throws {
        lake.workerProperties["file.connector.directories"] = "\(lake.root)/la"
        #expect(#expect(throws: ConnectError.self) { try lake.create() }?.kind == .config)
        lake.workerProperties["file.connector.directories"] = "/none, \(lake.root)/lake"
        let io = try lake.create().io
        #expect(throws: ConnectError.self) { try io.delete("\(lake.root)/lake/../other") }
    }

    @Test func `a file is read within its limits under every spelling of its location`() throws {
        let (io, path) = (try lake.create().io, "\(lake.root)/lake/data/a=1/file")
        let file = try io.create(path)
        for part in ["ab", "cd"] { try file.append(SharedBytes(utf8: part)) }
        try file.finish()
        for scheme in ["", "file:", "file://", "file://localhost"] {
            #expect(try io.read(scheme + path, range: 1..<3).utf8 == "bc")
        }
        #expect(try io.read(path, bytesMax: 4).utf8 == "abcd")
        #expect(throws: ConnectError.self) { try io.read(path, bytesMax: 3) }
        #expect(throws: ConnectError.self) { try io.read(path, range: 2..<5) }
        lake.interruption.request()
        #expect(throws: ConnectError.interrupted) { try io.delete(path) }
    }
}
