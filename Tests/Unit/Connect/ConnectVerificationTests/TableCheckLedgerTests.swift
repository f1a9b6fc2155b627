import Testing
import TextFormats

@testable import ConnectVerification

extension TableCheckLedger {
    /// Lists the tables with their definitions.
    fileprivate mutating func update(to definitions: [String: String], logging: String = "1")
        -> [String]
    {
        update(to: definitions.mapValues { Fingerprint(definition: $0, logging: logging) })
    }
}

struct TableCheckLedgerTests {
    private static let differs = TableCheckLedger.Outcome.differs(rows: 2)

    private func verifiedLedger(_ tables: [String] = ["a", "b"]) -> TableCheckLedger {
        var ledger = TableCheckLedger()
        _ = ledger.update(
            to: Dictionary(uniqueKeysWithValues: tables.map { ($0, "1") }))
        for table in tables { ledger.record(.equal, of: table, ticket: ledger.ticket, now: 1_000) }
        return ledger
    }

    /// Returns the states of the tables, such as `a DIFFERS!`. An exclamation mark stands for a warning.
    private func summary(_ ledger: TableCheckLedger, runsChecks: Bool = true) -> String {
        ledger.statuses(connector: "shop", runsChecks: runsChecks).map {
            "\($0.table) \($0.state.rawValue)\($0.warning == nil ? "" : "!")"
        }.joined(separator: ", ")
    }

    private func restored(_ ledger: TableCheckLedger, settings: String = "s") throws
        -> TableCheckLedger
    {
        TableCheckLedger(
            stored: try JSONValue(parsing: ledger.stored(settingsDigest: "s")),
            settingsDigest: settings)
    }

    @Test func `a comparison does not satisfy a request that was made after the comparison began`()
    {
        var ledger = verifiedLedger()
        let ticket = ledger.ticket
        ledger.requestCheck(of: "a", because: "DDL")
        ledger.record(.equal, of: "a", ticket: ticket, now: 2_000)
        let before = summary(ledger)
        ledger.record(.equal, of: "a", ticket: ledger.ticket, now: 3_000)
        #expect([before, summary(ledger)] == ["a CHECKING, b VERIFIED", "a VERIFIED, b VERIFIED"])
    }

    @Test
    func `the status warns of a difference, and of an unverified table after a suspicious event`() {
        let cases: [(event: String?, TableCheckLedger.Outcome, String)] = [
            (nil, Self.differs, "a DIFFERS!"),
            (nil, .unverifiable("No key."), "a UNVERIFIED"),
            ("DDL", .unverifiable("No key."), "a UNVERIFIED!"),
            ("DDL", .failed("Locked."), "a CHECKING"),
        ]
        for (event, outcome, expected) in cases {
            var ledger = verifiedLedger(["a"])
            ledger.requestCheck(of: "a", because: event)
            ledger.record(outcome, of: "a", ticket: ledger.ticket, now: 2_000)
            #expect(summary(ledger) == expected)
        }
    }

    @Test func `a table counts as unverified if its checks keep failing or are turned off`() {
        var ledger = verifiedLedger(["a"])
        ledger.requestCheck(of: "a", because: "DDL")
        let withoutChecks = summary(ledger, runsChecks: false)
        for _ in 0..<4 { ledger.record(.failed("Locked."), of: "a", ticket: ledger.ticket, now: 0) }
        #expect([withoutChecks, summary(ledger)] == ["a UNVERIFIED!", "a UNVERIFIED!"])
        let due = [7_999, 8_000].map { ledger.dueTables(now: $0, interval: 0) }
        #expect(due == [[], ["a"]])
    }

    @Test func `recurring events and the schedule cause a check only after a pause`() {
        var ledger = verifiedLedger()
        ledger.record(.equal, of: "a", ticket: ledger.ticket, now: 2_000, readingTime: 500)
        ledger.requestCheck(of: "a", because: "A cascade", isRecurring: true)
        let due = [5_999, 6_000, 7_000].map { ledger.dueTables(now: $0, interval: 5_000) }
        #expect(due == [[], ["b"], ["b", "a"]])
    }

