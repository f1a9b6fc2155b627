import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import QuorumRecovery

@Suite("The metadata of a recovered quorum")
struct RecoveredMetadataTests {
    private static let topicID = UUID(high: 7, low: 7)
    private static let end = OffsetAndEpoch(offset: Offset(500), epoch: LeaderEpoch(4))

    /// Returns an image with one partition on brokers 1, 2 and 3, which broker 2 leads.
    private func makeImage(isr: [Int32], hasELR: Bool = true, leaderEpoch: Int32 = 5) throws
        -> MetadataImage
    {
        var levels: [(name: String, level: Int16)] = [
            (FeatureName.metadataVersion, MetadataVersion.defaultForNewCluster.level)
        ]
        if hasELR { levels.append((FeatureName.eligibleLeaderReplicas, 1)) }
        var records = BootstrapRecords.records(for: levels)
        var broker = RegisterBrokerRecord()
        broker.brokerID = 2
        broker.fenced = false
        var topic = TopicRecord()
        topic.name = "orders"
        topic.topicID = Self.topicID
        var partition = PartitionRecord()
        partition.topicID = Self.topicID
        partition.partitionID = 0
        partition.replicas = [1, 2, 3]
        partition.isr = isr
        partition.leader = 2
        partition.leaderEpoch = leaderEpoch
        partition.partitionEpoch = 9
        records += [.registerBroker(broker), .topic(topic), .partition(partition)]
        var image = MetadataImage()
        for record in records { try image.apply(record) }
        return image
    }

    private func recover(_ image: MetadataImage, lost: [Int32] = [], voters: Set<BrokerID> = [])
        throws -> (
            metadata: RecoveredMetadata, image: MetadataImage, partition: PartitionImage
        )
    {
        let metadata = try RecoveredMetadata(
            from: image, end: Self.end, lostBrokers: Set(lost.map { BrokerID($0) }), survivor: 1,
            formerVoters: voters)
        var replayed = MetadataImage()
        for record in metadata.records { try replayed.apply(record) }
        let partition = try #require(replayed.partition(PartitionKey(TopicID(Self.topicID), 0)))
        #expect(partition.violation == nil)
        return (metadata, replayed, partition)
    }

    @Test func `recovery advances every counter that the lost records may have used`() throws {
        let (metadata, image, partition) = try recover(try makeImage(isr: [1, 2, 3]))
        #expect(metadata.snapshotID.offset == Offset(1_000_000_500))
        #expect(metadata.snapshotID.epoch == LeaderEpoch(100_004))
        #expect(partition.leaderEpoch == LeaderEpoch(100_005))
        #expect(partition.partitionEpoch == PartitionEpoch(1_000_009))
        #expect(image.nextProducerID == ProducerID(1_000_000_000))
    }

    @Test func `recovery unregisters lost brokers and keeps the other ISR members eligible`() throws
    {
        let (metadata, image, partition) = try recover(try makeImage(isr: [1, 2, 3]), lost: [2])
        #expect(image.allBrokers.isEmpty)
        #expect(partition.leader == nil && partition.isr.isEmpty)
        #expect(partition.eligibleLeaderReplicas.map(\.rawValue) == [1, 3])
        #expect(partition.lastKnownELR.map(\.rawValue) == [1])
        #expect(metadata.unavailablePartitions.isEmpty)
    }

    @Test(arguments: [true, false])
    func `the survivor becomes the last known leader only if the leader was a former voter`(
        wasVoter: Bool
    ) throws {
        let recovered = try recover(
            try makeImage(isr: [1, 2, 3]), voters: wasVoter ? [1, 2] : [1])
        #expect(recovered.partition.lastKnownELR.map(\.rawValue) == [wasVoter ? 1 : 2])
    }

    @Test func `recovery fences the surviving brokers`() throws {
        let recovered = try recover(try makeImage(isr: [1, 2, 3]))
        #expect(recovered.image.broker(2)?.isFenced == true)
    }

    @Test func `recovery reports a partition whose only copy is outside the ISR`() throws {
        let (metadata, _, partition) = try recover(try makeImage(isr: [2, 3]), lost: [2, 3])
        #expect(partition.eligibleLeaderReplicas.isEmpty)
        #expect(partition.lastKnownELR.map(\.rawValue) == [1])
        #expect(metadata.unavailablePartitions == [TopicPartition("orders", 0)])
    }

    @Test func `recovery keeps the surviving replicas in the ISR if the cluster has no ELR`() throws
    {
        let (_, _, partition) = try recover(
            try makeImage(isr: [1, 2, 3], hasELR: false), lost: [2, 3])
        #expect(partition.leader == nil)
        #expect(partition.isr.map(\.rawValue) == [1])
    }

    @Test func `a second recovery keeps the eligible replicas of the first recovery`() throws {
        let first = try recover(try makeImage(isr: [1, 2, 3]), lost: [2])
        let second = try recover(first.image)
        #expect(second.partition.eligibleLeaderReplicas == first.partition.eligibleLeaderReplicas)
        #expect(second.partition.lastKnownELR == first.partition.lastKnownELR)
    }

    @Test func `recovery holds deletions on all nodes and lists every broker with a replica`()
        throws
    {
        let first = try recover(try makeImage(isr: [1, 2, 3]), lost: [2])
        #expect(first.image.deletionHold.configValue == "*,1,2,3")
        #expect(first.image.recoveryOffset == first.metadata.snapshotID.offset)
    }

    @Test func `a second recovery keeps the unconfirmed brokers of the first recovery`() throws {
        var image = try makeImage(isr: [1, 2, 3])
        let earlier = ConfigRecord(
            resourceType: ConfigResourceKind.broker.rawValue, resourceName: "",
            name: DeletionHold.configName, value: "7")
        try image.apply(.config(earlier))
        #expect(try recover(image).image.deletionHold.configValue == "*,1,2,3,7")
    }

    @Test func `recovery fails if a leader epoch is close to its limit`() throws {
        let image = try makeImage(isr: [1, 2, 3], leaderEpoch: .max - 5)
        #expect(throws: QuorumRecoveryError.self) { try recover(image) }
    }
}
