internal import Model

/// The offsets written in open transactions (KIP-98, KIP-447). They take effect when their transaction commits.
struct PendingOffsets: Sendable {
    struct Entry {
        let group: Identifier
        let place: TopicPartition
        let offset: CommittedOffset
    }

    private var byProducer: [ProducerID: [Identifier: [TopicPartition: CommittedOffset]]] = [:]
    /// The producers that have a pending offset, by group and partition.
    private var producers: [Identifier: [TopicPartition: Set<ProducerID>]] = [:]

    var groupIDs: [Identifier] { Array(producers.keys) }

    func has(_ group: Identifier) -> Bool { producers[group] != nil }

    func has(_ group: Identifier, _ place: TopicPartition) -> Bool {
        producers[group]?[place] != nil
    }

    /// Returns the partitions for which the group has pending offsets, in no particular order.
    func places(of group: Identifier) -> [TopicPartition] {
        producers[group].map { Array($0.keys) } ?? []
    }

    mutating func add(
        _ offset: CommittedOffset, of group: Identifier, _ place: TopicPartition,
        by producer: ProducerID
    ) {
        byProducer[producer, default: [:]][group, default: [:]][place] = offset
        producers[group, default: [:]][place, default: []].insert(producer)
    }

    /// Discards the pending offsets of all producers for this group and partition.
    mutating func forget(_ group: Identifier, _ place: TopicPartition) {
        guard let those = producers[group]?.removeValue(forKey: place) else { return }
        if producers[group]?.isEmpty == true { producers[group] = nil }
        for producer in those {
            byProducer[producer]?[group]?[place] = nil
            if byProducer[producer]?[group]?.isEmpty == true { byProducer[producer]?[group] = nil }
            if byProducer[producer]?.isEmpty == true { byProducer[producer] = nil }
        }
    }

    /// Removes and returns a producer's pending offsets, sorted by group and partition.
    mutating func take(_ producer: ProducerID) -> [Entry] {
        guard let groups = byProducer.removeValue(forKey: producer) else { return [] }
        var taken: [Entry] = []
        for (group, places) in groups.sorted(by: { $0.key < $1.key }) {
            for (place, offset) in places.sorted(by: { $0.key < $1.key }) {
                taken.append(Entry(group: group, place: place, offset: offset))
                producers[group]?[place]?.remove(producer)
                if producers[group]?[place]?.isEmpty == true { producers[group]?[place] = nil }
            }
            if producers[group]?.isEmpty == true { producers[group] = nil }
        }
        return taken
    }
}