    @Test func `a restarted task checks every table that is not known to be verified`() throws {
        var ledger = verifiedLedger(["altered", "differing", "dropped", "pending", "same"])
        ledger.record(Self.differs, of: "differing", ticket: ledger.ticket, now: 2_000)
        ledger.requestCheck(of: "pending", because: "DDL")
        var later = try restored(ledger)
        let catalog = ["added": "1", "altered": "2", "differing": "1", "pending": "1", "same": "1"]
        let removed = later.update(to: catalog)
        #expect(removed == ["dropped"])
        let expected = [
            "added CHECKING, altered CHECKING, differing CHECKING!, pending CHECKING, same VERIFIED",
            "a CHECKING, b CHECKING",
        ]
        #expect(
            try [summary(later), summary(restored(verifiedLedger(), settings: "other"))] == expected
        )
    }

    @Test func `the tables that do not fit in the offset are checked again after a restart`() throws
    {
        let names = (0..<1_000).map { "table\($0)" }
        let ledger = verifiedLedger(names)
        var later = try restored(ledger)
        let storedCount = later.entries.count
        _ = later.update(
            to: Dictionary(uniqueKeysWithValues: names.map { ($0, "1") }))
        let due = later.dueTables(now: 0, interval: 0)
        #expect(ledger.stored(settingsDigest: "s").utf8.count < 17_000 && storedCount > 300)
        #expect(due.count + storedCount == 1_000)
    }

    @Test
    func `a warning about lost events survives equal results and restarts until it is accepted`()
        throws
    {
        var ledger = verifiedLedger()
        ledger.requestCheck(of: "a", because: "DDL")
        ledger.recordLostEvents(in: "a", because: "The slot was lost")
        var summaries = [summary(ledger)]
        ledger = try restored(ledger)
        ledger.record(.equal, of: "a", ticket: ledger.ticket, now: 2_000)
        summaries.append(summary(ledger))
        ledger.acceptSuspicions()
        #expect(
            summaries + [summary(ledger)] == [
                "a CHECKING!, b VERIFIED", "a UNVERIFIED!, b VERIFIED", "a VERIFIED, b VERIFIED",
            ])
    }

    /// Returns the summary after a comparison has found no difference in the table `a`.
    private func summaryAfterCheck(_ ledger: TableCheckLedger) -> String {
        var ledger = ledger
        ledger.record(.equal, of: "a", ticket: ledger.ticket, now: 2_000)
        return summary(ledger)
    }

    @Test(arguments: [false, true])
    func `no comparison verifies a table that was not captured for some time`(restarts: Bool) throws
    {
        var ledger = verifiedLedger()
        _ = ledger.update(to: ["b": "1"])
        // The table misses further changes after the user has accepted the earlier losses.
        ledger.acceptSuspicions()
        if restarts { ledger = try restored(ledger) }
        #expect(ledger.update(to: ["b": "1"]).isEmpty && summary(ledger) == "b VERIFIED")
        _ = ledger.update(to: ["a": "1", "b": "1"])
        #expect(summaryAfterCheck(ledger) == "a UNVERIFIED!, b VERIFIED")
        ledger.acceptSuspicions()
        _ = ledger.update(to: ["a": "2", "b": "1"])
        #expect(summaryAfterCheck(ledger) == "a VERIFIED, b VERIFIED")
    }

    @Test func `a comparison verifies a table after DDL, but not after a gap in its logging`()
        throws
    {
        let summaries = try ["1", "2"].map { logging in
            var ledger = try restored(verifiedLedger(["a"]))
            _ = ledger.update(to: ["a": "2"], logging: logging)
            return summaryAfterCheck(ledger)
        }
        #expect(summaries == ["a VERIFIED", "a UNVERIFIED!"])
    }

    @Test(
        arguments: [
            ("1", "2", "a UNVERIFIED!"), ("1", "1", "a VERIFIED"), (nil, "1", "a VERIFIED"),
            ("1", nil, "a VERIFIED"),
        ] as [(String?, String?, String)])
    func `a comparison verifies a table after a rewrite only if its storage was not replaced`(
        before: String?, after: String?, expected: String
    ) throws {
        var ledger = TableCheckLedger()
        _ = ledger.update(to: ["a": .init(definition: "1", logging: "1", storage: before)])
        ledger = try restored(ledger)
        _ = ledger.update(to: ["a": .init(definition: "2", logging: "1", storage: after)])
        #expect(summaryAfterCheck(ledger) == expected)
    }

    @Test
    func
        `a loss of events applies to the tables that the ledger has not listed or could not store`()
        throws
    {
        var unlisted = TableCheckLedger()
        var large = verifiedLedger(["a"] + (0..<1_000).map { "Table\($0)" })
        unlisted.recordLostEvents(in: nil, because: "The slot was lost")
        large.recordLostEvents(in: nil, because: "The slot was lost")
        for var ledger in try [unlisted, large].map({ try restored($0) }) {
            #expect(!ledger.contains("a"))
            _ = ledger.update(to: ["a": "1"])
            #expect(summaryAfterCheck(ledger) == "a UNVERIFIED!")
        }
    }

    @Test func `the warning about a difference remains if later comparisons are not conclusive`() {
        var ledger = verifiedLedger(["a"])
        let outcomes = [Self.differs, .unverifiable("Records have expired."), .equal]
        let summaries = outcomes.flatMap { outcome in
            ledger.requestCheck(of: "a", because: nil)
            let during = summary(ledger)
            ledger.record(outcome, of: "a", ticket: ledger.ticket, now: 2_000)
            return [during, summary(ledger)]
        }
        #expect(
            summaries == [
                "a CHECKING", "a DIFFERS!", "a CHECKING!", "a UNVERIFIED!", "a CHECKING!",
                "a VERIFIED",
            ])
    }

    private func updateTopics(
        of ledger: inout TableCheckLedger, to topics: [String: (String, Int64)]
    ) {
        let states = topics.mapValues { TableCheckLedger.TopicState(id: $0, logStartOffsets: [$1]) }
        ledger.updateTopics(to: states, listedFor: ledger)
    }

    @Test func `a restored ledger requests a check only if a topic that existed has another ID`()
        throws
    {
        var ledger = verifiedLedger(["a", "b", "c"])
        for (table, id) in [("a", "1"), ("b", "2"), ("c", nil)] {
            let state = id.map { TableCheckLedger.TopicState(id: $0, logStartOffsets: [0]) }
            ledger.recordTopic("topic-\(table)", state: state, of: table)
        }
        ledger = try restored(ledger)
        updateTopics(
            of: &ledger, to: ["topic-a": ("1", 0), "topic-b": ("3", 0), "topic-c": ("4", 0)])
        let before = summary(ledger)
        updateTopics(of: &ledger, to: ["topic-a": ("1", 0), "topic-b": ("3", 0)])
        #expect(before == "b CHECKING!, a VERIFIED, c VERIFIED")
        #expect(summary(ledger) == "b CHECKING!, c CHECKING!, a VERIFIED")
    }

    @Test
    func `only the first expiry of records causes a check of a verified table`() throws {
        var ledger = verifiedLedger(["a", "b"])
        for table in ["a", "b"] { ledger.assumeTopic(table, of: table) }
        updateTopics(of: &ledger, to: ["a": ("1", 0), "b": ("1", 5)])
        let before = summary(ledger)
        ledger.record(.equal, of: "b", ticket: ledger.ticket, now: 2_000)
        ledger = try restored(ledger)
        updateTopics(of: &ledger, to: ["a": ("1", 0), "b": ("1", 9)])
        #expect([before, summary(ledger)] == ["b CHECKING, a VERIFIED", "a VERIFIED, b VERIFIED"])
    }

    @Test
    func `a comparison does not hide that the topic was recreated before the comparison began`() {
        var ledger = verifiedLedger(["a"])
        for id in ["1", "2"] {
            ledger.recordTopic("a", state: .init(id: id, logStartOffsets: [0]), of: "a")
        }
        ledger.record(.equal, of: "a", ticket: ledger.ticket, now: 2_000)
        #expect(summary(ledger) == "a UNVERIFIED!")
    }

    @Test func `a topic that was recorded after the topics were listed does not count as deleted`()
    {
        var ledger = verifiedLedger(["a"])
        let earlier = ledger
        ledger.recordTopic(
            "a", state: TableCheckLedger.TopicState(id: "1", logStartOffsets: [0]), of: "a")
        ledger.updateTopics(to: [:], listedFor: earlier)
        #expect(summary(ledger) == "a VERIFIED")
    }
}
