import ConnectAPI
import ConnectCapture
import ConnectDatabase
import SQLClient
import Testing

@testable import ConnectMySQL

@Suite struct GTIDSetTests {
    @Test func `a MySQL GTID set merges its ranges and keeps its tags`() throws {
        var set = try #require(GTIDSet("\(serverUUID):1-3:5:tag:1,\n\(serverUUID):9"))
        set.insert(GTID(source: serverUUID, number: 4))
        #expect(set.description == "\(serverUUID):1-5:9:tag:1")
        #expect(
            ["2-5", "5-9", "tag:2"].map { GTIDSet("\(serverUUID):\($0)").map { set.contains($0) } }
                == [true, false, false])
    }

    @Test func `a MariaDB GTID replaces the position of its domain only`() throws {
        var set = try #require(GTIDSet("1-1-7,0-1-5"))
        set.insert(GTID(source: "0", serverID: 2, number: 6))
        #expect(set.description == "0-2-6,1-1-7")
        set.insert(GTID(source: "0", serverID: 2, number: 3))
        #expect(set == GTIDSet("0-2-3,1-1-7"))
        #expect(GTIDSet("0-1-5,0-2-6")?.latestPerDomain.description == "0-2-6")
    }

    @Test func `an offset with invalid GTIDs or without a position is rejected`() {
        let texts = ["x:1", "\(serverUUID):", "\(serverUUID):3-1", "0-1"]
        let offsets: [SourceOffset] = texts.map {
            ["file": .string("b.1"), "pos": .int64(4), "gtids": .string($0)]
        }
        for offset in offsets + [[:], ["file": .string("b.1"), "pos": .int64(-1)]] {
            #expect(throws: ConnectError.self) { try BinlogPosition(offset) }
        }
    }
}

@Suite struct BinlogInventoryTests {
    /// Returns the gap of a connector that has read the server `a` up to `binlog.000002:500`.
    private func gap(
        gtids: String? = nil, partial: String? = nil, server: String,
        files: [(Int, Int64)] = [(2, 900)],
        executed: String? = nil, purged: String = "", fileCreated: Int64 = 100,
        isMariaDB: Bool = false
    ) throws -> String? {
        var position = BinlogPosition()
        position.coordinates = BinlogCoordinates(file: "binlog.000002", position: 500)
        (position.gtids, position.serverIdentity, position.fileCreated) = (
            gtids.flatMap { GTIDSet($0) }, "a", 100
        )
        position.partial = partial.map { .init(id: $0, rows: ["shop.items": 1]) }
        let inventory = BinlogInventory(
            serverIdentity: server,
            files: files.map { BinlogCoordinates(file: "binlog.00000\($0)", position: $1) },
            executed: executed.flatMap { GTIDSet($0) }, purged: GTIDSet(purged) ?? GTIDSet(),
            isMariaDB: isMariaDB)
        return try inventory.gap(at: position, sources: makeSettings().gtidSources) { _ in
            fileCreated
        }?.cause
    }

    @Test func `without GTIDs a connector continues only in the file that it has read`() throws {
        #expect(try gap(server: "a") == nil)
        #expect(try gap(server: "b")?.contains("without GTIDs") == true)
        #expect(try gap(server: "a", files: [(3, 900)])?.contains("purged") == true)
        #expect(try gap(server: "a", files: [(1, 900)])?.contains("reset") == true)
        #expect(try gap(server: "a", files: [(2, 499), (3, 900)])?.contains("restore") == true)
    }

    @Test func `a reset server has a gap even if it has reused the delivered GTIDs`() throws {
        #expect(try gap(gtids: "0-1-5", server: "a", executed: "0-1-9") == nil)
        #expect(
            try gap(gtids: "0-1-5", server: "a", executed: "0-1-9", fileCreated: 101)?.contains(
                "reset") == true)
    }

    @Test func `a MariaDB GTID that is out of order is accepted while its file is intact`() throws {
        let cause = try gap(
            gtids: "0-7-2", server: "a", executed: "0-1-9,0-7-2", purged: "0-1-5", isMariaDB: true)
        #expect(cause == nil)
    }

    @Test func `the error of a MariaDB dump that cannot find its GTID names gtid_strict_mode`() {
        let error = SQLError(.statement, "The binlog on the master is missing the GTID 0-1-5")
        func remedy(needsOrderedGTIDs: Bool) -> String {
            let explained = MySQLCatalog.explain(
                dumpError: error, user: "u", needsOrderedGTIDs: needsOrderedGTIDs)
            return (explained as? ConnectError)?.description ?? ""
        }
        #expect(remedy(needsOrderedGTIDs: true).contains("gtid_strict_mode=ON"))
        #expect(remedy(needsOrderedGTIDs: false).contains("database.server.id"))
    }

    @Test func `a missing file whose transactions are not purged indicates a reset`() throws {
        #expect(
            try gap(gtids: "0-1-5", server: "a", files: [(9, 900)], executed: "0-1-9")?.contains(
                "reset") == true)
    }

    @Test func `a snapshot after a grant reads only the tables that the history lacks`() throws {
        let (settings, hidden) = (try makeSettings(), TableName(schema: "shop", table: "a+b"))
        let revealed = try CaptureScope().revealedTables(
            among: [hidden, itemsName], known: makeSchema("CREATE TABLE items (id int)"),
            settings: settings)
        let filter = try CaptureScope.snapshot(of: revealed).tables(settings.common)
        #expect(try filter.accepts("shop.a+b"))
        #expect(try !filter.accepts("shop.items"))
    }

    @Test
    func
        `a replica must have every delivered transaction including a partly delivered transaction`()
        throws
    {
        #expect(try gap(gtids: "0-1-5", server: "b", executed: "0-1-5,0-2-9") == nil)
        #expect(
            try gap(gtids: "0-1-5", server: "b", executed: "0-1-4,0-2-9")?.contains("lacks") == true
        )
        #expect(
            try gap(gtids: "0-1-5", partial: "0-1-6", server: "b", executed: "0-1-5,0-2-9")?
                .contains("lacks") == true)
    }

    @Test func `with GTIDs a purged file is a gap only if it has unread transactions`() throws {
        let (read, all) = ("\(serverUUID):1-5", "\(serverUUID):1-9")
        #expect(
            try gap(gtids: read, server: "a", files: [(3, 900)], executed: all, purged: read) == nil
        )
        #expect(
            try gap(gtids: read, server: "a", files: [(3, 900)], executed: all, purged: all)?
                .contains("purged") == true)
    }

    @Test func `a snapshot's cursor condition compares the columns of a key in order`() {
        #expect(
            TableScan.condition(["a", "b"], isAtLeast: ["1", "2"])
                == "(a > 1 OR (a = 1 AND b >= 2))")
    }
}
