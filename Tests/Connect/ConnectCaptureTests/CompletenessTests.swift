import ConnectAPI
import SQLClient
import Testing

@testable import ConnectCapture
@testable import ConnectPostgres

@Suite struct TimelineHistoryTests {
    private let history = TimelineHistory(
        WALIdentity(systemID: "9", timeline: 4),
        historyFile: "1\t0/10\tno recovery target specified\n\n# A comment\n3\t0/64\tbefore 2020\n")

    private func position(system: String = "9", timeline: UInt32, commit: UInt64, last: UInt64)
        -> CapturePosition
    {
        var position = CapturePosition()
        position.wal = WALIdentity(systemID: system, timeline: timeline)
        (position.commit, position.lastTransaction) = (LSN(commit), .init(lsn: LSN(last), time: 1))
        return position
    }

    @Test func `a PostgreSQL offset is accepted only if the server's WAL has every captured event`()
    {
        var afterSnapshot = position(timeline: 3, commit: 150, last: 50)
        afterSnapshot.snapshotLSN = LSN(120)
        // Timeline 3 ends at 100. An expected LSN of nil means that the offset is rejected.
        let cases: [(CapturePosition, expected: UInt64?)] = [
            (position(timeline: 4, commit: 150, last: 140), 150),
            (position(timeline: 3, commit: 90, last: 80), 90),
            (position(timeline: 3, commit: 150, last: 99), 100),
            (position(timeline: 3, commit: 150, last: 100), nil),
            (position(timeline: 3, commit: 90, last: 120), nil),
            (position(timeline: 1, commit: 90, last: 80), nil),
            (position(timeline: 2, commit: 9, last: 8), nil),
            (position(timeline: 5, commit: 9, last: 8), nil),
            (position(system: "8", timeline: 4, commit: 9, last: 8), nil), (afterSnapshot, nil),
        ]
        for (stored, expected) in cases {
            var adopted = stored
            let resumed =
                history.moveToCurrentTimeline(&adopted) == nil ? adopted.commit?.rawValue : nil
            #expect(resumed == expected, "\(stored.offset)")
            #expect((adopted.generation > 0) == (adopted.commit != stored.commit))
        }
    }

    @Test func `editing lsn_commit in a PostgreSQL offset discards its stored last transaction`()
        throws
    {
        var stored = position(timeline: 3, commit: 150, last: 99)
        (stored.generation, stored.snapshotLSN, stored.streamOptions) = (2, LSN(7), "a b;c=d")
        _ = stored.tables.update(to: ["a.b": .init(id: 1, file: 2, membership: "m")], newestID: 1) {
            _, _ in false
        }
        var offset = stored.offset
        #expect(try CapturePosition(offset) == stored)
        offset["lsn_commit"] = .int64(160)
        #expect(try CapturePosition(offset).lastTransaction == nil)
    }

    @Test
    func `capture resumes only if PostgreSQL resends the last captured transaction unchanged`()
        throws
    {
        // An event with a time is a BEGIN message, and an event without a time is a keep-alive message.
        let cases:
            [(confirmed: UInt64, last: UInt64, events: [(UInt64, Int64?)], WALReplayCheck.Verdict)] =
                [
                    (10, 50, [(50, nil), (50, 1), (100, nil)], .passed),
                    (10, 50, [(50, 1), (100, 2)], .passed),
                    (10, 50, [(50, 2)], .failed), (10, 50, [(51, nil)], .failed),
                    (10, 50, [(50, 1), (99, 2)], .failed), (60, 50, [(70, 2)], .failed),
                    (60, 50, [(99, nil), (100, nil)], .passed),
                    (100, 120, [(110, nil), (120, 1)], .passed),
                    (100, 120, [(110, 1)], .failed),
                ]
        for (confirmed, last, events, expected) in cases {
            var check = try #require(
                WALReplayCheck(
                    offset: LSN(100), last: .init(lsn: LSN(last), time: 1),
                    confirmed: LSN(confirmed)))
            let verdicts = events.map { lsn, time in
                time == nil
                    ? check.keepAliveReceived(LSN(lsn))
                    : check.transactionBegan(.init(lsn: LSN(lsn), time: time))
            }
            #expect(
                verdicts == Array(repeating: .replaying, count: events.count - 1) + [expected],
                "\(events)")
        }
    }
}

