public import Model

/// A set of partitions grouped by topic ID, used for current and target assignments.
public struct PartitionSet: Equatable, Sendable {
    /// The partition numbers of each topic, in ascending order. No array is empty.
    public private(set) var byTopic: [TopicID: [Int32]] = [:]

    public init() {}

    public init(_ topics: [(id: TopicID, partitions: [Int32])]) {
        for topic in topics where !topic.partitions.isEmpty {
            let all = Set(byTopic[topic.id] ?? []).union(topic.partitions)
            byTopic[topic.id] = all.sorted()
        }
    }

    public var isEmpty: Bool { byTopic.isEmpty }
    public var count: Int { byTopic.values.reduce(0) { $0 + $1.count } }

    /// The topics sorted by ID, which is the order used in records and responses.
    public var sortedByTopic: [(id: TopicID, partitions: [Int32])] {
        byTopic.sorted { ($0.key.uuid.high, $0.key.uuid.low) < ($1.key.uuid.high, $1.key.uuid.low) }
            .map { ($0.key, $0.value) }
    }

    /// All partitions, sorted by topic ID and partition number.
    public var keys: [PartitionKey] {
        sortedByTopic.flatMap { topic in topic.partitions.map { PartitionKey(topic.id, $0) } }
    }

    public func contains(_ key: PartitionKey) -> Bool {
        guard let partitions = byTopic[key.topicID] else { return false }
        let index = partitions.firstIndexAfter { $0 >= key.partition }
        return index < partitions.count && partitions[index] == key.partition
    }

    public mutating func replace(_ topic: TopicID, by partitions: [Int32]) {
        byTopic[topic] = partitions.isEmpty ? nil : partitions.sorted()
    }

    public mutating func insert(_ key: PartitionKey) {
        guard !contains(key) else { return }
        var partitions = byTopic.removeValue(forKey: key.topicID) ?? []
        partitions.insert(key.partition, at: partitions.firstIndexAfter { $0 > key.partition })
        byTopic[key.topicID] = partitions
    }

    var topics: Dictionary<TopicID, [Int32]>.Keys { byTopic.keys }

    func inTopics(where isIncluded: (TopicID) -> Bool) -> PartitionSet {
        var result = PartitionSet()
        result.byTopic = byTopic.filter { isIncluded($0.key) }
        return result
    }

    func intersection(_ other: PartitionSet) -> PartitionSet { filter { other.contains($0) } }
    func subtracting(_ other: PartitionSet) -> PartitionSet { filter { !other.contains($0) } }

    func union(_ other: PartitionSet) -> PartitionSet {
        var result = self
        for (topic, partitions) in other.byTopic {
            let all = Set(result.byTopic[topic] ?? []).union(partitions)
            result.byTopic[topic] = all.sorted()
        }
        return result
    }

    func filter(_ isIncluded: (PartitionKey) -> Bool) -> PartitionSet {
        var result = PartitionSet()
        for (topic, partitions) in byTopic {
            let retained = partitions.filter { isIncluded(PartitionKey(topic, $0)) }
            if !retained.isEmpty { result.byTopic[topic] = retained }
        }
        return result
    }
}
