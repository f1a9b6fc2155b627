public import Model

/// Lookups for brokers and the controller. They are defined in this module so that the generic maps are specialised. An
/// unspecialised lookup from another module is ten times slower.
extension MetadataImage {
    /// Returns the topic with the given name.
    public func topic(named name: Identifier) -> TopicImage? {
        guard let id = topicIDs[name] else { return nil }
        return topics[id]
    }

    /// Returns the topic with the given id.
    public func topic(_ id: TopicID) -> TopicImage? { topics[id] }

    /// Returns the id of the named topic.
    public func topicID(named name: Identifier) -> TopicID? { topicIDs[name] }

    /// Returns the partition with the given topic id and index.
    public func partition(_ key: PartitionKey) -> PartitionImage? {
        topics[key.topicID]?.partitions[key.partition]
    }

    /// Returns the partition with the given topic name and index.
    public func partition(_ name: TopicPartition) -> PartitionImage? {
        topic(named: name.topic)?.partitions[name.partition]
    }

    /// Visits all topics in the order of their names, from `start` on if it is given.
    public func forEachTopic<E: Error>(
        from start: Identifier? = nil, _ body: (TopicImage) throws(E) -> Void
    ) throws(E) {
        for (_, id) in topicIDs.entries(from: start ?? "") {
            guard let topic = topics[id] else {
                preconditionFailure("a topic name must map to a topic")
            }
            try body(topic)
        }
    }

    /// Visits all partitions of all topics, in the order of topic ids and numbers.
    public func forEachPartition<E: Error>(
        _ body: (TopicImage, PartitionKey, PartitionImage) throws(E) -> Void
    ) throws(E) {
        for (id, topic) in topics {
            try topic.partitions.visit { number, partition throws(E) in
                try body(topic, PartitionKey(id, number), partition)
            }
        }
    }

    /// Number of topics.
    public var topicCount: Int { topics.count }

    /// The registration of a broker.
    public func broker(_ id: BrokerID) -> BrokerRegistration? { brokers[id] }

    /// The registration of a controller.
    public func controller(_ id: BrokerID) -> ControllerRegistration? { controllers[id] }

    /// All registered brokers, in ascending order of id.
    public var allBrokers: [BrokerRegistration] { brokers.values }

    /// The brokers to list in responses to clients, in ascending order of id. These are the unfenced brokers, or all
    /// brokers if every one is fenced, as happens when the whole cluster shuts down. An empty list could make a
    /// client discard all its metadata.
    public var advertisedBrokers: [BrokerRegistration] {
        let unfenced = brokers.values.filter { !$0.isFenced }
        return unfenced.isEmpty ? brokers.values : unfenced
    }

    /// All registered controllers, in ascending order of id.
    public var allControllers: [ControllerRegistration] { controllers.values }

    /// Returns the broker's endpoint on `listener`, or nil if the broker is unknown, is fenced or lacks the listener.
    public func endpoint(of broker: BrokerID, on listener: String) -> Endpoint? {
        guard let registration = brokers[broker], !registration.isFenced else { return nil }
        return registration.endpoint(of: listener)
    }

    /// Returns the partition leader's endpoint on `listener`, or nil if the partition has no reachable leader.
    public func leaderEndpoint(of key: PartitionKey, on listener: String) -> Endpoint? {
        guard let leader = partition(key)?.leader else { return nil }
        return endpoint(of: leader, on: listener)
    }

    /// Returns whether `broker` is active with that epoch and so may join an ISR (KIP-903). The epoch `.none` matches
    /// any.
    public func isEligible(_ broker: BrokerID, epoch: BrokerEpoch) -> Bool {
        guard let registration = brokers[broker], registration.isActive else { return false }
        return epoch == .none || registration.epoch == epoch
    }

    /// Returns the dynamic configs of a resource, sorted by key.
    public func config(of resource: ConfigResource) -> PersistentMap<String, String> {
        configs[resource] ?? [:]
    }

    /// Returns the dynamic configs of a resource as a dictionary, for callers that need no ordering.
    public func dictionary(of resource: ConfigResource) -> [String: String] {
        guard let settings = configs[resource] else { return [:] }
        return Dictionary(uniqueKeysWithValues: settings.map { ($0.key, $0.value) })
    }

    /// Returns one dynamic config of a resource, or nil if the resource does not set it.
    public func config(_ key: String, of resource: ConfigResource) -> String? {
        configs[resource]?[key]
    }

    /// Returns the named resources of this kind that have dynamic configs, sorted by name. The resources need not
    /// exist.
    public func configuredResources(of kind: ConfigResourceKind) -> [ConfigResource] {
        configs.keys.filter { $0.kind == kind && !$0.name.isEmpty }
    }

    /// Returns the finalized level of a feature, or 0 if it is not finalized.
    public func level(of feature: String) -> Int16 { features[feature] ?? 0 }

    /// All finalized features and their levels, sorted by name.
    public var finalizedFeatures: [(name: String, level: Int16)] {
        features.map { (name: $0.key, level: $0.value) }
    }

    /// The finalized `metadata.version`, or the lowest supported one until the bootstrap records are replayed.
    public var metadataVersion: MetadataVersion {
        features[FeatureName.metadataVersion].map(MetadataVersion.init) ?? .lowest
    }

    /// Whether eligible leader replicas (ELR) are enabled (KIP-966).
    public var hasEligibleLeaderReplicas: Bool {
        level(of: FeatureName.eligibleLeaderReplicas) > 0
    }
}