extension TableLedger {
    /// Updates the ledger for a database without partitions, whose tables have all OIDs up to `newestID`.
    fileprivate mutating func update(
        to states: [String: State], newestID: UInt32, probe: (RowProbe, String) -> Bool?
    ) -> [String] {
        let rootIDs = Dictionary(uniqueKeysWithValues: (1...newestID).map { ($0, $0) })
        return update(
            to: states, catalog: .init(rootIDs: rootIDs, nextTransactionID: 1), probe: probe)
    }
}

@Suite struct TableLedgerTests {
    private typealias State = TableLedger.State

    private let original = State(id: 5, file: 5, membership: "m")

    private func ledger(_ state: State?) -> TableLedger {
        var ledger = TableLedger()
        _ = ledger.update(to: state.map { ["t": $0] } ?? [:], newestID: 9) { _, _ in true }
        return ledger
    }

    @Test func `DDL that may hide rows from change capture is recorded as missing events`() {
        let unpublished = State(id: 5, file: 5, membership: "")
        let cases: [(State?, State, confirmedBy: TableLedger.RowProbe?, TableLedger.EventGap?)] = [
            (original, original, .hasRows, nil), (original, unpublished, nil, .republished),
            (original, State(id: 5, file: 5, membership: "n"), nil, .republished),
            (original, State(id: 10, file: 10, membership: "m"), nil, .replaced),
            (original, State(id: 5, file: 6, membership: "m"), .hasRows, nil),
            (
                original, State(id: 5, file: 6, membership: "m"), .wasRewritten,
                .rewritten
            ),
            (
                original, State(id: 5, file: 5, membership: "m", nameVersion: .init(writer: 1)),
                nil, .renamed
            ),
            (
                original,
                State(id: 5, file: 5, membership: "m", nameVersion: .init(writer: 1, owner: 1)),
                nil, nil
            ),
            (unpublished, original, .hasRows, nil),
            (unpublished, State(id: 5, file: 6, membership: "m"), .hasRows, .possibleEarlierRows),
            (unpublished, original, .hasRowsFromBeforeCapture, .possibleEarlierRows),
            (nil, original, .hasRows, .possibleEarlierRows), (nil, original, nil, nil),
            (nil, State(id: 10, file: 10, membership: "m"), .hasRows, nil),
        ]
        for (old, new, confirming, expected) in cases {
            var ledger = ledger(old)
            _ = ledger.update(to: ["t": new], newestID: 10) { probe, _ in probe == confirming }
            #expect(ledger.entries["t"]?.gap == expected, "\(String(describing: old)) to \(new)")
        }
    }

    /// Returns the ledger of a restarted task.
    private func restored(_ ledger: TableLedger) throws -> TableLedger {
        var position = CapturePosition()
        position.tables = ledger
        return try CapturePosition(position.offset).tables
    }

    @Test func `a loss is confirmed only by old rows of a table that never had events`() throws {
        let unpublished = State(id: 5, file: 5, membership: "")
        let cases: [([[String: State]], hasOldRows: Bool, TableLedger.EventGap)] = [
            ([[:]], true, .earlierRows), ([[:]], false, .possibleEarlierRows),
            ([[:], ["t": unpublished]], true, .earlierRows),
            ([["t": unpublished]], true, .possibleEarlierRows),
            ([["t": original], ["t": unpublished]], true, .possibleEarlierRows),
            ([["t": original], [:]], true, .possibleEarlierRows),
            ([["old_name": original]], true, .possibleEarlierRows),
        ]
        for (history, hasOldRows, expected) in cases {
            var ledger = TableLedger()
            for states in history + [["t": original]] {
                _ = ledger.update(to: states, newestID: 9) { probe, _ in
                    hasOldRows || probe != .hasRowsBefore(horizon: 100)
                }
                ledger.advanceHorizon(to: 100)
                ledger = try restored(ledger)
            }
            #expect(ledger.entries["t"]?.gap == expected, "\(history)")
        }
    }

