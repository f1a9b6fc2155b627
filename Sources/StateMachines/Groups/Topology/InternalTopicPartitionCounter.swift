internal import InternalRecords
internal import Metadata
internal import Model

/// A calculator for the partition counts of a topology's internal topics.
struct InternalTopicPartitionCounter {
    typealias Subtopology = StreamsGroupTopologyValue.Subtopology

    private let parts: [Subtopology]
    private let image: MetadataImage
    /// Repartition topics whose partition count the application specifies.
    private var fixed: Set<Identifier> = []
    /// Repartition topics whose partition count is derived from other topics.
    private var flexible: Set<Identifier> = []
    /// The partition counts of internal topics determined so far.
    private(set) var partitionCounts: [Identifier: Int32] = [:]

    /// Creates a calculator for the given subtopologies, which must be sorted by ID.
    init(_ parts: [Subtopology], _ image: MetadataImage) {
        self.parts = parts
        self.image = image
        for topic in parts.flatMap(\.repartitionSourceTopics) {
            if topic.partitions > 0 {
                fixed.insert(topic.name)
                partitionCounts[topic.name] = topic.partitions
            } else {
                flexible.insert(topic.name)
            }
        }
        flexible.subtract(fixed)
    }

    private func partitionCount(of topic: Identifier) -> Int32? {
        if let partitionCount = partitionCounts[topic] { return partitionCount }
        guard !flexible.contains(topic) else { return nil }
        return image.topic(named: topic).map { Int32(clamping: $0.partitionCount) }
    }

    /// Returns the largest known partition count among `topics`.
    func maxPartitionCount(of topics: [Identifier]) -> Int32? {
        topics.compactMap(partitionCount(of:)).max()
    }

    // MARK: Repartition topics

    /// Derives the partition counts of repartition topics in topological order. A topic's count is determined once the
    /// counts of all inputs of the subtopologies that write it are known.
    mutating func deriveRepartitionCounts() throws(StreamsStatus) {
        var writers: [Identifier: Int] = [:]
        var readers: [Identifier: [Int]] = [:]
        /// The number of input topics of each subtopology whose partition count is still unknown.
        var open = Array(repeating: 0, count: parts.count)
        for (index, part) in parts.enumerated() {
            for topic in Set(part.repartitionSinkTopics) where flexible.contains(topic) {
                writers[topic, default: 0] += 1
            }
            for topic in Set(part.inputs) where flexible.contains(topic) {
                readers[topic, default: []].append(index)
                open[index] += 1
            }
        }
        var undecided = writers
        var largestSoFar: [Identifier: Int32] = [:]
        var ready = parts.indices.filter { open[$0] == 0 }
        while let index = ready.popLast() {
            let partitionCount = maxPartitionCount(of: parts[index].inputs) ?? 0
            for topic in Set(parts[index].repartitionSinkTopics) where flexible.contains(topic) {
                largestSoFar[topic] = max(largestSoFar[topic] ?? 0, partitionCount)
                undecided[topic, default: 0] -= 1
                guard undecided[topic] == 0 else { continue }
                partitionCounts[topic] = largestSoFar[topic]
                for reader in readers[topic] ?? [] {
                    open[reader] -= 1
                    if open[reader] == 0 { ready.append(reader) }
                }
            }
        }
        deriveCountsInCycles(readers: readers, largestSoFar: largestSoFar)
        guard flexible.allSatisfy({ partitionCounts[$0] != nil }) else {
            throw StreamsStatus(
                .missingSourceTopics,
                "Failed to compute number of partitions for all repartition topics, make sure all "
                    + "user input topics are created and all pattern subscriptions match at least "
                    + "one topic in the cluster")
        }
    }

    /// Derives the counts of the topics in and after cycles, which have no topological order. Every foreign-key join
    /// has a cycle. As in Kafka, a topic gets the largest count that is known among the inputs of its first writer.
    private mutating func deriveCountsInCycles(
        readers: [Identifier: [Int]], largestSoFar: [Identifier: Int32]
    ) {
        var queue = Array(parts.indices)[...]
        var finished: Set<Int> = []
        while let index = queue.popFirst() {
            guard !finished.contains(index), let count = maxPartitionCount(of: parts[index].inputs)
            else { continue }
            finished.insert(index)
            for topic in parts[index].repartitionSinkTopics
            where flexible.contains(topic) && partitionCounts[topic] == nil {
                partitionCounts[topic] = max(largestSoFar[topic] ?? 0, count)
                queue += readers[topic] ?? []
            }
        }
    }

    // MARK: Copartitioned topics

    /// Gives copartitioned topics the same partition count, by adjusting the repartition topics whose count the
    /// application did not specify. Throws if the counts of the other topics differ.
    mutating func copartition() throws(StreamsStatus) {
        for part in parts {
            for group in part.copartitionGroups {
                // The indices were validated on join, but a topology stored by another coordinator may have invalid
                // ones.
                let names =
                    group.sourceTopics.compactMap { part.sourceTopics[at: $0] }
                    + group.repartitionSourceTopics.compactMap {
                        part.repartitionSourceTopics[at: $0]?.name
                    }
                try copartition(Set(names).sorted())
            }
        }
    }

    private mutating func copartition(_ topics: [Identifier]) throws(StreamsStatus) {
        let given = topics.filter { !flexible.contains($0) }
        let sizes = Set(given.compactMap(partitionCount(of:)))
        guard sizes.count <= 1 else {
            let list = given.map { "\($0)=\(partitionCount(of: $0) ?? 0)" }.joined(separator: ", ")
            throw StreamsStatus(
                .incorrectlyPartitionedTopics,
                "Following topics do not have the same number of partitions: [{\(list)}]")
        }
        guard let partitionCount = sizes.first ?? maxPartitionCount(of: topics) else { return }
        for topic in topics where flexible.contains(topic) {
            partitionCounts[topic] = partitionCount
        }
    }

    // MARK: Changelogs

    mutating func deriveChangelogCounts() {
        for part in parts {
            let partitionCount = maxPartitionCount(of: part.inputs)
            for topic in part.changelogs { partitionCounts[topic.name] = partitionCount }
        }
    }
}

extension StreamsGroupTopologyValue.Subtopology {
    /// The subtopology's changelog topics, excluding those that are also its input topics.
    var changelogs: [StreamsGroupTopologyValue.TopicInfo] {
        let read = Set(inputs)
        return stateChangelogTopics.filter { !read.contains($0.name) }
    }
}

extension Array {
    /// Returns the element at an index from a request or record, or nil if the index is out of range.
    fileprivate subscript(at index: Int16) -> Element? {
        indices.contains(Int(index)) ? self[Int(index)] : nil
    }
}
