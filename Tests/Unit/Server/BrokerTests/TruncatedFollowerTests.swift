@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
import LogDirectories
import LogStorage
import Model
import Replication
import TestSupport
import Testing
import WireMessages

@Suite("Follower fetches after truncation")
struct TruncatedFollowerTests {
    /// Regression test for simulation seed 465. While the paused partition stayed in the fetch session, the leader
    /// responded to every fetch immediately. The fetcher was also not notified when the pause ended.
    @Test func `a partition paused after truncation leaves the fetch session and then rejoins`()
        throws
    {
        let replica = try VirtualReplica(3)
        replica.lead(by: 2, in: 1)
        let fetcher = try #require(replica.shard.fetcherManager.fetchers.values.first)
        fetcher.sessionID = 7
        #expect(fetcher.nextRequest().topics.count == 1)
        try replica.partition.truncate(
            after: OffsetAndEpoch(offset: 2, epoch: 0), leaderStart: 0,
            from: PartitionLeadership(leader: 2, epoch: 1))
        // The log is truncated after its committed record has been set aside.
        replica.loop.run(.milliseconds(1))
        #expect(replica.partition.areAppendsBlocked)
        let held = fetcher.nextRequest()
        #expect(held.topics.isEmpty && held.forgottenTopicsData.count == 1)
        replica.partition.log.recoveryPointWritten(2)
        replica.loop.run(.milliseconds(100))
        #expect(fetcher.nextRequest().topics.flatMap(\.partitions).map(\.fetchOffset) == [2])
    }

    /// Regression test for simulation seed 6003. The leader kept redirecting a consumer to this follower for offsets
    /// that the follower had deleted.
    @Test func `an idle follower reports its new log start offset to the leader after retention`()
        throws
    {
        let replica = try VirtualReplica(3, ["log.retention.bytes=0"])
        try replica.partition.log.roll(now: 0)
        try replica.append()
        replica.loop.run(.milliseconds(1))
        replica.lead(by: 2, in: 1)
        let fetcher = try #require(replica.shard.fetcherManager.fetchers.values.first)
        fetcher.sessionID = 7
        let reported = { fetcher.nextRequest().topics.flatMap(\.partitions).map(\.logStartOffset) }
        #expect(reported() == [0])
        replica.shard.replicaManager.maintenance.begin(.retention)
        replica.loop.run(.milliseconds(1))
        let start = replica.partition.log.logStartOffset
        #expect(start > 0 && reported() == [start.rawValue])
    }

    /// Regression test for a failure that the simulator found with seed 423.
    @Test(arguments: [true, false])
    func `with log.flush.before.ack, a follower fetches only after its truncation is synced`(
        isDurable: Bool
    ) throws {
        let replica = try VirtualReplica(3, ["log.flush.before.ack=\(isDurable)"])
        try replica.append()
        replica.lead(by: 2, in: 1)
        replica.loop.run(.milliseconds(1))
        let fetcher = try #require(replica.shard.fetcherManager.fetchers.values.first)
        let fetchOffsets = { fetcher.nextRequest().topics.flatMap(\.partitions).map(\.fetchOffset) }
        #expect(fetchOffsets() == [4])
        try replica.partition.truncate(to: 3, movingSegmentsTo: nil)
        #expect(fetchOffsets() == (isDurable ? [] : [3]))
        replica.loop.run(.milliseconds(1))
        #expect(fetchOffsets() == [3])
    }

    /// The leader sends an unchanged high watermark only once in a session. A follower of an idle partition therefore
    /// kept its old high watermark, and never deleted its last uploaded segment.
    @Test
    func `a follower applies the high watermark of a response that a later request superseded`()
        throws
    {
        let replica = try VirtualReplica(3, ["log.flush.before.ack=true"])
        try replica.append()
        replica.lead(by: 2, in: 1)
        replica.loop.run(.milliseconds(1))
        let fetcher = try #require(replica.shard.fetcherManager.fetchers.values.first)
        fetcher.requestNumber = 1
        #expect(fetcher.nextRequest().topics.count == 1)
        // Retention changes the log start offset while the first request is parked.
        (fetcher.sessionID, fetcher.requestNumber, fetcher.inFlight) = (7, 2, 2)
        fetcher.offsetsChanged(replica.partition)
        #expect(fetcher.nextRequest().topics.count == 1)

        var empty = FetchResponse()
        empty.sessionID = 7
        var data = FetchResponse.PartitionData()
        (data.highWatermark, data.logStartOffset) = (4, 0)
        var first = empty
        first.responses = [.init()]
        first.responses[0].topicID = replica.partition.key.topicID.uuid
        first.responses[0].partitions = [data]
        fetcher.handleResponse(.success(first), to: 1)
        #expect(replica.partition.highWatermark == 3)
        fetcher.handleResponse(.success(empty), to: 2)
        #expect(replica.partition.highWatermark == 4)
    }

    @Test(arguments: 0..<4)
    func `a follower's offsets match its log if the disk fills up during a restart of the log`(
        writes: Int
    ) throws {
        let replica = try VirtualReplica(3)
        replica.lead(by: 2, in: 1)
        replica.disk.writesUntilFull = writes
        do throws(LogError) {
            try replica.partition.truncateFullyAndStart(at: 80)
        } catch {
            #expect(error.isNoSpace)
        }
        #expect(replica.partition.follower?.logEnd == replica.partition.log.logEndOffset)
    }
}
