internal import InternalRecords
internal import Model

/// Factory methods for the `__consumer_offsets` records of a share group.
enum ShareGroupRecordFactory {
    static func groupEpochRecord(_ id: Identifier, epoch: Int32, hash: Int64) -> ShareGroupRecord {
        .group(
            ShareGroupMetadataKey(groupID: id),
            ShareGroupMetadataValue(epoch: epoch, metadataHash: hash))
    }

    static func memberRecord(_ group: Identifier, _ member: ShareMember)
        -> ShareGroupRecord
    {
        let value = ShareGroupMemberMetadataValue(
            rackID: member.rackID, clientID: member.client.id, clientHost: member.client.host,
            subscribedTopicNames: member.topics)
        return .member(
            ShareGroupMemberMetadataKey(groupID: group, memberID: member.id), value
        )
    }

    static func target(_ group: Identifier, epoch: Int32, at time: Timestamp)
        -> ShareGroupRecord
    {
        .target(
            ShareGroupTargetAssignmentMetadataKey(groupID: group),
            ShareGroupTargetAssignmentMetadataValue(
                assignmentEpoch: epoch, assignmentTimestamp: time.rawValue))
    }

    static func target(
        _ group: Identifier, of member: Identifier, _ set: PartitionSet
    ) -> ShareGroupRecord {
        let stored = set.sortedByTopic.map {
            ShareGroupTargetAssignmentMemberValue.TopicPartition(
                topicID: $0.id.uuid, partitions: $0.partitions)
        }
        return .targetMember(
            ShareGroupTargetAssignmentMemberKey(groupID: group, memberID: member),
            ShareGroupTargetAssignmentMemberValue(topicPartitions: stored))
    }

    static func currentAssignmentRecord(_ group: Identifier, _ member: ShareMember)
        -> ShareGroupRecord
    {
        var value = ShareGroupCurrentMemberAssignmentValue()
        value.memberEpoch = member.epoch
        value.previousMemberEpoch = member.previousEpoch
        // Share group members have no revocation phase, so they are always stable.
        value.state = MemberReconciliationState.stable.consumerRecordCode
        value.assignedPartitions = member.assigned.sortedByTopic.map {
            .init(topicID: $0.id.uuid, partitions: $0.partitions)
        }
        return .current(
            ShareGroupCurrentMemberAssignmentKey(
                groupID: group, memberID: member.id), value)
    }

    static func statePartitionMetadataRecord(
        _ group: Identifier, _ metadata: ShareStatePartitionMetadata
    )
        -> ShareGroupRecord
    {
        .states(
            ShareGroupStatePartitionMetadataKey(groupID: group),
            metadata.stored)
    }

    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ group: Identifier, _ member: Identifier)
        -> [ShareGroupRecord]
    {
        [
            .current(.init(groupID: group, memberID: member), nil),
            .targetMember(.init(groupID: group, memberID: member), nil),
            .member(.init(groupID: group, memberID: member), nil),
        ]
    }
}