    @Test func `a snapshot repairs a table although the task restarts meanwhile`() throws {
        var ledger = ledger(nil)
        ledger.advanceHorizon(to: 100)
        _ = ledger.update(to: ["t": original], newestID: 9) { _, _ in true }
        ledger.snapshotStarted(ofTables: ["t"])
        ledger = try restored(ledger)
        #expect(ledger.tableNames(with: .earlierRows) == ["t"])
        ledger.snapshotCompleted(ofTables: ["t"])
        #expect(ledger.tableNames(with: .earlierRows).isEmpty)
    }

    @Test func `a streamed TRUNCATE is not reported as a rewrite after the task restarts`() throws {
        var position = CapturePosition()
        (position.commit, position.tables) = (LSN(1), TableLedger())
        _ = position.tables.update(to: ["s.t": original], newestID: 9) { _, _ in true }
        position.tables.recordTruncation(tableID: original.id)
        var ledger = try CapturePosition(position.offset).tables
        ledger.acceptTruncations(of: [
            PostgresCatalog.Table(
                id: 5, name: TableName(schema: "s", table: "t"), isPartitioned: false,
                isPartition: false,
                isUnlogged: false, hasReplicaIdentity: true, estimatedRows: 0, rootID: 5, fileID: 6,
                nameVersion: .init())
        ])
        for (file, expected) in [(UInt32(6), [String]()), (7, ["s.t"])] {
            _ = ledger.update(to: ["s.t": State(id: 5, file: file, membership: "m")], newestID: 9) {
                _, _ in true
            }
            #expect(ledger.tableNames(with: .rewritten) == expected)
        }
    }

    @Test
    func
        `missing rows outlast later DDL and a restart even if the ledger is too large for the offset`()
        throws
    {
        var states = Dictionary(uniqueKeysWithValues: (0..<1_000).map { ("table\($0)", original) })
        var position = CapturePosition()
        _ = position.tables.update(to: states, newestID: 9) { _, _ in true }
        position.tables.advanceHorizon(to: 100)
        for id: UInt32 in [6, 7] {
            states["t"] = State(id: id, file: id, membership: "m")
            _ = position.tables.update(to: states, newestID: 9) { _, _ in true }
        }
        var restored = try CapturePosition(position.offset).tables
        #expect(restored.entries.count == 1)
        _ = restored.update(to: states, newestID: 9) { _, _ in true }
        #expect(restored.tableNames(with: .earlierRows) == ["t"])
        restored.acceptGaps()
        #expect(restored.tableNames(with: .earlierRows).isEmpty)
    }

    @Test func `the check for missing change events retries a table that was locked`() {
        var ledger = ledger(original)
        let rewritten = ["t": State(id: 5, file: 6, membership: "m")]
        _ = ledger.update(to: rewritten, newestID: 9) { _, _ in nil }
        _ = ledger.update(to: rewritten, newestID: 9) { _, _ in true }
        #expect(ledger.tableNames(with: .rewritten) == ["t"])
    }

    @Test func `a snapshot clears a missing-event warning only if it began after the warning`() {
        var ledger = ledger(original)
        ledger.snapshotStarted(ofTables: ["t"])
        _ = ledger.update(to: ["t": State(id: 6, file: 6, membership: "m")], newestID: 9) { _, _ in
            true
        }
        ledger.snapshotCompleted(ofTables: ["t"])
        #expect(ledger.tableNames(with: .replaced) == ["t"])
        ledger.snapshotStarted(ofTables: ["t"])
        ledger.snapshotCompleted(ofTables: ["t"])
        #expect(ledger.tableNames(with: .replaced).isEmpty)
    }
}
