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
