internal import InternalRecords
internal import Metadata
internal import Model

/// Of which partitions the share coordinators keep a state for a group, as far as the group knows (KIP-932).
///
/// ```
///   wanted by a member ─► initializing ─► initialized ─► deleting ─► gone
/// ```
///
/// What is initialized can be assigned. Where the offsets of a group are altered, its partitions are both initialized
/// and initializing anew.
struct ShareStates: Equatable, Sendable {
    private(set) var initializing = PartitionSet()
    private(set) var initialized = PartitionSet()
    /// Topics that lose the states of all their partitions.
    private(set) var deleting: Set<TopicID> = []
    /// What the topics are called, for people who read the log.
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
        var value = ShareGroupStatePartitionMetadataValue()
        value.initializingTopics = info(initializing)
        value.initializedTopics = info(initialized)
        value.deletingTopics = deleting.sorted(by: TopicID.isOrdered).map {
            .init(topicID: $0.uuid, topicName: name(of: $0))
        }
        return value
    }

    private func info(
        _ set: PartitionSet
    ) -> [ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo] {
        set.inOrder.map {
            .init(topicID: $0.id.uuid, topicName: name(of: $0.id), partitions: $0.partitions)
        }
    }

    private func name(of topic: TopicID) -> Identifier { names[topic] ?? "<UNKNOWN>" }

    /// Everything there is, or may be, a state of.
    var all: PartitionSet { initialized.union(initializing) }

    /// Where the group begins in those of `partitions` that came to a topic which it reads already: by its setting it
    /// might skip what was written before it noticed them (KAFKA-20742). They have higher numbers than those it knows:
    /// lower ones are missing because their states could not be set up at first.
    func startOffsets(of partitions: PartitionSet) -> [PartitionKey: Offset] {
        var offsets: [PartitionKey: Offset] = [:]
        for key in partitions.keys {
            guard let known = initialized.byTopic[key.topicID]?.last else { continue }
            if key.partition > known { offsets[key] = .zero }
        }
        return offsets
    }

    // MARK: What becomes of them

    /// States of `partitions` are being set up.
    mutating func begin(_ partitions: PartitionSet, _ image: MetadataImage) {
        initializing = initializing.union(partitions)
        for topic in partitions.topics {
            names[topic] = image.topic(topic)?.name ?? names[topic]
            deleting.remove(topic)
        }
    }

    /// States of `partitions` were set up, if they are still wanted.
    mutating func complete(_ partitions: PartitionSet) {
        let done = partitions.intersection(initializing)
        initialized = initialized.union(done)
        initializing = initializing.subtracting(done)
    }

    /// States of `partitions` could not be set up.
    mutating func giveUp(_ partitions: PartitionSet) {
        initializing = initializing.subtracting(partitions)
    }

    /// The states of `topics` are being deleted.
    mutating func beginDeleting(_ topics: Set<TopicID>) {
        initialized = initialized.inTopics { !topics.contains($0) }
        initializing = initializing.inTopics { !topics.contains($0) }
        deleting.formUnion(topics)
    }

    /// The states of `topics` are gone.
    mutating func completeDeleting(_ topics: Set<TopicID>) { deleting.subtract(topics) }

    /// `topics` are gone, and their states with them.
    mutating func forget(_ topics: Set<TopicID>) {
        beginDeleting(topics)
        completeDeleting(topics)
        names = names.filter { !topics.contains($0.key) }
    }
}
