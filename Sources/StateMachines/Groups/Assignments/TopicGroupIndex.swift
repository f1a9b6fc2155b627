internal import Model

/// The groups that use each topic. With this index, a change of one topic does not visit the other groups.
struct TopicGroupIndex<Topic: Hashable & Sendable>: Sendable {
    private var groups: [Topic: Set<Identifier>] = [:]

    /// The topics that any group uses, in no particular order.
    var topics: [Topic] { Array(groups.keys) }

    /// Returns the groups that use any of the topics, in ascending order.
    func groups(using topics: some Sequence<Topic>) -> [Identifier] {
        topics.reduce(into: Set()) { $0.formUnion(groups[$1] ?? []) }.sorted()
    }

    mutating func set(_ group: Identifier, uses topic: Topic, _ isUsed: Bool) {
        if isUsed {
            groups[topic, default: []].insert(group)
        } else {
            groups[topic]?.remove(group)
            if groups[topic]?.isEmpty == true { groups[topic] = nil }
        }
    }

    /// Records that the topics of a group have changed from `old` to `new`.
    mutating func replace(_ old: Set<Topic>, with new: Set<Topic>, of group: Identifier) {
        for topic in old.symmetricDifference(new) { set(group, uses: topic, new.contains(topic)) }
    }
}
