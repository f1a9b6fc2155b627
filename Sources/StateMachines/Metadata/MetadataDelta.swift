public import Model

/// The changes between two metadata images, which let a broker process only the affected resources. Kafka's class has
/// the same name.
///
/// Build it by passing the result of each `MetadataImage.apply` to it. All collections are sorted.
public struct MetadataDelta: Sendable {
    /// The image before the changes.
    public let before: MetadataImage
    /// Topics that are new or have changed partitions and still exist, with the numbers of those partitions.
    public private(set) var topics = PersistentMap<TopicID, PersistentSet<Int32>>()
    /// The topics in `before` that have been deleted.
    public private(set) var deletedTopics = PersistentMap<TopicID, TopicImage>()
    /// The brokers whose registration was added, changed or removed.
    public private(set) var brokers = PersistentSet<BrokerID>()
    /// The controllers whose registration was added, changed or removed.
    public private(set) var controllers = PersistentSet<BrokerID>()
    /// The resources whose configs changed, excluding deleted topics.
    public private(set) var configs = PersistentSet<ConfigResource>()
    /// Features whose finalized level changed.
    public private(set) var features = PersistentSet<String>()
    public private(set) var changedAccessControl = false
    public private(set) var changedScramCredentials = false
    public private(set) var changedQuotas = false
    public private(set) var changedDelegationTokens = false

    /// Creates an empty delta based on `image`.
    public init(from image: MetadataImage) { before = image }

    /// Whether the delta contains no changes.
    public var isEmpty: Bool {
        let hasTopics = !topics.isEmpty || !deletedTopics.isEmpty
        let hasNodes = !brokers.isEmpty || !controllers.isEmpty
        let hasSettings = !configs.isEmpty || !features.isEmpty
        let hasSecurity = changedAccessControl || changedScramCredentials
        return !hasTopics && !hasNodes && !hasSettings && !hasSecurity && !changedQuotas
            && !changedDelegationTokens
    }

    /// Adds the change made by one record.
    public mutating func add(_ change: MetadataChange) {
        switch change {
        case .nothing, .producerIDs: break
        case .topicCreated(let id): topics[id] = PersistentSet()
        case .topicDeleted(let topic): addDeletion(of: topic)
        case .partition(let key): add(key)
        case .partitions(let keys): for key in keys { add(key) }
        case .broker(let id): brokers.insert(id)
        case .controller(let id): controllers.insert(id)
        case .config(let resource): configs.insert(resource)
        case .feature(let name): features.insert(name)
        case .accessControl: changedAccessControl = true
        case .scramCredentials: changedScramCredentials = true
        case .quotas: changedQuotas = true
        case .delegationTokens: changedDelegationTokens = true
        }
    }

    private mutating func add(_ key: PartitionKey) {
        if topics.modify(key.topicID, { _ = $0.insert(key.partition) }) == nil {
            var numbers = PersistentSet<Int32>()
            numbers.insert(key.partition)
            topics[key.topicID] = numbers
        }
    }

    private mutating func addDeletion(of topic: TopicImage) {
        topics.remove(topic.id)
        configs.remove(ConfigResource(.topic, topic.name))
        if let known = before.topics[topic.id] { deletedTopics[topic.id] = known }
    }

    /// A partition whose state changed.
    public struct ChangedPartition: Equatable, Sendable {
        public let topic: Identifier
        public let key: PartitionKey
        /// The partition's previous state, or nil if the partition is new.
        public let before: PartitionImage?
        public let after: PartitionImage
    }

    /// Visits each new or changed partition, in the order of topic ids and numbers.
    ///
    /// - Parameter after: The image after the changes.
    public func forEachPartition<E: Error>(
        in after: MetadataImage, _ body: (ChangedPartition) throws(E) -> Void
    ) throws(E) {
        for (id, numbers) in topics {
            guard let topic = after.topics[id] else {
                preconditionFailure("a changed topic must exist in the new image")
            }
            let earlier = before.topics[id]
            for number in numbers.elements {
                guard let partition = topic.partitions[number] else {
                    preconditionFailure("a changed partition must exist in the new image")
                }
                try body(
                    ChangedPartition(
                        topic: topic.name, key: PartitionKey(id, number),
                        before: earlier?.partitions[number], after: partition))
            }
        }
    }
}
