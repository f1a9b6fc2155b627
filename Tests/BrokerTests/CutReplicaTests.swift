import LogStorage
import Model
import TestSupport
import Testing
import WireMessages

@testable import Broker

@Suite("A follower whose log was cut")
struct CutReplicaTests {
    /// Seed 465: the leader answered at once for as long as its session had the partition, and nobody told the fetcher
    /// of the end.
    @Test func `leaves its session while it is held, and comes back however that ends`() throws {
        let replica = try VirtualReplica(3)
        replica.lead(by: 2, in: 1)
        let fetcher = try #require(replica.shard.fetchers.values.first)
        fetcher.sessionID = 7
        #expect(fetcher.nextRequest().topics.count == 1)
        try replica.partition.truncate(divergingEpoch: 0, leaderEnd: 2)
        #expect(replica.partition.isHeld)
        let held = fetcher.nextRequest()
        #expect(held.topics.isEmpty && held.forgottenTopicsData.count == 1)
        replica.partition.log.recoveryPointWritten(2)
        replica.loop.run(.milliseconds(100))
        #expect(fetcher.nextRequest().topics.flatMap(\.partitions).map(\.fetchOffset) == [2])
    }

    /// Seed 6003: the leader went on sending a near reader to it for what it had given up.
    @Test func `tells its leader where it begins after retention, though nothing is written`()
        throws
    {
        let replica = try VirtualReplica(3, ["log.retention.bytes=0"])
        try replica.partition.log.roll(now: 0)
        try replica.append()
        replica.loop.run(.milliseconds(1))
        replica.lead(by: 2, in: 1)
        let fetcher = try #require(replica.shard.fetchers.values.first)
        fetcher.sessionID = 7
        let told = { fetcher.nextRequest().topics.flatMap(\.partitions).map(\.logStartOffset) }
        #expect(told() == [0])
        replica.shard.begin(.retention)
        replica.loop.run(.milliseconds(1))
        let start = replica.partition.log.logStartOffset
        #expect(start > 0 && told() == [start.rawValue])
    }

    /// Seed 423.
    @Test(arguments: [true, false])
    func `fetches on when that is on the disk, if its topic asks for the disk`(
        isDurable: Bool
    ) throws {
        let replica = try VirtualReplica(3, ["log.flush.before.ack=\(isDurable)"])
        try replica.append()
        replica.lead(by: 2, in: 1)
        replica.loop.run(.milliseconds(1))
        let fetcher = try #require(replica.shard.fetchers.values.first)
        let asked = { fetcher.nextRequest().topics.flatMap(\.partitions).map(\.fetchOffset) }
        #expect(asked() == [4])
        try replica.partition.truncate(divergingEpoch: 0, leaderEnd: 3)
        #expect(asked() == (isDurable ? [] : [3]))
        replica.loop.run(.milliseconds(1))
        #expect(asked() == [3])
    }
}
