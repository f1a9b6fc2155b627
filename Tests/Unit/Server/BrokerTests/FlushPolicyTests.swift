import Bytes
import LogStorage
import Model
import Ports
import Records
import Replication
import TestSupport
import Testing

@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("flush.messages and flush.ms")
struct FlushPolicyTests {
    private static let syncLatency = Duration.milliseconds(10)

    /// A leader with one synced record, a slow disk and a lease that outlasts the test.
    private final class Leader {
        let replica: VirtualReplica
        /// The error code of each Produce response, and the durable offset at the time of that response.
        private(set) var responses: [(error: ErrorCode, durableOffset: Offset)] = []

        init(flushMessages: Int, flushBeforeAck: Bool) throws {
            replica = try VirtualReplica(
                1,
                [
                    "log.flush.interval.messages=\(flushMessages)",
                    "log.flush.before.ack=\(flushBeforeAck)",
                ])
            replica.flushers[0].latency = FlushPolicyTests.syncLatency
            var lease = LeadershipLease(
                LeadershipLease.Timeouts(
                    longest: .seconds(1), quorumFetchTimeout: .seconds(1),
                    confirmationAgeMax: .zero,
                    heartbeatInterval: .zero, connectionGrace: .zero, activationGrace: .zero))
            lease.heartbeatSucceeded(sentAt: replica.loop.now + .hours(1))
            replica.shard.context.node.lease.set(lease)
        }

        func produce(_ acks: RequiredAcks) throws {
            let operation = ProduceOperation(partCount: 1) { [self] results in
                responses.append((results[0].error, replica.partition.log.durableOffset))
            }
            let part = PartitionProduceRequest(
                index: 0, key: replica.partition.key,
                records: try VirtualReplica.batch(of: 1, from: .zero))
            replica.shard.appender.produce(
                ShardProduceRequest(
                    parts: [part], acknowledgement: acks, version: 9,
                    deadline: replica.loop.now + .seconds(1),
                    operation: LoopBound(operation, on: replica.loop)))
        }
    }

    @Test(arguments: [RequiredAcks.leader, .all], [true, false])
    func `with flush messages of 1, every response waits for the sync of its record`(
        acks: RequiredAcks, flushBeforeAck: Bool
    ) throws {
        let leader = try Leader(flushMessages: 1, flushBeforeAck: flushBeforeAck)
        try leader.produce(acks)
        leader.replica.loop.run(.zero)
        try leader.produce(acks)
        #expect(leader.responses.isEmpty && leader.replica.partition.highWatermark == 1)
        leader.replica.loop.run(.seconds(1))
        #expect(leader.responses.map(\.error) == [.none, .none])
        #expect(leader.responses.map(\.durableOffset) == [2, 3])
    }

    @Test(arguments: [true, false])
    func `with flush messages of 3, every third acks=1 response waits for a sync`(
        flushBeforeAck: Bool
    ) throws {
        let leader = try Leader(flushMessages: 3, flushBeforeAck: flushBeforeAck)
        for number in 1...7 {
            try leader.produce(.leader)
            #expect(leader.responses.count == (number % 3 == 0 ? number - 1 : number))
            leader.replica.loop.run(.seconds(1))
            #expect(leader.responses.count == number)
        }
    }

    @Test func `an acks=1 response waits for the leader's sync but not for the followers`() throws {
        let leader = try Leader(flushMessages: 1, flushBeforeAck: true)
        leader.replica.partition.apply(
            ReplicaAssignmentState(
                leader: 1, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2, 3],
                inSyncReplicas: [1, 2, 3]))
        try leader.produce(.leader)
        leader.replica.loop.run(Self.syncLatency * 2)
        #expect(leader.responses.map(\.error) == [.none])
        #expect(leader.responses.map(\.durableOffset) == [2])
        #expect(leader.replica.partition.highWatermark == 1)
    }

    @Test func `an acks=1 response times out if its sync stalls`() throws {
        let leader = try Leader(flushMessages: 1, flushBeforeAck: true)
        leader.replica.flushers[0].latency = .seconds(60)
        try leader.produce(.leader)
        leader.replica.loop.run(.seconds(29))
        #expect(leader.responses.isEmpty)
        leader.replica.loop.run(.seconds(2))
        #expect(leader.responses.map(\.error) == [.requestTimedOut])
        #expect(leader.replica.partition.flushPolicy.waiters.isEmpty)
    }

    @Test func `a follower acknowledges a flush point only after a sync`() throws {
        let replica = try Leader(flushMessages: 2, flushBeforeAck: false).replica
        replica.lead(by: 2, in: 1)
        try replica.partition.appendFetched(VirtualReplica.batch(of: 1, from: 1))
        #expect(replica.partition.canAcknowledgeLogEnd)
        try replica.partition.appendFetched(VirtualReplica.batch(of: 1, from: 2))
        #expect(!replica.partition.canAcknowledgeLogEnd)
        replica.loop.run(.seconds(1))
        #expect(replica.partition.canAcknowledgeLogEnd && replica.partition.log.durableOffset == 3)
    }

    @Test(arguments: ["log.flush.interval.ms=100", "log.flush.interval.messages=1"])
    func `a stricter flush policy applies to the records that are already in the log`(
        policy: String
    ) throws {
        let unsynced = "log.flush.before.ack=false"
        let replica = try VirtualReplica(1, [unsynced, "log.flush.interval.ms=3600000"])
        try replica.append()
        replica.loop.run(.seconds(1))
        #expect(replica.partition.log.durableOffset == 1)
        replica.partition.apply(try VirtualReplica(0, [unsynced, policy]).partition.settings)
        replica.partition.useNewSettings()
        replica.loop.run(.seconds(1))
        #expect(replica.partition.log.durableOffset == 2)
    }
}
