internal import InternalRecords
internal import Model

/// Factory methods for the `__consumer_offsets` records of a consumer group.
enum ConsumerGroupRecordFactory: MemberRecordFactory {
    static func groupEpochRecord(_ id: Identifier, epoch: Int32, hash: Int64) -> GroupRecord {
        .consumerGroup(
            ConsumerGroupMetadataKey(groupID: id),
            ConsumerGroupMetadataValue(epoch: epoch, metadataHash: hash))
    }

    static func memberRecord(_ group: Identifier, _ member: ConsumerMember)
        -> GroupRecord
    {
        let value = ConsumerGroupMemberMetadataValue(
            instanceID: member.instanceID, rackID: member.rackID, clientID: member.client.id,
            clientHost: member.client.host, subscribedTopicNames: member.topics,
            subscribedTopicRegex: member.pattern,
            rebalanceTimeoutMs: member.rebalanceTimeout.int32Milliseconds,
            serverAssignor: member.assignor,
            classicMemberMetadata: member.classic.map { side in
                .init(
                    sessionTimeoutMs: side.sessionTimeout.int32Milliseconds,
                    supportedProtocols: side.protocols.map {
                        .init(name: $0.name, metadata: $0.metadata)
                    })
            })
        return .consumerMember(
            ConsumerGroupMemberMetadataKey(groupID: group, memberID: member.id),
            value)
    }

    static func target(_ group: Identifier, epoch: Int32, at time: Timestamp)
        -> GroupRecord
    {
        .consumerTarget(
            ConsumerGroupTargetAssignmentMetadataKey(groupID: group),
            ConsumerGroupTargetAssignmentMetadataValue(
                assignmentEpoch: epoch, assignmentTimestamp: time.rawValue))
    }

    static func target(
        _ group: Identifier, of member: Identifier, _ set: PartitionSet
    )
        -> GroupRecord
    {
        let key = ConsumerGroupTargetAssignmentMemberKey(
            groupID: group, memberID: member)
        let stored = set.sortedByTopic.map {
            ConsumerGroupTargetAssignmentMemberValue.TopicPartition(
                topicID: $0.id.uuid, partitions: $0.partitions)
        }
        return .consumerTargetMember(
            key, ConsumerGroupTargetAssignmentMemberValue(topicPartitions: stored))
    }

    static func currentAssignmentRecord(
        _ group: Identifier, _ member: ConsumerMember
    ) -> GroupRecord {
        let value = ConsumerGroupCurrentMemberAssignmentValue(
            memberEpoch: member.epoch, previousMemberEpoch: member.previousEpoch,
            state: member.state.consumerRecordCode,
            assignedPartitions: stored(member.assigned, member),
            partitionsPendingRevocation: stored(member.revoking, member))
        return .consumerCurrent(
            ConsumerGroupCurrentMemberAssignmentKey(
                groupID: group, memberID: member.id), value)
    }

    private static func stored(
        _ set: PartitionSet, _ member: ConsumerMember
    ) -> [ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions] {
        set.sortedByTopic.map { topic in
            ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions(
                topicID: topic.id.uuid, partitions: topic.partitions,
                assignmentEpochs: topic.partitions.map {
                    member.assignmentEpochs[PartitionKey(topic.id, $0)] ?? member.epoch
                })
        }
    }

    static func regularExpressionRecord(
        _ group: Identifier, _ text: Identifier, _ resolved: ResolvedRegularExpression?
    ) -> GroupRecord {
        .consumerPattern(
            ConsumerGroupRegularExpressionKey(groupID: group, regularExpression: text),
            resolved.map {
                ConsumerGroupRegularExpressionValue(
                    topics: $0.topics.sorted(), version: $0.version,
                    timestamp: $0.timestamp.rawValue)
            })
    }

    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ group: Identifier, _ member: Identifier)
        -> [GroupRecord]
    {
        [
            .consumerCurrent(.init(groupID: group, memberID: member), nil),
            .consumerTargetMember(.init(groupID: group, memberID: member), nil),
            .consumerMember(.init(groupID: group, memberID: member), nil),
        ]
    }
}
