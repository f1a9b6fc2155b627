import InternalRecords
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import ProducerState
import Records
import Replication
import TestSupport
import Testing

@testable import LogManager
@testable import ReplicaRecovery
@testable import Replicas
@testable import RequestDispatch

extension Partition {
    fileprivate var isFetchingLeaderSection: Bool {
        if case .fetching = replacement { true } else { false }
    }
}

@Suite("Future replicas")
struct FutureReplicaTests {
    private let compacted = ["log.cleanup.policy=compact"]

    @Test func `a rebuild does not start without enough free disk space`() throws {
        let replica = try VirtualReplica(3, compacted)
        replica.lead(by: 2, in: 1)
        try replica.damageBatch(at: 1)
        replica.disk.free = replica.partition.log.size
        replica.loop.run(.seconds(2))
        #expect(replica.partition.future == nil && replica.partition.rebuildObstacle != nil)
        replica.disk.free = 1 << 40
        replica.loop.run(.seconds(2))
        #expect(replica.partition.isFetchingLeaderSection)
    }

    @Test func `a follower keeps its unreliable records while it builds their replacement`() throws
    {
        let replica = try VirtualReplica(3)
        try replica.partition.log.markUnreliable(1..<3)
        replica.lead(by: 2, in: 1)
        replica.partition.applyLeaderHighWatermark(3, logStart: 0)
        replica.loop.run(.seconds(10))
        #expect(replica.partition.isFetchingLeaderSection)
        #expect(
            replica.partition.log.logEndOffset == 3 && replica.partition.log.health.isIncomplete)
        replica.lead(by: 1, in: 2)
        #expect(replica.partition.replacement == .idle)
        #expect(replica.partition.log.logEndOffset == 3 && replica.partition.log.health.isWhole)
    }

    @Test func `a follower in the ISR keeps fetching while its rebuild waits`() throws {
        let replica = try VirtualReplica(3)
        replica.shard.replicaManager.replacer.concurrentAttemptsMax = 0
        try replica.partition.log.markUnreliable(1..<3)
        replica.lead(by: 2, in: 1)
        #expect(replica.partition.mayFetch)
    }

    /// The follower's log ends at offset 3. An Apache Kafka leader sends no tombstone removal end.
    @Test(arguments: [(0, false), (3, false), (4, true), (nil, true)] as [(Offset?, Bool)])
    func `an offset gap causes a rebuild only if a missed tombstone may have been removed`(
        leaderRemovalEnd: Offset?, needsRebuild: Bool
    ) throws {
        let replica = try VirtualReplica(3, compacted)
        let (partition, records) = (replica.partition, try VirtualReplica.batch(of: 1, from: 5))
        partition.apply(
            ReplicaAssignmentState(
                leader: 2, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2, 3],
                inSyncReplicas: [2, 3]))
        try partition.checkForMissedCompaction(
            in: records, leaderHighWatermark: 6, leaderRemovalEnd: leaderRemovalEnd)
        try partition.appendFetched(records, leaderRemovalEnd: leaderRemovalEnd)
        #expect(partition.log.needsRebuild == needsRebuild)
        #expect(partition.log.tombstoneRemovalEnd == (needsRebuild ? leaderRemovalEnd ?? 6 : 0))
        #expect(partition.mayFetch, "The follower joins the ISR at once.")
    }

    private func read(_ partition: Partition, for reader: FetchClient) -> FetchPartitionResult {
        let target = FetchPartitionParams(
            key: FetchKey(topic: .name("orders"), partition: 0), fetchOffset: 0, maxBytes: 1000,
            currentLeaderEpoch: .none, lastFetchedEpoch: .none)
        return partition.read(
            target, for: reader, limit: 1000, allowsOversizedBatch: true, isFirstRead: true)
    }

    /// No other broker responds in this fixture, so the leader finds no successor.
    @Test(arguments: [[1], [1, 2]] as [[BrokerID]])
    func `an outdated leader rejects reads for two seconds unless it is alone in the ISR`(
        isr: [BrokerID]
    ) throws {
        let replica = try VirtualReplica(3, compacted)
        let partition = replica.partition
        try partition.log.setNeedsRebuild(true)
        partition.apply(
            ReplicaAssignmentState(
                leader: 1, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2, 3],
                inSyncReplicas: isr))
        let consumer = FetchClient.consumer(readCommitted: false, at: nil)
        let expected: ErrorCode = isr.count == 1 ? .none : .notLeaderOrFollower
        #expect(read(partition, for: consumer).error == expected)
        #expect(read(partition, for: .follower(3, .none)).error == expected)
        #expect(read(partition, for: .follower(2, .none)).error == ErrorCode.none)
        replica.loop.run(.milliseconds(2_100))
        #expect(read(partition, for: consumer).error == ErrorCode.none)
    }

    /// Two outdated replicas would otherwise keep exchanging the leadership.
    @Test(arguments: [false, true])
    func `a follower qualifies as the successor of an outdated leader only if it needs no rebuild`(
        needsRebuild: Bool
    ) throws {
        let replica = try VirtualReplica(3, compacted)
        try replica.partition.log.setNeedsRebuild(needsRebuild)
        replica.lead(by: 2, in: 1)
        let result = read(replica.partition, for: .follower(2, .none))
        #expect(result.error == ErrorCode.none)
        #expect((result.tombstoneRemovalEnd == nil) == needsRebuild)
    }

    @Test func `a mirrored log passes no tombstone removal end to its followers`() throws {
        let partition = try VirtualReplica(3, compacted).partition
        #expect(partition.removalEndForFollowers == 0)
        var topic = MirroredTopicState()
        (topic.phaseCode, topic.partitions) = (MirrorPhase.mirroring.rawValue, [.init()])
        partition.mirror = PartitionMirrorState(topic, partition: 0)
        #expect(partition.removalEndForFollowers == nil)
    }

    @Test func `a move keeps the tombstone removal end`() throws {
        let replica = try VirtualReplica(3, compacted)
        replica.lead(by: 2, in: 1)
        try replica.partition.appendFetched(
            VirtualReplica.batch(of: 1, from: 9), leaderRemovalEnd: 5)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
        #expect(replica.partition.log.tombstoneRemovalEnd == 5)
    }

    @Test func `a follower whose rebuild waits for other rebuilds resumes fetching`() throws {
        let replica = try VirtualReplica(3)
        let partition = replica.partition
        replica.shard.replicaManager.replacer.concurrentAttemptsMax = 0
        try partition.log.markUnreliable(1..<3)
        partition.apply(
            ReplicaAssignmentState(
                leader: 2, leaderEpoch: 1, partitionEpoch: PartitionEpoch(1), replicas: [1, 2, 3],
                inSyncReplicas: [2, 3]))
        replica.loop.run(.seconds(5))
        #expect(!partition.mayFetch && partition.rebuildObstacle == nil)
        replica.loop.run(.seconds(10))
        #expect(partition.mayFetch && partition.rebuildObstacle != nil)
        replica.shard.replicaManager.replacer.concurrentAttemptsMax = 1
        replica.loop.run(.seconds(2))
        #expect(partition.isFetchingLeaderSection && partition.rebuildObstacle == nil)
    }

    @Test func `a follower reports the records that it has fetched after its unreliable records`()
        throws
    {
        let replica = try VirtualReplica(3)
        try replica.partition.log.markUnreliable(1..<3)
        replica.lead(by: 2, in: 1)
        #expect(replica.partition.logSummary(epochCount: 1).endOffset == 1)
        try replica.partition.appendFetched(VirtualReplica.batch(of: 5, from: 3))
        #expect(replica.partition.rebuildCause == .unreliableRecords)
        #expect(replica.partition.logSummary(epochCount: 1).endOffset == 8)
    }

    @Test(arguments: [1, 2] as [LeaderEpoch])
    func `only the current leader's response truncates a follower`(epoch: LeaderEpoch) throws {
        let replica = try VirtualReplica(3)
        replica.lead(by: 2, in: 2)
        try replica.partition.truncate(
            after: OffsetAndEpoch(offset: 1, epoch: 0), leaderStart: 0,
            from: PartitionLeadership(leader: 2, epoch: epoch))
        replica.loop.run(.seconds(10))
        #expect(replica.partition.log.logEndOffset == (epoch == 2 ? 1 : 3))
    }

    /// The offset gap shows that a divergent record may have replaced a shared record in a compaction.
    @Test func `a follower that has missed a failback keeps its shared records for a rebuild`()
        throws
    {
        let replica = try VirtualReplica(3, compacted)
        let partition = replica.partition
        _ = try partition.log.append(replicated: VirtualReplica.batch(of: 1, from: 5), now: 0)
        var (topic, cut) = (MirroredTopicState(), MirroredTopicState.PartitionCut())
        cut.sharedEndOffset = 2
        (topic.phaseCode, topic.partitions) = (MirrorPhase.mirroring.rawValue, [cut])
        partition.apply(PartitionMirrorState(topic, partition: 0))
        replica.lead(by: 2, in: 1)
        try partition.truncate(
            after: OffsetAndEpoch(offset: 2, epoch: 0), leaderStart: 0,
            from: PartitionLeadership(leader: 2, epoch: 1))
        replica.loop.run(.seconds(10))
        #expect(partition.log.logStartOffset == 0 && partition.log.logEndOffset == 2)
        #expect(partition.rebuildCause == .unreliableRecords)
        #expect(partition.isFetchingLeaderSection)
    }

    /// The failback shared two offsets, and the log has since copied a batch with an offset gap from the source. The
    /// stable offset is zero until the first cut after the failback.
    @Test(arguments: [(2, 2), (0, 0)] as [(Int64, Offset)])
    func `a failover keeps the records below the cut once a failback is complete`(
        stableOffset: Int64, expectedEnd: Offset
    ) throws {
        let replica = try VirtualReplica(2, compacted)
        let partition = replica.partition
        replica.lead(by: 2, in: 1)
        _ = try partition.log.append(replicated: VirtualReplica.batch(of: 1, from: 5), now: 0)
        var (topic, cut) = (MirroredTopicState(), MirroredTopicState.PartitionCut())
        (cut.sharedEndOffset, cut.endOffset, cut.stableOffset) = (2, 2, stableOffset)
        (topic.phaseCode, topic.partitions) = (MirrorPhase.stopping.rawValue, [cut])
        topic.failoverEpoch = 5
        partition.apply(PartitionMirrorState(topic, partition: 0))
        replica.lead(by: 1, in: 5)
        partition.truncateToCutAndLead()
        replica.loop.run(.seconds(10))
        #expect(partition.log.logStartOffset == 0 && partition.log.logEndOffset == expectedEnd)
    }

    /// A divergent record may have replaced a shared record, so this log would lack a key that the source has.
    @Test func `an elected replica does not lead with a log that a failback must copy again`()
        throws
    {
        let replica = try VirtualReplica(2, compacted)
        let partition = replica.partition
        replica.lead(by: 2, in: 1)
        _ = try partition.log.append(replicated: VirtualReplica.batch(of: 1, from: 5), now: 0)
        var (topic, cut) = (MirroredTopicState(), MirroredTopicState.PartitionCut())
        (cut.sharedEndOffset, cut.endOffset, cut.stableOffset) = (2, 2, 0)
        (topic.phaseCode, topic.partitions) = (MirrorPhase.logTruncation.rawValue, [cut])
        partition.apply(PartitionMirrorState(topic, partition: 0))
        replica.lead(by: 1, in: 5)
        #expect(partition.role == .idle)
        for _ in 0..<2 {
            partition.truncateToCutAndLead()
            replica.loop.run(.seconds(10))
        }
        #expect(partition.role == .leader && partition.log.logEndOffset == 0)
        let entries = try SetAsideStore(in: "/data", on: replica.disk).entries()
        #expect(entries.map(\.entry.offsets) == [0..<6])
    }

    /// The future replica is deleted because the other logs in its directory need the space.
    @Test(arguments: [false, true])
    func `a future replica is deleted when its log directory becomes full`(isMove: Bool) throws {
        let replica = try VirtualReplica(
            3, compacted + ["replica.alter.log.dirs.io.max.bytes.per.second=1"])
        replica.lead(by: 2, in: 1)
        if isMove {
            replica.partition.move(to: replica.directories[1])
        } else {
            try replica.damageBatch(at: 1)
        }
        replica.loop.run(.milliseconds(10))
        #expect(try replica.leftoverDirectories().count == 1)
        let target = replica.directories[isMove ? 1 : 0]
        target.markFull()
        replica.loop.run(.minutes(5)) { replica.partition.future == nil }
        replica.loop.run(.seconds(1))
        #expect(replica.partition.future == nil)
        #expect(try replica.leftoverDirectories() == [])
        #expect(try target.applyMeasurement(FileSystemUsage(at: target.path, on: replica.disk)))
        #expect(isMove || replica.partition.rebuildObstacle != nil)
    }

    /// The kernel reports a sync error only once. The next sync would succeed although the copy has lost data.
    @Test func `a future replica does not replace the log after a sync fails with ENOSPC`() throws {
        let replica = try VirtualReplica(3)
        var isFirst = true
        replica.disk.fault = { operation, path in
            guard isFirst, operation == "sync", path.hasPrefix("/other/orders-0.") else {
                return nil
            }
            isFirst = false
            return .noSpace
        }
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(!isFirst)
        #expect(replica.partition.directory === replica.directories[0])
        #expect(replica.directories[1].isOffline)
        #expect(!replica.partition.isOffline)
    }

    /// The log must stay usable and exist in only one directory, because startup would reject duplicates.
    @Test func `the log stays in its directory if renaming the future replica fails`() throws {
        let replica = try VirtualReplica(3)
        replica.disk.fault = { operation, path in
            let isName = path == "/other" || path.hasPrefix("/other/orders-0.")
            let isLast =
                replica.partition.replacement.isSwapping && !replica.disk.exists("/data/orders-0")
            return operation == "rename" && isName && isLast ? .failed : nil
        }
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.directories.map(\.isOffline) == [false, true])
        #expect(replica.disk.exists("/data/orders-0"))
        #expect(!replica.disk.exists("/other/orders-0"))
        #expect(!replica.partition.isOffline)
        try replica.append()
        replica.loop.run(.seconds(1))
        #expect(replica.partition.highWatermark == 4)
    }

    @Test func `a log directory move waits until the source log can be renamed`() throws {
        let replica = try VirtualReplica(3)
        replica.disk.fault = { operation, path in
            operation == "rename" && path == "/data/orders-0" ? .noSpace : nil
        }
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.disk.exists("/data/orders-0"))
        #expect(!replica.disk.exists("/other/orders-0"))
        #expect(replica.partition.directory === replica.directories[0])
        replica.disk.fault = { _, _ in nil }
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
        #expect(!replica.disk.exists("/data/orders-0"))
    }

    /// With syncs of 10 ms, the delays reach every step of the move, including the last sync before the swap.
    @Test(arguments: [0, 5, 15, 25])
    func `records that are deleted during a move stay deleted`(delayMs: Int) throws {
        let replica = try VirtualReplica(3)
        replica.flushers[1].latency = .milliseconds(10)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.milliseconds(delayMs))
        try replica.partition.log.advanceLogStart(to: 2)
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
        #expect(replica.partition.log.durableLogStartOffset == 2)
    }

    @Test(arguments: [0, 2])
    func `a move keeps a producer whose batches lie below the log start offset`(laterCount: Int)
        throws
    {
        let replica = try VirtualReplica(0)
        var options = RecordBatchBuilder.Options()
        (options.producerID, options.producerEpoch, options.baseSequence) = (ProducerID(7), 0, 0)
        var builder = RecordBatchBuilder(options)
        builder.append(timestamp: replica.loop.wallTime, key: nil, value: nil)
        var batch = try RecordBatchView(try builder.finish())
        _ = try replica.partition.log.append(&batch, epoch: 0, now: 0)
        replica.partition.leader?.appended(upTo: 1, now: .zero)
        for _ in 0..<laterCount { try replica.append() }
        try replica.partition.log.advanceLogStart(to: 1)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
        #expect(replica.partition.log.producers?.entry(ProducerID(7))?.lastSequence == 0)
    }

    @Test func `a move completes if the log start offset passes the end of the copy during a sync`()
        throws
    {
        let replica = try VirtualReplica(3)
        replica.flushers[1].latency = .seconds(1)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.milliseconds(100))
        for _ in 0..<2 { try replica.append() }
        replica.loop.run(.milliseconds(100))
        try replica.partition.log.advanceLogStart(to: 4)
        replica.loop.run(.seconds(10))
        #expect(replica.directories.map(\.isOffline) == [false, false])
        #expect(replica.partition.directory === replica.directories[1])
        #expect(replica.partition.log.logStartOffset == 4)
        #expect(replica.partition.log.logEndOffset == 5)
    }

    @Test func `a move resumes once a lost segment is no longer part of the source log`() throws {
        let replica = try VirtualReplica(3)
        let log = replica.partition.log
        try log.roll(now: 0)
        try replica.append()
        try log.flush()
        log.releaseFiles()
        try replica.disk.remove("/data/orders-0/00000000000000000000.log")
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.directories.map(\.isOffline) == [false, false])
        #expect(replica.partition.directory === replica.directories[0])
        try log.advanceLogStart(to: 3)
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
    }

    @Test func `a moved log does not wait for pending syncs on its old disk`() throws {
        let replica = try VirtualReplica(3)
        replica.flushers[0].latency = .hours(1)
        for _ in 0..<2 {
            // The first append is being synced and the second is queued behind it.
            try replica.append()
            replica.loop.run(.milliseconds(10))
        }
        #expect(replica.partition.highWatermark == 3)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
        try replica.append()
        replica.loop.run(.seconds(1))
        #expect(replica.partition.highWatermark == 6)
    }

    @Test func `a log directory move completes across a rebuild and a leader change`() throws {
        let replica = try VirtualReplica(3, compacted)
        replica.lead(by: 2, in: 1)
        replica.partition.move(to: replica.directories[1])
        try replica.damageBatch(at: 1)
        for leader in [2, 3] as [BrokerID] {
            replica.lead(by: leader, in: LeaderEpoch(leader.rawValue))
            replica.loop.run(.seconds(2))
            #expect(replica.partition.isFetchingLeaderSection)
            #expect(replica.partition.future?.directory === replica.directories[1])
        }
        // The damage ends, so the rebuild gives way to the move.
        try replica.partition.log.advanceLogStart(to: 2)
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
    }

    @Test func `a rebuild replaces a move whose target has space for only one copy`() throws {
        let replica = try VirtualReplica(3, compacted)
        replica.lead(by: 2, in: 1)
        replica.disk.free = LogDirectoryHandle.freeBytesMin + replica.partition.log.size
        try replica.damageBatch(at: 1)
        replica.loop.run(.seconds(2))
        #expect(replica.partition.replacement.obstacle == .noSpace)
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(5))
        #expect(replica.partition.isFetchingLeaderSection)
        #expect(replica.partition.future?.directory === replica.directories[1])
    }

    @Test func `a future log preallocates no disk space`() throws {
        let replica = try VirtualReplica(0)
        replica.lead(by: 2, in: 1)
        try replica.partition.appendFetched(VirtualReplica.batch(of: 200_000, from: 0))
        try #require(replica.partition.log.size > 1 << 20)
        replica.disk.fault = { operation, path in
            #expect(operation != "preallocate" || !path.hasPrefix("/other/orders-0"))
            return nil
        }
        replica.partition.move(to: replica.directories[1])
        replica.loop.run(.seconds(10))
        #expect(replica.partition.directory === replica.directories[1])
        #expect(replica.partition.log.configuration.reservesAhead)
    }

    @Test func `a move drops the records that a failed truncation has removed`() throws {
        let replica = try VirtualReplica(3, ["replica.alter.log.dirs.io.max.bytes.per.second=1"])
        let partition = replica.partition
        try partition.log.roll(now: 0)
        try replica.append()
        try partition.log.flush()
        replica.lead(by: 2, in: 1)
        partition.move(to: replica.directories[1])
        replica.loop.run(.hours(1)) { partition.future?.log.logEndOffset == 4 }
        try #require(partition.future?.log.logEndOffset == 4)
        replica.disk.fault = { operation, path in
            operation == "truncate" && path == partition.log.segmentPath(at: 0) ? .noSpace : nil
        }
        #expect(throws: LogError.self) { try partition.truncate(to: 1, movingSegmentsTo: nil) }
        #expect(partition.log.logEndOffset == 3)
        #expect(partition.future?.log.logEndOffset == 3)
    }
}

@Suite("Follower on a full disk")
struct FollowerDiskFullTests {
    /// DeleteRecords moved the log start offset into the middle of a batch, and the follower fetches the whole batch.
    @Test
    func `a follower whose log start is mid-batch can append that batch after a full disk clears`()
        throws
    {
        let replica = try VirtualReplica(0)
        replica.lead(by: 2, in: 1)
        let batch = try VirtualReplica.batch(of: 10, from: 0)
        try replica.partition.truncateFullyAndStart(at: 5)
        replica.disk.writesUntilFull = 0
        #expect(throws: LogError.self) { try replica.partition.appendFetched(batch) }
        #expect(replica.partition.follower?.logEnd == replica.partition.log.logEndOffset)
        // The leader can change before space becomes available.
        replica.lead(by: 3, in: 2)
        replica.disk.writesUntilFull = .max
        try replica.partition.truncateFullyAndStart(at: 5)
        try replica.partition.appendFetched(batch)
        #expect(replica.partition.log.logStartOffset == 5)
        #expect(replica.partition.follower?.logEnd == 10)
    }
}
