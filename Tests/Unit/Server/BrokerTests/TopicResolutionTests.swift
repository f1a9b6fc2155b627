import InternalRecords
import Metadata
import Model
import Testing

@testable import RequestDispatch
@testable import ServerCore

@Suite("Topic name resolution")
struct TopicResolutionTests {
    private let first = TopicID(UUID(high: 5, low: 6))
    private let second = TopicID(UUID(high: 7, low: 8))

    private func image(with topics: [Identifier: TopicID]) throws -> MetadataImage {
        var image = MetadataImage()
        for (name, id) in topics {
            var record = TopicRecord()
            (record.name, record.topicID) = (name, id.uuid)
            _ = try image.apply(.topic(record))
        }
        return image
    }

    @Test func `a shard resolves each topic name to its own ID, whichever name came before`() throws
    {
        let context = try VirtualReplica(0).shard.context
        context.image = try image(with: ["orders": first, "payments": second])
        let names: [Identifier] = ["orders", "orders", "payments", "unknown", "payments", "orders"]
        let ids = names.map { context.topicID(named: $0) }
        #expect(ids == [first, first, second, nil, second, first])
    }

    @Test func `a shard forgets a topic's ID when the topic is recreated or deleted`() throws {
        let context = try VirtualReplica(0).shard.context
        for id in [first, second, nil] {
            context.image = try image(with: id.map { ["orders": $0] } ?? [:])
            #expect(context.topicID(named: "orders") == id)
        }
    }

    @Test func `a key keeps its coordinator partition until the coordinator's topic is recreated`()
        throws
    {
        let context = try VirtualReplica(0).shard.context
        // The hash of this key is 97.
        func partition(inTopic id: TopicID, of count: Int32) throws -> Int32? {
            var image = try image(with: [InternalTopics.offsets: id])
            for number in 0..<count {
                var record = PartitionRecord()
                (record.topicID, record.partitionID) = (id.uuid, number)
                _ = try image.apply(.partition(record))
            }
            context.image = image
            return context.coordinatorPartition(of: "a", in: InternalTopics.offsets)?.partition
        }
        #expect(try partition(inTopic: first, of: 5) == 2)
        #expect(try partition(inTopic: first, of: 6) == 2)
        #expect(try partition(inTopic: second, of: 6) == 1)
        context.image = MetadataImage()
        #expect(context.coordinatorPartition(of: "a", in: InternalTopics.offsets) == nil)
    }
}
