internal import InternalRecords
internal import Metadata
internal import Model

/// Tracks which of a share group's partitions have state in the share coordinators (KIP-932). It is stored as
/// `ShareGroupStatePartitionMetadata`.
///
/// ```
///   subscribed ─► initializing ─► initialized ─► deleting ─► deleted
/// ```
///
/// Only initialized partitions can be assigned. While a group's offsets are being altered, a partition can be both
/// initialized and initializing.
struct ShareStatePartitionMetadata: Equatable, Sendable {
    private(set) var initializing = PartitionSet()
    private(set) var initialized = PartitionSet()
    /// The topics whose share state is being deleted for all partitions.
    private(set) var deleting: Set<TopicID> = []
    /// The topic names by ID. They are stored only to make the log records readable for operators.
    private var names: [TopicID: Identifier] = [:]

    init() {}

    init(_ stored: ShareGroupStatePartitionMetadataValue) {
        initializing = PartitionSet(
            stored.initializingTopics.map { (TopicID($0.topicID), $0.partitions) })
        initialized = PartitionSet(
            stored.initializedTopics.map { (TopicID($0.topicID), $0.partitions) })
        deleting = Set(stored.deletingTopics.map { TopicID($0.topicID) })
        for topic in stored.initializingTopics + stored.initializedTopics {
            names[TopicID(topic.topicID)] = topic.topicName
        }
        for topic in stored.deletingTopics { names[TopicID(topic.topicID)] = topic.topicName }
    }

    var stored: ShareGroupStatePartitionMetadataValue {
        ShareGroupStatePartitionMetadataValue(
            initializingTopics: info(initializing), initializedTopics: info(initialized),
            deletingTopics: deleting.sorted(by: TopicID.isOrdered).map {
                .init(topicID: $0.uuid, topicName: name(of: $0))
            })
    }

    private func info(
        _ set: PartitionSet
    ) -> [ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo] {
        set.sortedByTopic.map {
            .init(topicID: $0.id.uuid, topicName: name(of: $0.id), partitions: $0.partitions)
        }
    }

    private func name(of topic: TopicID) -> Identifier { names[topic] ?? "<UNKNOWN>" }

    /// The topics that this metadata mentions.
    var topics: Set<TopicID> {
        deleting.union(initializing.topics).union(initialized.topics).union(names.keys)
    }

    /// All partitions that are initialized or initializing.
    var all: PartitionSet { initialized.union(initializing) }

    /// Returns a start offset of 0 for each partition that was added to a topic that the group already consumes.
    /// Applying `share.auto.offset.reset` instead could skip records produced before the group discovered the partition
    /// (KAFKA-20742). Only partitions numbered above the highest initialized one count as added; lower ones failed an
    /// earlier initialization.
    func startOffsets(of partitions: PartitionSet) -> [PartitionKey: Offset] {
        var offsets: [PartitionKey: Offset] = [:]
        for key in partitions.keys {
            guard let known = initialized.byTopic[key.topicID]?.last else { continue }
            if key.partition > known { offsets[key] = .zero }
        }
        return offsets
    }

    // MARK: Transitions

    /// Marks `partitions` as initializing.
    mutating func beginInitializing(_ partitions: PartitionSet, _ image: MetadataImage) {
        initializing = initializing.union(partitions)
        for topic in partitions.topics {
            names[topic] = image.topic(topic)?.name ?? names[topic]
            deleting.remove(topic)
        }
    }

    /// Marks `partitions` as initialized, if they are still initializing.
    mutating func completeInitializing(_ partitions: PartitionSet) {
        let done = partitions.intersection(initializing)
        initialized = initialized.union(done)
        initializing = initializing.subtracting(done)
    }

    /// Removes `partitions` from the initializing set after a failure.
    mutating func abortInitializing(_ partitions: PartitionSet) {
        initializing = initializing.subtracting(partitions)
    }

    /// Marks the share state of `topics` as being deleted.
    mutating func beginDeleting(_ topics: Set<TopicID>) {
        initialized = initialized.inTopics { !topics.contains($0) }
        initializing = initializing.inTopics { !topics.contains($0) }
        deleting.formUnion(topics)
    }

    /// Records that the share state of `topics` has been deleted.
    mutating func completeDeleting(_ topics: Set<TopicID>) { deleting.subtract(topics) }

    /// Removes all entries for topics that were deleted from the cluster.
    mutating func remove(_ topics: Set<TopicID>) {
        beginDeleting(topics)
        completeDeleting(topics)
        names = names.filter { !topics.contains($0.key) }
    }
}
