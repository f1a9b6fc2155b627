import InternalRecords
import LogDirectories
import LogStorage
import Metadata
import Model
import Ports
import Replication
import Telemetry
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

extension MetadataRecord {
    fileprivate static func clusterConfig(_ name: String, _ value: String?) -> MetadataRecord {
        .config(
            ConfigRecord(
                resourceType: ConfigResourceKind.broker.rawValue, resourceName: "", name: name,
                value: value))
    }
}

extension Shard {
    /// Makes the deletion hold cover this broker, or only another broker.
    fileprivate func holdDeletions(_ isHeld: Bool) throws {
        _ = try context.image.apply(.clusterConfig(DeletionHold.configName, isHeld ? "1" : "2"))
    }
}

@Suite("Deletions after a quorum recovery")
struct HeldDeletionTests {
    @Test(arguments: [true, false])
    func `retention deletes no segment during the deletion hold`(isHeld: Bool) throws {
        let replica = try VirtualReplica(3, ["log.retention.bytes=0"])
        try replica.shard.holdDeletions(isHeld)
        replica.shard.replicaManager.maintenance.begin(.retention)
        replica.loop.run(.seconds(1))
        #expect(replica.partition.log.logStartOffset == (isHeld ? 0 : 3))
    }

    @Test func `compaction starts only after the deletion hold has ended`() throws {
        let replica = try CompactedReplica()
        try replica.shard.holdDeletions(true)
        replica.shard.startCleanerAndScrubber()
        replica.loop.run(.seconds(10))
        #expect(replica.partition.log.cleanedUpTo == .zero)
        try replica.shard.holdDeletions(false)
        replica.loop.run(.seconds(10))
        #expect(replica.partition.log.cleanedUpTo > .zero)
    }

    @Test(arguments: [true, false])
    func `a replica that is removed during the deletion hold becomes a stray log`(isHeld: Bool)
        throws
    {
        let replica = try VirtualReplica(3)
        try replica.shard.holdDeletions(isHeld)
        replica.shard.replicaManager.removePartition(replica.partition.key)
        replica.shard.replicaManager.placement.discard(replica.partition)
        let names = try replica.leftoverDirectories()
        #expect(names.map { $0.hasSuffix(isHeld ? "-stray" : "-delete") } == [true])
    }

    @Test(arguments: [true, false])
    func `the deletion hold sets truncated records aside even if the store is disabled`(
        isHeld: Bool
    ) throws {
        let replica = try VirtualReplica(3, ["log.set.aside.retention.ms=0"])
        try replica.shard.holdDeletions(isHeld)
        replica.lead(by: 2, in: 1)
        try replica.partition.truncate(
            after: OffsetAndEpoch(offset: 2, epoch: 0), leaderStart: 0,
            from: PartitionLeadership(leader: 2, epoch: 1))
        replica.loop.run(.milliseconds(1))
        #expect(replica.partition.log.logEndOffset == 2)
        let entries = try SetAsideStore(in: "/data", on: replica.disk).entries()
        #expect(entries.map(\.entry.impact) == (isHeld ? [.committed] : []))
    }

    @Test(arguments: [1, 2] as [Offset])
    func `a held follower gives up its prefix only if the leader has deleted that prefix`(
        leaderStart: Offset
    ) throws {
        let replica = try VirtualReplica(3)
        try replica.shard.holdDeletions(true)
        replica.lead(by: 2, in: 1)
        try replica.partition.truncate(
            after: OffsetAndEpoch(offset: 2, epoch: 0), leaderStart: leaderStart,
            from: PartitionLeadership(leader: 2, epoch: 1))
        replica.loop.run(.milliseconds(1))
        let end: Offset = leaderStart == 1 ? 2 : 0
        #expect(replica.partition.log.logEndOffset == end)
        let entries = try SetAsideStore(in: "/data", on: replica.disk).entries()
        #expect(entries.map(\.entry.offsets) == [end..<3])
    }

    @Test(arguments: [nil, true, false] as [Bool?])
    func `a set-aside entry expires only when the metadata shows no deletion hold`(isHeld: Bool?)
        throws
    {
        let registry = try Node(on: VirtualLoop(), ["log.set.aside.retention.ms=0"]).setAside
        registry.isDeletionHeld = isHeld
        let entry = SetAsideEntry(
            .truncation, of: TopicPartition("orders", 0), topicID: nil, offsets: nil, at: 0,
            uniqueID: 1)
        #expect(registry.isExpired(entry, now: 1) == (isHeld == false))
    }

    @Test(arguments: [true, false])
    func `a full disk releases no log of a deleted topic during the deletion hold`(isHeld: Bool)
        throws
    {
        let replica = try VirtualReplica(0)
        let (directory, path) = (replica.directories[0], "/data/gone-0.1-delete")
        try replica.disk.createDirectory(path, withParents: true)
        directory.deletedLogs.add(
            DeletedLog(
                key: PartitionKey(TopicID(UUID(high: 5, low: 6)), 0),
                name: TopicPartition("gone", 0), state: nil,
                location: .renamed(path: path, round: directory.round), deletedAt: 0,
                metadataOffset: 0))
        replica.disk.free = 0
        directory.markFull()
        directory.deletedLogs.scheduleSweep(
            of: directory, on: replica.disk, log: replica.shard.context.node.log,
            retention: { _ in isHeld ? .hold : .keepUnlessFull }, releasedEarly: { _ in })
        replica.loop.run(.milliseconds(1))
        #expect(replica.disk.exists(path) == isHeld)
    }

    @Test func `a quorum recovery discards the history of the replica assignments`() throws {
        let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), 0)
        var topic = TopicRecord()
        (topic.name, topic.topicID) = ("orders", key.topicID.uuid)
        var partition = PartitionRecord()
        (partition.topicID, partition.partitionID) = (key.topicID.uuid, 0)
        (partition.replicas, partition.isr, partition.leader) = ([1], [1], 1)
        (partition.leaderEpoch, partition.partitionEpoch) = (0, 0)
        let history = ReplicaHistory()
        var image = MetadataImage()
        func replay(_ records: [MetadataRecord]) throws {
            for record in records { _ = try image.apply(record) }
            history.record(records, image: image, node: 1)
        }
        try replay([.topic(topic), .partition(partition)])
        try replay([.clusterConfig("log.retention.ms", "1")])
        #expect(history.wasAssigned(key))
        try replay([.clusterConfig(DeletionHold.recoveryOffsetConfigName, "1000000000")])
        #expect(!history.wasAssigned(key))
    }
}
