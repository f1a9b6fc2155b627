public import Metadata
public import Model
internal import Ports

/// The limits that keep a leader from accepting records that a broker with less memory could not replicate
/// (docs/design/requests.md).
///
/// A follower cannot reject a batch, and the leader cannot measure the follower's memory. The leader therefore applies
/// the limits of the registered broker with the least memory. Each shard has one instance.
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
