internal import InternalRecords
internal import Model

/// Factory methods for the `__consumer_offsets` records of a consumer group.
enum ConsumerGroupRecordFactory: MemberRecordFactory {
    static func groupEpochRecord(_ id: Identifier, epoch: Int32, hash: Int64) -> GroupRecord {
        .consumerGroup(
            ConsumerGroupMetadataKey(groupID: id),
            ConsumerGroupMetadataValue(epoch: epoch, metadataHash: hash))
    }

    static func memberRecord(_ groupEpochRecord: Identifier, _ memberRecord: ConsumerMember)
        -> GroupRecord
    {
        var value = ConsumerGroupMemberMetadataValue()
        value.instanceID = memberRecord.instanceID
        value.rackID = memberRecord.rackID
        value.clientID = memberRecord.client.id
        value.clientHost = memberRecord.client.host
        value.subscribedTopicNames = memberRecord.topics
        value.subscribedTopicRegex = memberRecord.pattern
        value.rebalanceTimeoutMs = memberRecord.rebalanceTimeout.int32Milliseconds
        value.serverAssignor = memberRecord.assignor
        value.classicMemberMetadata = memberRecord.classic.map { side in
            var stored = ConsumerGroupMemberMetadataValue.ClassicMemberMetadata()
            stored.sessionTimeoutMs = side.sessionTimeout.int32Milliseconds
            stored.supportedProtocols = side.protocols.map {
                .init(name: $0.name, metadata: $0.metadata)
            }
            return stored
        }
        return .consumerMember(
            ConsumerGroupMemberMetadataKey(groupID: groupEpochRecord, memberID: memberRecord.id),
            value)
    }

    static func target(_ groupEpochRecord: Identifier, epoch: Int32, at time: Timestamp)
        -> GroupRecord
    {
        .consumerTarget(
            ConsumerGroupTargetAssignmentMetadataKey(groupID: groupEpochRecord),
            ConsumerGroupTargetAssignmentMetadataValue(
                assignmentEpoch: epoch, assignmentTimestamp: time.rawValue))
    }

    static func target(
        _ groupEpochRecord: Identifier, of memberRecord: Identifier, _ set: PartitionSet
    )
        -> GroupRecord
    {
        let key = ConsumerGroupTargetAssignmentMemberKey(
            groupID: groupEpochRecord, memberID: memberRecord)
        let stored = set.sortedByTopic.map {
            ConsumerGroupTargetAssignmentMemberValue.TopicPartition(
                topicID: $0.id.uuid, partitions: $0.partitions)
        }
        return .consumerTargetMember(
            key, ConsumerGroupTargetAssignmentMemberValue(topicPartitions: stored))
    }

    static func currentAssignmentRecord(
        _ groupEpochRecord: Identifier, _ memberRecord: ConsumerMember
    ) -> GroupRecord {
        var value = ConsumerGroupCurrentMemberAssignmentValue()
        value.memberEpoch = memberRecord.epoch
        value.previousMemberEpoch = memberRecord.previousEpoch
        value.state = memberRecord.state.consumerRecordCode
        value.assignedPartitions = stored(memberRecord.assigned, memberRecord)
        value.partitionsPendingRevocation = stored(memberRecord.revoking, memberRecord)
        return .consumerCurrent(
            ConsumerGroupCurrentMemberAssignmentKey(
                groupID: groupEpochRecord, memberID: memberRecord.id), value)
    }

    private static func stored(
        _ set: PartitionSet, _ memberRecord: ConsumerMember
    ) -> [ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions] {
        set.sortedByTopic.map { topic in
            var stored = ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions()
            stored.topicID = topic.id.uuid
            stored.partitions = topic.partitions
            stored.assignmentEpochs = topic.partitions.map {
                memberRecord.assignmentEpochs[PartitionKey(topic.id, $0)] ?? memberRecord.epoch
            }
            return stored
        }
    }

    static func regularExpressionRecord(
        _ groupEpochRecord: Identifier, _ text: Identifier, _ resolved: ResolvedRegularExpression?
    ) -> GroupRecord {
        .consumerPattern(
            ConsumerGroupRegularExpressionKey(groupID: groupEpochRecord, regularExpression: text),
            resolved.map {
                ConsumerGroupRegularExpressionValue(
                    topics: $0.topics.sorted(), version: $0.version,
                    timestamp: $0.timestamp.rawValue)
            })
    }

    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ groupEpochRecord: Identifier, _ memberRecord: Identifier)
        -> [GroupRecord]
    {
        [
            .consumerCurrent(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
            .consumerTargetMember(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
            .consumerMember(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
        ]
    }
}
