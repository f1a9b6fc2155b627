import BackupCore
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of a mirror whose topic `orders` has a cut at offset 10, where the group `billing` has the offset 4.
struct IdleSourceTests {
    private static let partition = TopicPartition("orders", 0)
    private static let topology = ClusterTopology(
        clusterID: "source", brokers: [9], partitions: [:])
    private static let unchanged = ClusterMirrorReport.Partition(
        logEndOffset: 10, sourceEndOffset: 10, lagMs: 300, isLagMeasured: true, generation: 1)

    private var fixture: MirrorFixture
    private var cut = MirrorFixture.cut(at: 10)

    init() throws {
        fixture = try MirrorFixture()
        try fixture.start()
        (cut.dataEnds[Self.partition], cut.groupOffsets) = (10, Self.offsets(4))
        try fixture.submit(fixture.planner().store(cut, finishesSwitch: false))
    }

    private static func offsets(_ offset: Offset, of partition: TopicPartition = partition)
        -> [GroupPartition: GroupOffset]
    {
        [GroupPartition("billing", partition): GroupOffset(offset, metadata: "")]
    }

    private func idleSource() throws -> IdleSource? {
        IdleSource(at: cut, of: [try fixture.topic()], in: Self.topology)
    }

    private func renewedCut(_ idle: IdleSource, _ report: ClusterMirrorReport.Partition) throws
        -> MirrorCut?
    {
        idle.renewedCut(of: [try fixture.topic()], fixture.progress(report), queryTime: 5_000)
    }

    @Test
    mutating func `an unchanged source advances the time of the cut, and keeps the group offsets`()
        throws
    {
        let idle = try #require(try idleSource())
        let renewed = try #require(try renewedCut(idle, Self.unchanged))
        try fixture.submit(fixture.planner().store(renewed, finishesSwitch: false))
        #expect(try fixture.planner().mirror.cutTime == 4_700)
        #expect(try fixture.image.mirroredGroupOffsets(of: fixture.topic().id).groups.count == 1)
    }

    @Test mutating func `a change or a doubt in a leader's report ends the idle state`() throws {
        let idle = try #require(try idleSource())
        let changes: [(inout ClusterMirrorReport.Partition) -> Void] = [
            { $0.sourceEndOffset = 11 }, { $0.logEndOffset = 11 }, { $0.sourceStartOffset = 1 },
            { $0.lagMs = 2_000 }, { $0.isLagMeasured = false }, { $0.generation = -1 },
            { $0.problem = "x" }, { $0.index = 1 },
        ]
        for (index, change) in changes.enumerated() {
            var report = Self.unchanged
            change(&report)
            #expect(try renewedCut(idle, report) == nil, "change \(index)")
        }
        try fixture.run(.switchOver)
        #expect(try renewedCut(idle, Self.unchanged) == nil)
        #expect(try idleSource() == nil)
    }

    @Test func `only the group offsets of mirrored partitions end the idle state`() throws {
        let idle = try #require(try idleSource())
        let unrelated = Self.offsets(7, of: TopicPartition("other", 0))
        #expect(idle.hasSameOffsets(as: .fetched(Self.offsets(4).merging(unrelated) { $1 })))
        #expect(!idle.hasSameOffsets(as: .fetched(Self.offsets(5))))
    }

    @Test mutating func `a cut from an earlier attempt does not begin the idle state`() throws {
        cut.dataEnds = [:]
        #expect(try idleSource() == nil)
    }
}
