public import Model

extension GroupCoordinatorShard {
    /// Returns the result of `offset(of:_:_:_:)` for each partition of one topic. This method looks up the group and
    /// the topic only once.
    public func offsets(
        of group: Identifier, _ topic: Identifier, _ topicID: TopicID?, _ partitions: [Int32]
    ) -> [CommittedOffset?] {
        let stored = offsets.groups[group]?[topic] ?? [:]
        return partitions.map { partition in
            if let found = stored[partition], found.topicID == topicID { return found }
            return offset(of: group, topic, topicID, partition)
        }
    }

    /// Returns true if an open transaction has a pending offset for any partition of the group.
    public func hasUnstableOffsets(_ group: Identifier) -> Bool { offsets.isPending(group) }
}
