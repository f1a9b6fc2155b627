import InternalRecords
import Model
import Testing

@testable import Metadata

@Suite("MetadataImage")
struct MetadataImageTests {
    @Test(arguments: 0..<30 as Range<UInt64>)
    func `a snapshot plus the rest of the log gives the same metadata image as the whole log`(
        seed: UInt64
    )
        throws
    {
        var generator = MetadataRecordGenerator(seed: seed)
        let log = try generator.log(600)
        var cuts = PRNG(seed: seed ^ 1)
        for _ in 0..<4 {
            let cut = cuts.nextInt(log.count)
            let head = try replayed(log[..<cut])
            var rebuilt = try replayed(head.snapshot()[...])
            #expect(rebuilt == head)
            #expect(rebuilt.snapshot() == head.snapshot())
            for record in log[cut...] { try rebuilt.apply(record) }
            #expect(rebuilt == generator.image)
        }
    }

    @Test func `a copy of a metadata image is unaffected by later changes to the original`() throws
    {
        var generator = MetadataRecordGenerator(seed: 3)
        _ = try generator.log(500)
        let retained = generator.image
        let shown = retained.snapshot()
        _ = try generator.log(500)
        #expect(retained.snapshot() == shown)
        #expect(generator.image != retained)
    }

    @Test
    func `an ISR change bumps the partition epoch, and a leader change bumps the leader epoch`()
        throws
    {
        var image = try withOnePartition()
        let before = try #require(image.partition(key))
        var change = PartitionChangeRecord()
        change.topicID = key.topicID.uuid
        change.partitionID = 0
        change.isr = [1, 2]
        #expect(try image.apply(.partitionChange(change)) == .partition(key))
        let shrunk = try #require(image.partition(key))
        #expect(shrunk.leaderEpoch == before.leaderEpoch)
        #expect(shrunk.partitionEpoch == before.partitionEpoch.next)
        #expect(shrunk.leader == BrokerID(1))

        change = PartitionChangeRecord()
        change.topicID = key.topicID.uuid
        change.partitionID = 0
        change.leader = -1
        try image.apply(.partitionChange(change))
        let leaderless = try #require(image.partition(key))
        #expect(leaderless.leader == nil)
        #expect(leaderless.leaderEpoch == before.leaderEpoch.next)
        #expect(leaderless.isr == shrunk.isr)
    }

    @Test
    func `a PartitionChangeRecord that omits log directories keeps those of the existing replicas`()
        throws
    {
        var image = try withOnePartition()
        var change = PartitionChangeRecord()
        change.topicID = key.topicID.uuid
        change.partitionID = 0
        change.replicas = [3, 4, 1]
        try image.apply(.partitionChange(change))
        let partition = try #require(image.partition(key))
        #expect(partition.directory(on: BrokerID(1)) == DirectoryID(UUID(high: 9, low: 1)))
        #expect(partition.directory(on: BrokerID(3)) == DirectoryID(UUID(high: 9, low: 3)))
        #expect(partition.directory(on: BrokerID(4)) == .migrating)
        #expect(partition.directory(on: BrokerID(2)) == nil)
    }

    @Test
    func `an inconsistent record throws a replay error and leaves the metadata image unchanged`()
        throws
    {
        let image = try withOnePartition()
        func replayError(_ record: MetadataRecord) -> MetadataReplayError? {
            var copy = image
            do {
                try copy.apply(record)
                return nil
            } catch {
                #expect(copy == image)
                return error
            }
        }
        var topic = TopicRecord()
        topic.name = "orders"
        topic.topicID = UUID(high: 5, low: 5)
        let sameName = MetadataReplayError.topicExists(name: "orders", id: TopicID(topic.topicID))
        #expect(replayError(.topic(topic)) == sameName)

        var change = PartitionChangeRecord()
        change.topicID = key.topicID.uuid
        change.partitionID = 7
        let missing = PartitionKey(key.topicID, 7)
        #expect(replayError(.partitionChange(change)) == .unknownPartition(missing))
        change.partitionID = 0
        change.leaderRecoveryState = 5
        #expect(replayError(.partitionChange(change)) == .invalidRecoveryState(key, 5))
        change.leaderRecoveryState = 0
        change.directories = [.zero]
        let mismatch = MetadataReplayError.directoriesDoNotMatch(key, replicas: 3, directories: 1)
        #expect(replayError(.partitionChange(change)) == mismatch)
        change.topicID = .zero
        #expect(replayError(.partitionChange(change)) == .unknownTopic(.zero))

        var fence = FenceBrokerRecord()
        fence.id = 9
        #expect(replayError(.fenceBroker(fence)) == .unknownBroker(BrokerID(9)))
        var broker = RegisterBrokerRecord()
        var point = RegisterBrokerRecord.BrokerEndpoint()
        point.securityProtocol = 77
        broker.endPoints = [point]
        #expect(replayError(.registerBroker(broker)) == .invalidSecurityProtocol(77))
    }

    @Test func `clients see only unfenced brokers unless all brokers are fenced`() throws {
        var image = MetadataImage()
        for id in 1...2 as ClosedRange<Int32> {
            var broker = RegisterBrokerRecord()
            broker.brokerID = id
            broker.brokerEpoch = Int64(id)
            broker.fenced = true
            try image.apply(.registerBroker(broker))
        }
        #expect(image.advertisedBrokers.map(\.id) == [BrokerID(1), BrokerID(2)])
        var change = BrokerRegistrationChangeRecord()
        change.brokerID = 2
        change.brokerEpoch = 2
        change.fenced = -1
        try image.apply(.brokerRegistrationChange(change))
        #expect(image.advertisedBrokers.map(\.id) == [BrokerID(2)])
    }

    @Test
    func
        `a metadata image stores a topic with a thousand partitions and iterates over them in order`()
        throws
    {
        var image = try withOnePartition()
        var topic = TopicRecord()
        topic.name = "wide"
        topic.topicID = UUID(high: 7, low: 7)
        try image.apply(.topic(topic))
        for number in 0..<1_000 as Range<Int32> {
            var record = PartitionRecord()
            record.topicID = topic.topicID
            record.partitionID = number
            record.replicas = [1, 2, number]
            record.isr = [1, 2, number]
            record.leader = 1
            record.directories = [.zero, .zero, .zero]
            try image.apply(.partition(record))
        }
        let wide = try #require(image.topic(named: "wide"))
        #expect(wide.partitionCount == 1_000)
        var visited: [Int32] = []
        wide.forEachPartition { number, partition in
            visited.append(number)
            #expect(partition.replicas[2] == BrokerID(number))
        }
        #expect(visited == Array(0..<1_000))
    }

    private let key = PartitionKey(TopicID(UUID(high: 1, low: 1)), 0)

    private func withOnePartition() throws -> MetadataImage {
        var image = MetadataImage()
        var topic = TopicRecord()
        topic.name = "orders"
        topic.topicID = key.topicID.uuid
        try image.apply(.topic(topic))
        var record = PartitionRecord()
        record.topicID = key.topicID.uuid
        record.partitionID = 0
        record.replicas = [1, 2, 3]
        record.isr = [1, 2, 3]
        record.leader = 1
        record.leaderEpoch = 4
        record.partitionEpoch = 10
        record.directories = [UUID(high: 9, low: 1), UUID(high: 9, low: 2), UUID(high: 9, low: 3)]
        try image.apply(.partition(record))
        return image
    }

    private func replayed(_ records: ArraySlice<MetadataRecord>) throws -> MetadataImage {
        var image = MetadataImage()
        for record in records { try image.apply(record) }
        return image
    }
}
