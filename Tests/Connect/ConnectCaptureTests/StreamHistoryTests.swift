import ConnectAPI
import ConnectDatabase
import Testing

@testable import ConnectCapture
@testable import ConnectPostgres

@Suite struct StreamHistoryTests {
    private typealias Table = PostgresCatalog.Table

    private func table(
        _ id: UInt32, root: UInt32? = nil, isPartitioned: Bool = false, schema: String = "s"
    )
        -> Table
    {
        Table(
            id: id, name: TableName(schema: schema, table: "t\(id)"), isPartitioned: isPartitioned,
            isPartition: root != nil, isUnlogged: false, hasReplicaIdentity: true, estimatedRows: 0,
            rootID: root ?? id, fileID: id, nameVersion: .init())
    }

    private func tables(_ count: UInt32) -> [Table] { (0..<count).map { table(1_000 + $0) } }

    /// Updates `ledger` for a database in which every table already has rows. If `restarts` is true, this method then
    /// simulates a restart of the task from its source offset.
    private func check(
        _ ledger: inout TableLedger, streamed: [Table], unpublished: [Table] = [],
        excluded: [Table] = [], restarts: Bool = true
    ) throws {
        var states: [String: TableLedger.State] = [:]
        for (tables, membership) in [(streamed, "m"), (unpublished, "")] {
            for table in tables where !table.isPartitioned {
                states[table.name.description] = .init(
                    id: table.id, file: table.fileID, membership: membership)
            }
        }
        let catalog = StreamHistory.Catalog(
            rootIDs: (streamed + unpublished + excluded).rootIDs, nextTransactionID: 200)
        _ = ledger.update(to: states, catalog: catalog) { _, _ in true }
        ledger.advanceHorizon(to: 100)
        guard restarts else { return }
        var position = CapturePosition()
        position.tables = ledger
        ledger = try CapturePosition(position.offset).tables
    }

    @Test(arguments: [0, 1_000] as [UInt32])
    func `only a later write confirms a loss in a detached partition`(otherTables: UInt32) throws {
        let others = tables(otherTables)
        let root = table(1, isPartitioned: true)
        let subtree = [table(4, root: 1, isPartitioned: true), table(5, root: 1)]
        var ledger = TableLedger()
        try check(
            &ledger,
            streamed: others + subtree + [root, table(2, root: 1), table(3, root: 1), table(6)])
        // The tables 2 and 4 are detached, and the tables 1, 3 and 6 are removed from the publication.
        let unpublished = [
            root, table(2), table(3, root: 1), table(4, isPartitioned: true), table(5, root: 4),
            table(6),
        ]
        for _ in 0..<2 {
            try check(&ledger, streamed: others, unpublished: unpublished)
            let probes = ledger.lossProbes(
                forUnstreamed: unpublished, among: unpublished, horizon: 100)
            let since = TableLedger.RowProbe.hasRowsSince(transactionID: 200)
            let before = TableLedger.RowProbe.hasRowsBefore(horizon: 100)
            #expect(probes.map(\.table.id) == [1, 2, 3, 5, 6])
            #expect(probes.map(\.probe) == [before, since, before, since, before])
        }
    }

    @Test(arguments: [1, 1_000, 5_000] as [UInt32])
    func `a restarted task confirms the loss in an added table among many tables`(count: UInt32)
        throws
    {
        var ledger = TableLedger()
        try check(&ledger, streamed: tables(count) + [table(2)], excluded: [table(1)])
        try check(&ledger, streamed: tables(count), excluded: [table(1), table(2)])
        try check(&ledger, streamed: tables(count) + [table(1), table(2)])
        #expect(ledger.tableNames(with: .earlierRows) == ["s.t1"])
        #expect(ledger.tableNames(with: .possibleEarlierRows) == ["s.t2"])
        #expect(!ledger.hasOverflowed)
    }

    @Test func `a restarted task confirms losses again if their gaps do not fit in the offset`()
        throws
    {
        var ledger = TableLedger()
        try check(&ledger, streamed: [table(1)], excluded: tables(1_000))
        try check(&ledger, streamed: [table(1)] + tables(1_000))
        try check(&ledger, streamed: [table(1)] + tables(1_000), restarts: false)
        #expect(ledger.tableNames(with: .earlierRows).count == 1_000)
    }

    @Test func `the offset stores a warning if the OIDs of all tables exceed its size limit`()
        throws
    {
        var ledger = TableLedger()
        try check(&ledger, streamed: tables(9_000), restarts: false)
        let warnings = TaskWarnings(log: PluginLog { _, _, _ in }, report: { _ in })
        SilentRowChangeCheck.updateWarnings(ledger, to: warnings)
        var offset: SourceOffset = [:]
        LossWarnings(in: warnings).store(in: &offset)
        #expect(offset["warnings"]?.string?.contains("size limit") == true)
    }

    @Test func `a confirmed loss returns after the filters have excluded and included the table`()
        throws
    {
        var ledger = TableLedger()
        for _ in 0..<2 {
            try check(&ledger, streamed: [], excluded: [table(1)])
            try check(&ledger, streamed: [table(1)])
            #expect(ledger.tableNames(with: .earlierRows) == ["s.t1"])
        }
    }

    @Test func `renaming a schema confirms no loss in any of its tables`() throws {
        var ledger = TableLedger()
        for schema in ["old", "new"] {
            try check(&ledger, streamed: (1...70).map { table($0, schema: schema) })
        }
        #expect(ledger.tableNames(with: .possibleEarlierRows).count == 70)
    }

    @Test func `the history forgets a table that has been dropped`() {
        var history = StreamHistory()
        history.update(
            streamedIDs: [1, 2], catalog: .init(rootIDs: [1: 1, 2: 2], nextTransactionID: 9))
        history.update(streamedIDs: [], catalog: .init(rootIDs: [2: 2], nextTransactionID: 9))
        #expect(history.statuses == [2: .unstreamed])
    }
}
