import LogStorage
import Model
import Replication
import TestSupport
import Testing

@testable import Replicas
@testable import RequestDispatch

@Suite("Partitions that the check for slow replicas visits")
struct LatencyTrackingTests {
    private func measuredCount(_ replica: VirtualReplica) -> Int {
        replica.shard.replicaManager.measuredPartitions.count
    }

    private func append(to replica: VirtualReplica) throws {
        let log = replica.partition.log
        try VirtualReplica.append(Int(log.logEndOffset.rawValue), to: log)
        replica.partition.appendedAsLeader(bytes: 1, records: 1)
    }

    private func fetch(from offset: Offset, by follower: BrokerID, in replica: VirtualReplica) {
        let target = FetchPartitionParams(
            key: FetchKey(topic: .name("orders"), partition: 0), fetchOffset: offset,
            maxBytes: 1_000, currentLeaderEpoch: .none, lastFetchedEpoch: .none)
        let failure = replica.partition.updateFollowerFetchState(
            fetch: target, by: follower, brokerEpoch: .none)
        #expect(failure == nil)
    }

    @Test func `the check visits a written partition until every replica has acknowledged`() throws
    {
        let replica = try VirtualReplica(1)
        #expect(measuredCount(replica) == 0)
        try append(to: replica)
        try append(to: replica)
        #expect(measuredCount(replica) == 1)
        replica.loop.run(.seconds(1))
        fetch(from: 3, by: 2, in: replica)
        replica.shard.replicaManager.checkSlowReplicas()
        #expect(measuredCount(replica) == 1, "follower 3 has not acknowledged the records")
        fetch(from: 3, by: 3, in: replica)
        replica.shard.replicaManager.checkSlowReplicas()
        #expect(measuredCount(replica) == 0)
    }

    @Test func `the check visits a partition without writes only if a follower is behind`() throws {
        let replica = try VirtualReplica(2)
        fetch(from: 2, by: 2, in: replica)
        #expect(measuredCount(replica) == 0)
        fetch(from: 1, by: 3, in: replica)
        #expect(measuredCount(replica) == 1)
    }

    @Test func `the check drops a partition that the broker no longer leads`() throws {
        let replica = try VirtualReplica(1)
        try append(to: replica)
        replica.lead(by: .none, in: 1)
        replica.shard.replicaManager.checkSlowReplicas()
        #expect(measuredCount(replica) == 0)
    }

    @Test func `no partition is listed while the detection of slow replicas is disabled`() throws {
        let replica = try VirtualReplica(1, ["replica.slow.threshold.ms=-1"])
        try append(to: replica)
        #expect(measuredCount(replica) == 0)
    }
}
