import BackupCore
import Controller
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the cuts that omit a topic, of the last cut of a switch, and of the log start offsets without a cut.
struct MirrorOmissionTests {
    private let partition = TopicPartition("orders", 0)

    /// Returns a fixture with a cut of `orders`, and a second topic `other` that has failed.
    private func withFailedTopic(hasTransactions: Bool) throws -> MirrorFixture {
        var fixture = try MirrorFixture()
        try fixture.start()
        try fixture.submit(fixture.cut(at: 10))
        let source = try #require(MirrorFixture.source()["orders"])
        try fixture.submit(
            fixture.planner().discover(
                .init("other", source, .init()), defaultReplicationFactor: 1, now: 5))
        let planner = try fixture.planner()
        if hasTransactions {
            try fixture.submit(planner.recordTransactions(in: [planner.mirror.topics[1]]))
        }
        try fixture.submit(fixture.planner().follow(MirrorFixture.source(), configs: [:]))
        return fixture
    }

    @Test(arguments: [false, true])
    func `a cut omits a failed topic only if that topic has no transactions`(hasTransactions: Bool)
        throws
    {
        let fixture = try withFailedTopic(hasTransactions: hasTransactions)
        let isRejected = try fixture.cut(at: 20) == nil
        #expect(isRejected == hasTransactions)
    }

    /// - Parameter commands: The indexes of the topics that each `--stop` command selects.
    @Test(arguments: [[[0, 1]], [[1], [0]], [[0], [1]], [[0], [0, 1]]])
    func `pausing a failed topic lets the cuts continue, and makes a later failover incomplete`(
        commands: [[Int]]
    ) throws {
        var fixture = try withFailedTopic(hasTransactions: true)
        var planner = try fixture.planner()
        try fixture.submit(planner.change([planner.mirror.topics[1]], by: .pause, for: .init()))
        try fixture.submit(fixture.cut(at: 20, time: 9))
        for indexes in commands {
            planner = try fixture.planner()
            let topics = indexes.map { planner.mirror.topics[$0] }
            try fixture.submit(planner.change(topics, by: .stop, for: .init()))
        }
        let failures = try fixture.planner().mirror.topics.map(\.state.failure)
        #expect(failures[0].isEmpty && failures[1].contains("older cut"))
    }

    @Test func `the failover of a paused topic is complete if no later cut has omitted the topic`()
        throws
    {
        var fixture = try withFailedTopic(hasTransactions: true)
        var planner = try fixture.planner()
        try fixture.submit(planner.change([planner.mirror.topics[1]], by: .pause, for: .init()))
        planner = try fixture.planner()
        try fixture.submit(planner.change([planner.mirror.topics[1]], by: .stop, for: .init()))
        #expect(try fixture.planner().mirror.topics[1].state.failure.isEmpty)
    }

    @Test(arguments: [
        // The source's log start offset, the group's offset in the source, and the new log start offset.
        (Int64(3), Int64?(20), Int64?(3)),
        // The group has consumed records since the cut, and needs these records again after a failover.
        (9, 20, 4),
        (9, nil, 4),
        // The group is idle, so it loses the records in the source too.
        (9, 4, 9),
        (12, 4, 10),
        // The source has deleted records that were not copied.
        (13, 4, nil),
    ])
    func `without a cut, the log start offset follows the source as far as a failover allows`(
        start: Int64, committed: Int64?, expected: Int64?
    ) throws {
        var fixture = try MirrorFixture()
        try fixture.start()
        try fixture.submit(fixture.cut(at: 10, groups: ["billing": 4]))
        var offsets: [GroupPartition: GroupOffset] = [:]
        offsets[GroupPartition("billing", partition)] = committed.map {
            GroupOffset(Offset($0), metadata: "")
        }
        let change = try fixture.planner().advanceLogStarts(
            of: [fixture.topic()], to: [partition: Offset(start)], offsets: offsets,
            progress: fixture.progress(.init(logEndOffset: 12)))
        if change != nil { try fixture.submit(change) }
        let found: Int64? =
            change == nil ? nil : try fixture.topic().state.partitions[0].logStartOffset
        #expect(found == expected)
    }

    /// Runs one round of a switch per second, and returns the number of the round that finishes the switch.
    ///
    /// - Parameter rounds: The source's log end offset at the start of each round, and the end of the cut and of the
    ///   data batches at the end of that round.
    private func lastRound(_ rounds: [(logEnd: Int64, cut: Int64, data: Int64)]) throws -> Int? {
        var fixture = try MirrorFixture()
        try fixture.start()
        let topics = [try fixture.topic()]
        var progress = SwitchProgress()
        return try rounds.indices.first { index in
            let (round, now) = (rounds[index], Instant.zero + .seconds(index))
            progress.receive(isFenced: true, now: now)
            if progress.isQuiet(topics, now: now) {
                progress.receive(logEnds: [partition: Offset(round.logEnd)])
            }
            let report = ClusterMirrorReport.Partition(
                logEndOffset: round.cut, highWatermark: round.cut, generation: 1,
                dataEndOffset: round.data)
            let cut = try #require(MirrorFixture.cut(through: report))
            return progress.obstacle(to: cut, of: topics, now: now) == nil
        }
    }

    @Test func `a switch finishes although abort markers keep arriving`() throws {
        #expect(try lastRound([(10, 10, 9), (13, 12, 9), (16, 15, 9)]) == 2)
    }

    @Test func `a switch waits for batches that the source has not replicated yet`() throws {
        #expect(try lastRound([(12, 10, 10), (12, 10, 10), (12, 12, 12), (12, 12, 12)]) == 3)
    }

    @Test func `a switch does not finish while data batches keep arriving`() throws {
        #expect(try lastRound([(10, 11, 11), (11, 12, 12), (12, 13, 13)]) == nil)
    }
}
