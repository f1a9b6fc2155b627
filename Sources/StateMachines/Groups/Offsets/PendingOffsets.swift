internal import Model

/// The offsets written in open transactions (KIP-98, KIP-447). They take effect when their transaction commits.
struct PendingOffsets: Sendable {
    struct Entry {
        let group: Identifier
        let topicPartition: TopicPartition
        let offset: CommittedOffset
    }

    private var byProducer: [ProducerID: [Identifier: [TopicPartition: CommittedOffset]]] = [:]
    /// The producers that have a pending offset, by group and partition.
    private var producers: [Identifier: [TopicPartition: Set<ProducerID>]] = [:]

    var groupIDs: [Identifier] { Array(producers.keys) }

    func has(_ group: Identifier) -> Bool { producers[group] != nil }

    func has(_ group: Identifier, _ topicPartition: TopicPartition) -> Bool {
        producers[group]?[topicPartition] != nil
    }

    /// Returns the partitions for which the group has pending offsets, in no particular order.
    func topicPartitions(of group: Identifier) -> [TopicPartition] {
        producers[group].map { Array($0.keys) } ?? []
    }

    mutating func add(
        _ offset: CommittedOffset, of group: Identifier, _ topicPartition: TopicPartition,
        by producer: ProducerID
    ) {
        byProducer[producer, default: [:]][group, default: [:]][topicPartition] = offset
        producers[group, default: [:]][topicPartition, default: []].insert(producer)
    }

    /// Discards the pending offsets of all producers for this group and partition.
    mutating func discard(_ group: Identifier, _ topicPartition: TopicPartition) {
        guard let those = producers[group]?.removeValue(forKey: topicPartition) else { return }
        if producers[group]?.isEmpty == true { producers[group] = nil }
        for producer in those {
            byProducer[producer]?[group]?[topicPartition] = nil
            if byProducer[producer]?[group]?.isEmpty == true { byProducer[producer]?[group] = nil }
            if byProducer[producer]?.isEmpty == true { byProducer[producer] = nil }
        }
    }

    /// Removes and returns a producer's pending offsets, sorted by group and partition.
    mutating func take(_ producer: ProducerID) -> [Entry] {
        guard let groups = byProducer.removeValue(forKey: producer) else { return [] }
        var taken: [Entry] = []
        for (group, topicPartitions) in groups.sorted(by: { $0.key < $1.key }) {
            for (topicPartition, offset) in topicPartitions.sorted(by: { $0.key < $1.key }) {
                taken.append(Entry(group: group, topicPartition: topicPartition, offset: offset))
                producers[group]?[topicPartition]?.remove(producer)
                if producers[group]?[topicPartition]?.isEmpty == true {
                    producers[group]?[topicPartition] = nil
                }
            }
            if producers[group]?.isEmpty == true { producers[group] = nil }
        }
        return taken
    }
}
