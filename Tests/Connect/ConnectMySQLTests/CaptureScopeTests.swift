import ConnectAPI
import ConnectCapture
import ConnectDatabase
import Testing

@testable import ConnectMySQL

@Suite struct CaptureScopeTests {
    /// A task that restarts from its offset after each step. Each table in its database `shop` has three rows.
    private struct RestartingTask {
        private(set) var scope = CaptureScope()
        private var settings: MySQLSettings
        private var tables: [String]

        init(tables: [String], including included: [String]) throws {
            (self.tables, settings) = (tables, try makeSettings())
            try include(included)
        }

        mutating func include(_ names: [String]) throws {
            let list = names.map { "shop.\($0)" }.joined(separator: ",")
            settings = try makeSettings(["table.include.list": list])
            try checkCatalog()
        }

        /// Streams a statement, after which the database has the tables `remaining`.
        mutating func stream(_ statement: String, leaving remaining: [String]) throws {
            let effects = try DDLInterpreter.effects(
                of: statement, on: DatabaseSchema(), session: .init(database: "shop"))
            try scope.record(effects, settings: settings)
            tables = remaining
            try checkCatalog()
        }

        /// Counts the rows of the added tables, and returns the tables whose loss is confirmed.
        mutating func confirmedLosses() -> [String] {
            scope.confirmLosses(
                rowCounts: Dictionary(uniqueKeysWithValues: tables.map { ("shop.\($0)", 3) }))
            return scope.confirmedTables
        }

        mutating func change(_ body: (inout CaptureScope) throws -> Void) rethrows {
            try body(&scope)
        }

        private mutating func checkCatalog() throws {
            let names = tables.map { TableName(schema: "shop", table: $0) }
            try scope.update(to: settings, captured: names.filter(settings.captures))
            var position = BinlogPosition()
            (position.coordinates, position.scope) = (BinlogCoordinates(file: "b.1"), scope)
            scope = try BinlogPosition(position.offset).scope
            #expect(scope == position.scope)
        }
    }

    /// Returns a task whose filters have added the table `b`, and also select the name `c`.
    private func taskWithAddedTable() throws -> RestartingTask {
        var task = try RestartingTask(tables: ["a", "b"], including: ["a"])
        try task.include(["a", "b", "c"])
        return task
    }

    @Test(arguments: [true, false])
    func `a loss is confirmed again after the filters have excluded and included the table`(
        wasConfirmed: Bool
    ) throws {
        var task = try taskWithAddedTable()
        if wasConfirmed { #expect(task.confirmedLosses() == ["shop.b"]) }
        try task.include(["a"])
        #expect(task.confirmedLosses().isEmpty && task.scope.addedTables.isEmpty)
        try task.include(["a", "b"])
        #expect(task.confirmedLosses() == ["shop.b"])
    }

    @Test func `a repaired table causes only a warning when the filters include the table again`()
        throws
    {
        var task = try taskWithAddedTable()
        #expect(task.confirmedLosses() == ["shop.b"])
        try task.change {
            try $0.snapshotCompleted(SnapshotRequest(.initial), settings: makeSettings())
        }
        try task.include(["a"])
        try task.include(["a", "b"])
        #expect(task.confirmedLosses().isEmpty && task.scope.addedTables == ["shop.b"])
    }

    @Test(arguments: ["b", "c"])
    func `a loss follows a table through an uncaptured name`(finalName: String) throws {
        var task = try taskWithAddedTable()
        try task.stream("RENAME TABLE b TO tmp", leaving: ["a", "tmp"])
        #expect(task.scope.addedTables.isEmpty)
        try task.stream("RENAME TABLE tmp TO \(finalName)", leaving: ["a", finalName])
        #expect(task.confirmedLosses() == ["shop.\(finalName)"])
    }

    @Test func `a confirmed loss remains if a copy replaces the table`() throws {
        var task = try taskWithAddedTable()
        #expect(task.confirmedLosses() == ["shop.b"])
        try task.stream("DROP TABLE b", leaving: ["a", "copy"])
        try task.stream("RENAME TABLE copy TO b", leaving: ["a", "b"])
        #expect(task.confirmedLosses() == ["shop.b"])
    }

    @Test(arguments: ["DROP TABLE b", "DROP DATABASE shop"])
    func `a new table does not inherit the loss of a dropped table`(drop: String) throws {
        var task = try taskWithAddedTable()
        #expect(task.confirmedLosses() == ["shop.b"])
        try task.stream(drop, leaving: [])
        try task.stream("CREATE TABLE b (id int)", leaving: ["b"])
        #expect(task.scope.addedTables.isEmpty)
    }

    @Test func `a table remains complete if one statement renames it through uncaptured names`()
        throws
    {
        var task = try RestartingTask(tables: ["a"], including: ["a", "c"])
        try task.stream("RENAME TABLE a TO tmp, tmp TO other.tmp, other.tmp TO c", leaving: ["c"])
        #expect(task.scope.added.entries.isEmpty)
    }

    @Test func `a table that had an uncaptured name between two statements causes only a warning`()
        throws
    {
        var task = try RestartingTask(tables: ["a"], including: ["a", "c"])
        try task.stream("RENAME TABLE a TO tmp", leaving: ["tmp"])
        try task.stream("RENAME TABLE tmp TO c", leaving: ["c"])
        #expect(task.confirmedLosses().isEmpty && task.scope.addedTables == ["shop.c"])
    }

    @Test func `a table that is renamed together with its filter causes only a warning`() throws {
        var task = try RestartingTask(tables: ["a"], including: ["a"])
        try task.include(["c"])
        try task.stream("RENAME TABLE a TO c", leaving: ["c"])
        #expect(task.confirmedLosses().isEmpty && task.scope.addedTables == ["shop.c"])
    }

    @Test func `an uncaptured table does not become complete by reusing a temporary name`() throws {
        var task = try RestartingTask(tables: ["a", "b"], including: ["a", "c"])
        try task.stream(
            "RENAME TABLE a TO tmp, tmp TO old, b TO tmp, tmp TO c", leaving: ["old", "c"])
        #expect(task.confirmedLosses() == ["shop.c"])
    }

    @Test func `the task warns until a signal if it cannot list all added tables`() throws {
        let names = (0...AddedTableList.entriesMax).map { "t\($0)" }
        var task = try RestartingTask(tables: names, including: ["a"])
        try task.include(["t.*"])
        let warnings = TaskWarnings(log: PluginLog { _, _, _ in }, report: { _ in })
        let empty = Dictionary(uniqueKeysWithValues: names.map { ("shop.\($0)", Int64(0)) })
        task.change { $0.removeEmptyTables(rowCounts: empty) }
        task.scope.updateWarning(in: warnings)
        #expect(warnings.texts.map { $0.hasPrefix("More than 100 tables") } == [true])
        task.change { $0.acceptLosses() }
        task.scope.updateWarning(in: warnings)
        #expect(warnings.texts.isEmpty)
    }

    @Test func `the list of added tables discards its oldest uncaptured table at the limit`() {
        var list = AddedTableList()
        for name in (0...AddedTableList.entriesMax).map(String.init) {
            list[name] = .init(name: name, presence: .uncaptured)
        }
        #expect(list.entries.map(\.name) == (1...AddedTableList.entriesMax).map(String.init))
        #expect(!list.hasOverflowed)
    }
}
