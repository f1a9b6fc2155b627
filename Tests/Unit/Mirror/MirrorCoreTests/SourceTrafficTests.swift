import BackupCore
import InternalRecords
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the rules that let the coordinator omit requests to the source.
struct SourceTrafficTests {
    private let partition = TopicPartition("t", 0)
    private let start = Instant.zero + .seconds(100)

    private func topology(epoch: LeaderEpoch = 1) -> ClusterTopology {
        let leadership = ClusterTopology.Partition(
            topicID: .zero, leader: 9, leaderEpoch: epoch, replicationFactor: 1)
        return ClusterTopology(
            clusterID: "source", brokers: [9], partitions: [partition: leadership])
    }

    /// Returns a cache whose topology was confirmed at `start`.
    private func confirmedCache(partitionCount: Int, _ properties: [String: String] = [:]) throws
        -> TopologyCache
    {
        var cache = TopologyCache(try MirrorFixture(properties).planner().settings)
        cache.recordPoll(topology(), partitionCount: partitionCount, now: start)
        let attempt = CutAttempt(
            time: 1, sourcePartitions: [], progress: [:], groupOffsets: .fetched([:]),
            logStarts: [:])
        cache.recordConfirmation(of: topology(), after: attempt, now: start)
        return cache
    }

    @Test(arguments: [true, false])
    func `fetched group offsets need a new confirmation only if they have changed`(hasChanged: Bool)
        throws
    {
        let offsets = [GroupPartition("billing", partition): GroupOffset(5, metadata: "")]
        let attempt = CutAttempt(
            time: 2, sourcePartitions: [], progress: [:],
            groupOffsets: .fetched(hasChanged ? offsets : [:]),
            logStarts: [:])
        #expect(try confirmedCache(partitionCount: 100).covers(attempt) == !hasChanged)
    }

    @Test func `a partition becomes quiet five seconds after its high watermark has changed`() {
        var quiet = QuietPartitions()
        #expect(quiet.fetchOffset(of: partition, in: topology(), now: start) == nil)
        let readings: [(second: Int, end: Offset)] = [(0, 10), (1, 11), (5, 11), (6, 11)]
        let offsets = readings.map { second, end in
            let now = start + .seconds(second)
            quiet.record(highWatermarks: [partition: end], in: topology(), now: now)
            return quiet.fetchOffset(of: partition, in: topology(), now: now)
        }
        #expect(offsets == [10, nil, nil, 11])
    }

    @Test func `a quiet partition needs ListOffsets after a leader change or a failed fetch`() {
        var quiet = QuietPartitions()
        quiet.record(highWatermarks: [partition: 10], in: topology(), now: start)
        #expect(quiet.fetchOffset(of: partition, in: topology(epoch: 2), now: start) == nil)
        quiet.recordFailedFetch(now: start)
        #expect(quiet.fetchOffset(of: partition, in: topology(), now: start + .seconds(29)) == nil)
        #expect(quiet.fetchOffset(of: partition, in: topology(), now: start + .seconds(30)) == 10)
    }

    @Test(arguments: [(100, 500), (1_000, 5_000), (50_000, 5_000)])
    func `the confirmed topology is reused for a time that grows with the source`(
        partitionCount: Int, milliseconds: Int
    ) throws {
        let cache = try confirmedCache(partitionCount: partitionCount)
        #expect(cache.topology(now: start + .milliseconds(milliseconds - 1)) == topology())
        #expect(cache.topology(now: start + .milliseconds(milliseconds)) == nil)
    }

    @Test(arguments: [(LeaderEpoch(1), true), (2, false)])
    func `a poll keeps the confirmation only if the topology is unchanged`(
        epoch: LeaderEpoch, isKept: Bool
    ) throws {
        var cache = try confirmedCache(partitionCount: 1_000)
        cache.recordPoll(topology(epoch: epoch), partitionCount: 1_000, now: start)
        #expect((cache.topology(now: start) != nil) == isKept)
        #expect((cache.confirmedHighWatermarks != nil) == isKept)
    }

    @Test func `a confirmation extends only the default cut interval, and only for one round`()
        throws
    {
        let intervals = try [10, 500, 50_000].map {
            try confirmedCache(partitionCount: $0).cutInterval(afterRoundAt: start)
        }
        #expect(intervals == [.milliseconds(500), .seconds(1), .seconds(2)])
        let large = try confirmedCache(partitionCount: 50_000)
        #expect(large.cutInterval(afterRoundAt: start + .seconds(2)) == .milliseconds(500))
        let configured = try confirmedCache(
            partitionCount: 50_000, ["mirror.cut.interval.ms": "500"])
        #expect(configured.cutInterval(afterRoundAt: start) == .milliseconds(500))
    }

    /// The topology was confirmed when the high watermark of `bank-0` was `confirmedEnd`. It is now 2.
    @Test(arguments: [(Offset(2), Int64(1), true), (0, 1, false), (2, 5, false), (2, -1, false)])
    func `an attempt without a confirmation completes only the topics without new transactions`(
        confirmedEnd: Offset, marker: Int64, isCompleted: Bool
    ) {
        var fixture = CutFixture(["bank": 1, "plain": 1])
        fixture.confirmedHighWatermarks = [
            TopicPartition("bank", 0): confirmedEnd, TopicPartition("plain", 0): 0,
        ]
        let attempt = fixture.attempt([2, 5])
        fixture.copy(
            "bank-0", upTo: 2,
            .init(producerID: 7, endOffset: 1, markerOffset: marker, isCommitted: marker >= 0))
        fixture.copy("plain-0", upTo: 5)
        fixture.describe(["bank-0": [7]])
        #expect(attempt.needsConfirmation(progress: fixture.progress) == !isCompleted)
        #expect(fixture.store() == [isCompleted ? 2 : nil, 5])
    }

    @Test func `an attempt needs a confirmation while a copy lags`() {
        var fixture = CutFixture(["t": 1])
        fixture.confirmedHighWatermarks = [partition: 0]
        let attempt = fixture.attempt([9])
        #expect(!attempt.needsConfirmation(progress: fixture.progress))
        fixture.reports["t-0"]?.lagMs = 2_000
        #expect(attempt.needsConfirmation(progress: fixture.progress))
    }
}
