public import Metadata
public import Model
internal import Ports

/// Limits the batch size and the number of producer IDs that a partition leader accepts, so that followers with less
/// memory can still replicate the partition (docs/design/requests.md). Each event loop that serves partitions has one
/// instance.
///
/// The leader must enforce these limits, because a follower cannot reject a batch. Brokers report their memory limits
/// when they register with the controller. The check derives its limits from the smallest reported value.
public struct FollowerMemoryCheck {
    /// How long a count of the shard's producers is reused. Counting visits every partition.
    private static let recountInterval = Duration.seconds(1)

    /// The memory plan of the smallest broker, or `unlimited` if no broker has less memory than this node.
    public private(set) var plan = MemoryPlan.unlimited
    /// The size of the largest batch that the smallest broker can fetch.
    public private(set) var batchBytesMax = Int.max
    /// The largest number of producer IDs in all partitions of this shard.
    private var producersMax = Int.max
    private var producerCount = 0
    private var recountAt = Instant.zero

    /// Creates a check without limits.
    public init() {}

    /// Derives the limits from the broker registrations in `image`.
    public init(of node: Node, image: MetadataImage) {
        let brokers = image.allBrokers
        // A registration reports whole MiB, so this node's own limit is rounded in the same way.
        guard let limit = brokers.compactMap(MemoryLimitFeature.limit(of:)).min(),
            limit >> 20 < (node.memory.limit ?? .max) >> 20
        else { return }
        plan = MemoryPlan(limit: limit)
        batchBytesMax = plan.requestSizeMax
        // The smallest broker may follow partitions of every shard of every other broker.
        producersMax = plan.producersMax / (max(brokers.count - 1, 1) * node.world.dataLoops.count)
    }

    /// Returns true if the shard may store another producer ID, and counts that producer.
    ///
    /// - Parameter countProducers: Returns the number of producer IDs in all partitions of the shard.
    public mutating func admitProducer(at now: Instant, countProducers: () -> Int) -> Bool {
        guard plan.limit != nil else { return true }
        if now >= recountAt {
            (producerCount, recountAt) = (countProducers(), now + Self.recountInterval)
        }
        guard producerCount < producersMax else { return false }
        producerCount += 1
        return true
    }
}
