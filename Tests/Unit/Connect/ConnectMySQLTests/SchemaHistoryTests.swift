import ConnectAPI
import ConnectCapture
import Testing

@testable import ConnectMySQL

@Suite struct DDLInterpreterTests {
    private let create =
        "CREATE TABLE items (a int, b varchar(9) CHARSET latin1, c text, PRIMARY KEY (b(2), a))"

    @Test func `ALTER TABLE refers to the columns by the names that they had before the statement`()
        throws
    {
        let cases: [(statement: String, columns: [String], key: [String])] = [
            ("CHANGE a c int, CHANGE c a text", ["c", "b", "a"], ["b", "c"]),
            ("ADD c int FIRST, DROP c", ["c", "a", "b"], ["b", "a"]),
            (
                "MODIFY A bigint AFTER `c, d`, RENAME COLUMN c TO `c, d`", ["b", "c, d", "A"],
                ["b", "A"]
            ),
            (
                "DROP PRIMARY KEY, ADD (d int UNIQUE, KEY (c)), ALGORITHM=COPY",
                ["a", "b", "c", "d"], ["d"]
            ),
            (
                "/* DROP a, */ /*!50100 DROP b, */ ADD IF NOT EXISTS a int -- , DROP c",
                ["a", "c"], ["a"]
            ),
        ]
        for (statement, columns, key) in cases {
            let table = try makeSchema(create, "ALTER TABLE items \(statement)").tables[itemsName]
            #expect(table?.columns.map(\.name) == columns && table?.key == key, "\(statement)")
        }
    }

    @Test
    func `a column keeps its character set until a statement converts or redefines the column`()
        throws
    {
        let changed = try makeSchema(create, "ALTER TABLE items CHARSET ascii, ADD d text").tables[
            itemsName]
        #expect(changed?.columns.map(\.characterSet) == [nil, "latin1", "utf8mb4", "ascii"])
        let converted = try makeSchema(create, "ALTER TABLE items CONVERT TO CHARSET binary")
            .tables[itemsName]
        #expect(converted?.columns.map(\.type) == ["INT", "VARBINARY", "BLOB"])
    }

    @Test(arguments: [
        "serial", "serial UNIQUE", "int SERIAL DEFAULT VALUE",
        "int serial default value UNIQUE KEY",
    ])
    func `both forms of SERIAL declare one unique key on a column that is not nullable`(
        type: String
    ) throws {
        let histories = [
            ["CREATE TABLE items (v int, id \(type))"],
            ["CREATE TABLE items (v int)", "ALTER TABLE items ADD id \(type)"],
            ["CREATE TABLE items (v int, id int)", "ALTER TABLE items MODIFY id \(type)"],
        ]
        for statements in histories {
            let schema =
                try statements.count == 1
                ? makeSchema(statements[0]) : makeSchema(statements[0], statements[1])
            let table = try #require(schema.tables[itemsName])
            #expect(table.uniqueKeys.map(\.columns) == [["id"]], "\(statements)")
            #expect(table["id"]?.isOptional == false && table["id"]?.isAutoIncremented == true)
        }
    }

    @Test func `CREATE OR REPLACE DATABASE drops the tables of the database`() throws {
        #expect(try makeSchema(create, "CREATE OR REPLACE DATABASE shop").tables.isEmpty)
    }

    @Test func `the character set DEFAULT is the character set of the database`() throws {
        let table = try makeSchema(
            create, "ALTER TABLE items CONVERT TO CHARSET DEFAULT, CHARSET ascii"
        ).tables[itemsName]
        #expect(table?["b"]?.characterSet == "utf8mb4" && table?.characterSet == "ascii")
    }

    @Test func `RENAME TABLE can exchange two tables`() throws {
        let schema = try makeSchema(
            create, "CREATE TABLE other (x int)",
            "RENAME TABLE items TO t, other TO items, t TO shop.other")
        #expect(schema.tables.keys.sorted().map { schema.tables[$0]?.columns.count } == [1, 3])
    }

    @Test func `a table becomes unknown after a statement that does not fit its definition`() throws
    {
        for clause in [
            "ADD a int", "DROP absent", "CHANGE a d int, RENAME COLUMN a TO e", "ADD d futuretype",
            "MODIFY a int AFTER absent",
        ] {
            #expect(
                try makeSchema(create, "ALTER TABLE items \(clause)").tables.isEmpty, "\(clause)")
        }
    }

    @Test func `statements about temporary tables leave a table of the same name unchanged`() throws
    {
        let schema = try makeSchema(
            create, "CREATE TEMPORARY TABLE items (x int)", "DROP /*!40005 TEMPORARY */ TABLE items"
        )
        #expect(try schema == makeSchema(create))
    }
}

@Suite struct SchemaHistoryTests {
    private let journal = MemoryJournal()

    private func makeHistory() throws -> SchemaHistory {
        SchemaHistory(journal: journal, settings: try makeSettings())
    }

    private func alter(
        _ clause: String, in history: SchemaHistory, at position: inout BinlogPosition
    ) throws {
        let statement = "ALTER TABLE items \(clause)"
        let effects = try DDLInterpreter.effects(
            of: statement, on: history.schema, session: .init(database: "shop"))
        try history.append(
            .init(database: "shop", statement: statement, effects: effects), endingAt: nil,
            position: &position)
    }

    @Test
    func
        `recovery restores every property and ignores the records of a task that did not store its offset`()
        throws
    {
        let schema = try makeSchema(
            "CREATE TABLE items (id serial, e enum('x,y','it''s') NOT NULL DEFAULT 'x,y', d "
                + "decimal(5,2), UNIQUE (d) USING HASH)"
        )
        var (history, stored) = (try makeHistory(), BinlogPosition())
        try history.restart(with: schema.entries(), position: &stored)
        var lost = stored
        try alter("ADD lost int", in: history, at: &lost)
        history = try makeHistory()
        #expect(try history.recover(upTo: stored.historyID ?? 0) && history.schema == schema)
        try alter("ADD kept int", in: history, at: &stored)
        let recovered = try makeHistory()
        #expect(
            try recovered.recover(upTo: stored.historyID ?? 0) && recovered.schema == history.schema
        )
        journal.texts.removeFirst()
        #expect(try !makeHistory().recover(upTo: stored.historyID ?? 0))
    }

    @Test func `a takeover applies only the statements that the stream will not repeat`() throws {
        var (history, position) = (try makeHistory(), BinlogPosition())
        position.gtids = GTIDSet("\(serverUUID):1-5")
        try history.restart(
            with: makeSchema("CREATE TABLE items (id int)").entries(), position: &position)
        try alter("ADD a int", in: history, at: &position)
        history = try makeHistory()
        let counts = try [4, 5, 6].map { last in
            position.gtids = GTIDSet("\(serverUUID):1-\(last)")
            return try history.schema(at: position, serverCharacterSet: nil)?.tables[itemsName]?
                .columns.count
        }
        #expect(counts == [nil, 1, 2])
    }
}
