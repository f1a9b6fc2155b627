internal import Model

// The consumer's detection of deleted and recreated topics, and its queue of the notices that report such events to the
// application (docs/design/client.md).

extension ConsumerStateMachine {
    /// How long a broker may lag behind the others before its metadata counts as current.
    private static let staleMetadataTime = Duration.seconds(5)
    /// The number of queued notices at which further notices of lost records or of departures are dropped.
    private static let noticesMax = 1_000
    /// The maximum number of revoked topics whose IDs the consumer remembers.
    private static let revokedTopicsMax = 10_000

    /// The IDs of the topics to which the positions refer. Topics with an unknown ID are omitted.
    var topicIDs: [Identifier: TopicID] {
        var ids: [Identifier: TopicID] = [:]
        for cursor in cursors where cursor.topicID != .zero {
            ids[cursor.partition.topic] = cursor.topicID
        }
        return ids
    }

    /// Returns true if the partition is assigned and the latest metadata lacks its topic.
    func isTopicMissing(of partition: TopicPartition) -> Bool {
        index(of: partition).map { cursors[$0].missingSince != nil } ?? false
    }

    /// Remembers the topic IDs of partitions that are being revoked. The deletion of a topic causes a rebalance, so
    /// the consumer may see the recreated topic for the first time in a later assignment.
    mutating func rememberTopicIDs(of partitions: Set<TopicPartition>) {
        if revokedTopicIDs.count >= Self.revokedTopicsMax { revokedTopicIDs.removeAll() }
        for cursor in cursors where partitions.contains(cursor.partition) {
            let id = cursor.position == .none ? cursor.formerTopic?.id : cursor.topicID
            if let id, id != .zero { revokedTopicIDs[cursor.partition.topic] = id }
        }
    }

    /// Compares the topic IDs that newly assigned partitions have inherited with the cached metadata.
    mutating func checkReassignedTopics(_ metadata: MetadataCache, now: Instant) {
        if cursors.contains(where: \.isTopicIDInherited) { checkTopics(metadata, now: now) }
    }

    mutating func report(_ notice: ConsumerNotice) {
        events.append(.notice(notice))
        if case .topicRecreated = notice {
            // This notice is never dropped. The partition gets no further notice until the application has received it.
            notices.append(notice)
        } else if notices.count < Self.noticesMax {
            notices.append(notice)
        }
    }

    /// Removes and returns the notices, and starts to read the recreated topics that they announce.
    mutating func takeNotices() -> [ConsumerNotice] {
        guard !notices.isEmpty else { return [] }
        for index in cursors.indices where cursors[index].state == .topicRecreated {
            cursors[index].reset(to: .earliest)
        }
        return exchange(&notices, with: [])
    }

    /// Compares the topic of each partition with a new Metadata response.
    mutating func checkTopics(_ metadata: MetadataCache, now: Instant) {
        var hasRecreatedTopic = false
        for index in cursors.indices {
            guard let id = metadata.topics[cursors[index].partition.topic]?.id else {
                handleMissingTopic(index, now: now)
                continue
            }
            if let former = cursors[index].formerTopic, former.id == id, now < former.until {
                continue
            }
            (cursors[index].missingSince, cursors[index].isTopicDeleted) = (nil, false)
            let isInherited = exchange(&cursors[index].isTopicIDInherited, with: false)
            guard id != .zero, id != cursors[index].topicID else { continue }
            let formerID = exchange(&cursors[index].topicID, with: id)
            let hasPosition = cursors[index].position != .none || cursors[index].lostOffset != nil
            guard formerID != .zero, hasPosition || isInherited else { continue }
            handleRecreatedTopic(index, formerID: formerID, now: now)
            hasRecreatedTopic = true
        }
        if hasRecreatedTopic { recomputeBufferedBytes() }
    }

    private mutating func handleMissingTopic(_ index: Int, now: Instant) {
        let cursor = cursors[index]
        guard cursor.topicID != .zero, !cursor.isTopicDeleted else { return }
        cursors[index].missingSince = cursor.missingSince ?? now
        guard now >= (cursor.missingSince ?? now) + Self.staleMetadataTime else { return }
        cursors[index].isTopicDeleted = true
        report(.topicDeleted(cursor.partition))
    }

    /// Discards the position and the fetched records, which belong to the deleted topic.
    private mutating func handleRecreatedTopic(_ index: Int, formerID: TopicID, now: Instant) {
        let partition = cursors[index].partition
        chunks.removeAll { $0.chunk.partition == partition }
        failures.removeAll { $0.partition == partition }
        cursors[index].reset(to: .none)
        cursors[index].formerTopic = (formerID, now + Self.staleMetadataTime)
        (cursors[index].consumed, cursors[index].notBefore) = (.none, .zero)
        (cursors[index].highWatermark, cursors[index].lastStableOffset) = (.none, .none)
        cursors[index].preferredReplica = nil
        guard configuration.offsetReset != .none else {
            cursors[index].missingPositionError = .topicRecreated(partition)
            return
        }
        cursors[index].state = .topicRecreated
        report(.topicRecreated(partition, formerID: formerID, newID: cursors[index].topicID))
    }
}
