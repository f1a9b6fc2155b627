import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the failover of the topic `orders`, whose cut ends at offset 10 and has the time 1,000.
struct FailoverPlanTests {
    private var fixture: MirrorFixture

    init() throws {
        fixture = try MirrorFixture()
        try fixture.start()
        try fixture.submit(fixture.cut(at: 10, groups: ["billing": 4], time: 1_000))
    }

    /// Returns the report of a log that has 40 offsets beyond the cut, and that was copied up to the time `copied`.
    private func report(copied: Int64, _ producers: ClusterMirrorReport.Producer...)
        -> ClusterMirrorReport.Partition
    {
        .init(
            logEndOffset: 50, highWatermark: 48, lagMs: 100_000 - copied, isLagMeasured: true,
            sourceSilenceMs: 100_000 - copied, maxProducerID: 9, producers: producers)
    }

    private func plan(_ choice: FailoverChoice, _ report: ClusterMirrorReport.Partition) throws
        -> FailoverPlan
    {
        try fixture.planFailover(of: [fixture.topic()], choice, report: report, now: 100_000)
    }

    @Test(arguments: [FailoverChoice.automatic, .exact])
    mutating func `a topic without transactions fails over at the end of its copy`(
        choice: FailoverChoice
    ) throws {
        let plan = try plan(choice, report(copied: 60_000))
        #expect(plan.rejection == nil)
        try fixture.submit(fixture.planner().stop(plan, for: .init()))
        let topic = try fixture.topic()
        #expect(topic.state.partitions[0].endOffset == 50 && topic.state.maxProducerID == 9)
        #expect(topic.state.cutTimeMs == 60_000 && topic.state.failure.isEmpty)
        #expect(fixture.image.mirroredGroupOffsets(of: topic.id).groups.count == 1)
    }

    @Test(arguments: [(Int64(2_999), Int64(48)), (3_000, 50)])
    func `a failover ends a log at its high watermark only if the cut is recent`(
        now: Int64, end: Int64
    ) throws {
        let plan = try fixture.planFailover(
            of: [fixture.topic()], .automatic, report: report(copied: 100_000), now: Timestamp(now))
        #expect(plan.topics[0].state.partitions[0].endOffset == end)
    }

    @Test(arguments: [(Int64(6_000), false), (6_001, true)])
    func `a failover needs a choice if it would set aside more than five seconds of transactions`(
        copied: Int64, needsChoice: Bool
    ) throws {
        let plan = try plan(.automatic, report(copied: copied, .init(producerID: 7)))
        #expect(plan.topics[0].state.partitions[0].endOffset == 10)
        #expect((plan.rejection?.contains("--keep-copied") == true) == needsChoice)
        #expect(plan.summary[0].contains("40 offset(s) of topic orders"))
    }

    @Test(arguments: [(Int64(900), false), (9_000, true), (-1, true)])
    func `the timestamps of the records decide about the choice if the lag is unknown`(
        span: Int64, needsChoice: Bool
    ) throws {
        var report = report(copied: 1_000, .init(producerID: 7))
        (report.isLagMeasured, report.timestampSpanMs) = (false, span)
        #expect(try (plan(.automatic, report).rejection != nil) == needsChoice)
    }

    @Test mutating func `a topic whose transactional producers have expired still ends at its cut`()
        throws
    {
        var cut = MirrorFixture.cut(at: 10)
        cut.transactionalTopics = ["orders"]
        try fixture.submit(fixture.planner().store(cut, finishesSwitch: false))
        #expect(
            try plan(.exact, report(copied: 2_000)).topics[0].state.partitions[0].endOffset == 10)
    }

    @Test func `a failover needs a choice if a leader has not reported its log`() throws {
        let planner = try fixture.planner()
        let rejections = [FailoverChoice.automatic, .exact].map {
            FailoverPlan(
                of: planner.mirror.topics, by: planner, choice: $0,
                progress: MirrorProgress([]) { _ in nil },
                localTime: 1_000
            ).rejection
        }
        #expect(rejections[0]?.contains("orders-0 has no leader") == true && rejections[1] == nil)
    }

    @Test(arguments: [FailoverChoice.exact, .keepCopied])
    func `a failover states that a partition without a report ends at its cut`(
        choice: FailoverChoice
    ) throws {
        var topic = try fixture.topic()
        topic.state.partitions.append(.init())
        let plan = try fixture.planFailover(
            of: [topic], choice, report: report(copied: 60_000), now: 100_000)
        #expect(plan.summary.count == 1 && plan.summary[0].contains("orders-1 has no leader"))
        #expect(plan.topics[0].state.cutTimeMs == topic.state.cutTimeMs)
    }

    @Test
    mutating func
        `keeping the copy aborts the later transaction of a producer that the cut commits`()
        throws
    {
        var cut = MirrorFixture.cut(at: 10)
        cut.partitions[TopicPartition("orders", 0)]?.committedProducerIDs = [7]
        try fixture.submit(fixture.planner().store(cut, finishesSwitch: false))
        let open = ClusterMirrorReport.Producer(
            producerID: 7, lastOffset: 49, openTransactionOffset: 45)
        let plan = try plan(
            .keepCopied, report(copied: 60_000, open, .init(producerID: 8, lastOffset: 3)))
        let kept = plan.topics[0].state.partitions[0]
        #expect(plan.rejection == nil && kept.endOffset == 50 && kept.committedProducerIDs.isEmpty)
        let expected =
            "The transactions of producer 7 can be partial in orders-0 from offset 10 (aborted from offset 45)."
        #expect(plan.summary == [expected])
    }

    @Test(arguments: [(Int64(-1), "lacks records"), (80, "lacks records"), (50, "had no cut")])
    func `the failover of a first copy reports whether the copy had reached the source's end`(
        sourceEnd: Int64, failure: String
    ) throws {
        var fixture = try MirrorFixture()
        try fixture.start()
        var report = report(copied: 1)
        (report.sourceEndOffset, report.isLagMeasured) = (sourceEnd, sourceEnd == 50)
        let plan = try fixture.planFailover(of: [fixture.topic()], report: report, now: 100_000)
        try fixture.submit(fixture.planner().stop(plan, for: .init()))
        #expect(try fixture.topic().state.failure.contains(failure))
    }

    @Test(arguments: [MirrorPhase.logTruncation, .stopping])
    func `a failover does not extend a log that may have other records than the source`(
        phase: MirrorPhase
    ) throws {
        var topic = try fixture.topic()
        topic.state.phase = phase
        let plan = try fixture.planFailover(of: [topic], .keepCopied, report: report(copied: 1))
        #expect(plan.topics == [topic])
    }
}
