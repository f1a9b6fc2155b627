import Model
import Testing

@testable import ServerCore

@Suite("The mapping of partitions to shards")
struct PartitionShardingTests {
    private static let topics = (1...5).map { seed in
        var random = PRNG(seed: UInt64(seed))
        return TopicID(UUID.random { random.next() })
    }

    /// Returns the number of `partitions` that each shard owns.
    private func counts(of partitions: some Sequence<Int>, in topic: TopicID, shardCount: Int)
        -> [Int]
    {
        var counts = [Int](repeating: 0, count: shardCount)
        for partition in partitions {
            counts[PartitionKey(topic, Int32(partition)).shardIndex(shardCount: shardCount)] += 1
        }
        return counts
    }

    @Test(arguments: [1, 2, 3, 8, 12, 32])
    func `the partition counts of a topic differ by at most one between shards`(shardCount: Int)
        throws
    {
        for topic in Self.topics {
            for partitionCount in [1, 2, 7, 12, 50, 100] {
                let counts = counts(of: 0..<partitionCount, in: topic, shardCount: shardCount)
                #expect(try #require(counts.max()) - #require(counts.min()) <= 1)
            }
        }
    }

    @Test(arguments: [(3, 12), (2, 2), (4, 2), (8, 8), (6, 3), (16, 32), (5, 8)])
    func `the leaders on one broker use all shards for any number of brokers`(
        brokerCount: Int, shardCount: Int
    ) {
        let leadersPerShard = 100
        let partitionCount = leadersPerShard * shardCount * brokerCount
        for topic in Self.topics {
            let leaders = stride(from: 1, to: partitionCount, by: brokerCount)
            let counts = counts(of: leaders, in: topic, shardCount: shardCount)
            #expect(counts.allSatisfy { abs($0 - leadersPerShard) < leadersPerShard / 2 })
        }
    }

    @Test func `topics with a single partition use all shards`() {
        var random = PRNG(seed: 1)
        let shards = (0..<200).map { _ in
            PartitionKey(TopicID(UUID.random { random.next() }), 0).shardIndex(shardCount: 8)
        }
        #expect(Set(shards) == Set(0..<8))
    }

    @Test(arguments: [Int32.min, -1, .max])
    func `an invalid partition number maps to an existing shard`(partition: Int32) {
        #expect(0..<3 ~= PartitionKey(Self.topics[0], partition).shardIndex(shardCount: 3))
    }
}
