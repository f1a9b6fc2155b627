public import Configuration
public import Metadata
public import Model
public import Ports
internal import Telemetry
public import WireMessages

/// The brokers and the controller that Metadata responses advertise on one listener.
public final class AdvertisedBrokerList {
    public let listener: String
    public let brokers: [MetadataResponse.MetadataResponseBroker]
    public let controller: BrokerID

    public init(
        listener: String, brokers: [MetadataResponse.MetadataResponseBroker], controller: BrokerID
    ) {
        self.listener = listener
        self.brokers = brokers
        self.controller = controller
    }
}

/// The state that all components of one event loop share: the loop, the node, and the current metadata and settings.
///
/// The context refers to no component, so every component may hold it strongly. It is used only on its loop.
public final class ShardContext {
    public let index: Int
    public let loop: any EventLoop
    public let node: Node
    public let nodeID: BrokerID
    public let metrics: ShardMetrics
    /// The metadata as last published to this loop.
    public var image = MetadataImage() {
        didSet {
            advertisedBrokerLists.removeAll()
            lastResolvedTopic = nil
            recordCoordinatorTopics()
        }
    }
    /// The ID of each coordinator topic, with the partition count in the first image that had the topic.
    private var coordinatorTopics: [Identifier: (id: TopicID, partitionCount: Int)] = [:]
    /// The topic that `topicID(named:)` has most recently found in `image`.
    private var lastResolvedTopic: (name: Identifier, id: TopicID)?
    /// The broker lists that Metadata responses have derived from `image`, at most one for each listener.
    public var advertisedBrokerLists: [AdvertisedBrokerList] = []
    /// The ACL authorizer, or nil if authorization is disabled.
    public var authorizer: Authorizer?

    /// The broker configuration, including dynamic overrides.
    public var brokerSettings: BrokerSettings {
        didSet { fetchMaxBytes = brokerSettings.int(Self.fetchMaxBytesName) }
    }

    /// The cached value of `fetch.max.bytes`, which every fetch reads.
    public private(set) var fetchMaxBytes: Int
    private static let fetchMaxBytesName = "fetch.max.bytes"
    public let quotaWindows: QuotaWindows
    /// True if `image` has a `request_percentage` quota. It is cached because every request reads it.
    public var hasRequestQuotas = false
    public let timeSliceScheduler: TimeSliceScheduler
    /// True once the logs have been closed for shutdown.
    public var isClosed = false
    /// The epoch of this broker's registration, or `.none` until it has registered.
    public var brokerEpoch = BrokerEpoch.none
    /// The node's control plane, which runs on the metadata loop. Set before the loops serve requests.
    public var controlPlane: LoopBound<any ControlPlaneClient>?

    public init(index: Int, loop: any EventLoop, node: Node) {
        self.index = index
        self.loop = loop
        self.node = node
        timeSliceScheduler = TimeSliceScheduler(on: loop)
        brokerSettings = node.configuration.settings
        fetchMaxBytes = node.configuration.settings.int(Self.fetchMaxBytesName)
        quotaWindows = QuotaWindows(node.configuration.settings)
        authorizer = node.configuration.authorization.map { Authorizer(beforeAclsLoaded: $0) }
        nodeID = node.configuration.nodeID
        metrics = ShardMetrics(registry: node.metrics, shard: index)
    }

    /// Returns the ID of the named topic in `image`, or nil if the topic does not exist.
    ///
    /// The last result is cached, because a Fetch request resolves a topic name three times: to record the
    /// connection's topics, to find the partitions, and to update the metrics.
    public func topicID(named name: Identifier) -> TopicID? {
        if let lastResolvedTopic, lastResolvedTopic.name == name { return lastResolvedTopic.id }
        guard let id = image.topicID(named: name) else { return nil }
        lastResolvedTopic = (name, id)
        return id
    }

    /// Returns the partition of a coordinator topic that `key` maps to, or nil if the topic does not exist yet.
    ///
    /// A Kafka controller allows added partitions in these topics. Like a Kafka broker, this broker then keeps using
    /// the previous partition count until it restarts, so the brokers of a mixed cluster agree on each coordinator.
    public func coordinatorPartition(of key: Identifier, in topic: Identifier) -> PartitionKey? {
        coordinatorTopics[topic].map {
            PartitionKey($0.id, CoordinatorPartitioner.partition(of: key, among: $0.partitionCount))
        }
    }

    private func recordCoordinatorTopics() {
        for name in Identifier.coordinatorTopicNames {
            guard let topic = image.topic(named: name), topic.partitionCount > 0 else {
                coordinatorTopics[name] = nil
                continue
            }
            if coordinatorTopics[name]?.id != topic.id {
                coordinatorTopics[name] = (topic.id, topic.partitionCount)
            }
        }
    }

    /// Replaces the dynamic broker configs with those in `image`.
    public func reloadBrokerSettings() {
        let configs = DynamicConfigs(of: nodeID, in: image)
        brokerSettings = node.dynamicConfig.settings(with: configs).settings
    }
}

extension ShardContext {
    /// True if deletions on this broker are suspended after a recovery of the controller quorum that an operator has
    /// not confirmed yet. The recovered metadata may be outdated, and could make the broker delete records wrongly
    /// (docs/design/quorum.md).
    ///
    /// Code that deletes data because of the cluster metadata must check this property first. While the property is
    /// true, retention, compaction and expiry are suspended. If a replica must remove records from its log to take its
    /// assigned role, the replica keeps those records elsewhere on disk instead of deleting them.
    public var isDeletionHeld: Bool { image.deletionHold.covers(nodeID) }

    /// True if the finalized `share.version` enables share groups (KIP-932).
    public var servesShareGroups: Bool { image.level(of: FeatureName.shareVersion) >= 1 }

    /// True if the finalized `share.version` enables dead-letter queues for share groups (KIP-1191).
    public var servesDeadLetterQueues: Bool { image.level(of: FeatureName.shareVersion) >= 2 }
}
