internal import InternalRecords
internal import Model

/// Factory methods for the `__consumer_offsets` records of a share group.
enum ShareGroupRecordFactory {
    static func groupEpochRecord(_ id: Identifier, epoch: Int32, hash: Int64) -> ShareGroupRecord {
        .group(
            ShareGroupMetadataKey(groupID: id),
            ShareGroupMetadataValue(epoch: epoch, metadataHash: hash))
    }

    static func memberRecord(_ groupEpochRecord: Identifier, _ memberRecord: ShareMember)
        -> ShareGroupRecord
    {
        var value = ShareGroupMemberMetadataValue()
        value.rackID = memberRecord.rackID
        value.clientID = memberRecord.client.id
        value.clientHost = memberRecord.client.host
        value.subscribedTopicNames = memberRecord.topics
        return .member(
            ShareGroupMemberMetadataKey(groupID: groupEpochRecord, memberID: memberRecord.id), value
        )
    }

    static func target(_ groupEpochRecord: Identifier, epoch: Int32, at time: Timestamp)
        -> ShareGroupRecord
    {
        .target(
            ShareGroupTargetAssignmentMetadataKey(groupID: groupEpochRecord),
            ShareGroupTargetAssignmentMetadataValue(
                assignmentEpoch: epoch, assignmentTimestamp: time.rawValue))
    }

    static func target(
        _ groupEpochRecord: Identifier, of memberRecord: Identifier, _ set: PartitionSet
    ) -> ShareGroupRecord {
        let stored = set.sortedByTopic.map {
            ShareGroupTargetAssignmentMemberValue.TopicPartition(
                topicID: $0.id.uuid, partitions: $0.partitions)
        }
        return .targetMember(
            ShareGroupTargetAssignmentMemberKey(groupID: groupEpochRecord, memberID: memberRecord),
            ShareGroupTargetAssignmentMemberValue(topicPartitions: stored))
    }

    static func currentAssignmentRecord(_ groupEpochRecord: Identifier, _ memberRecord: ShareMember)
        -> ShareGroupRecord
    {
        var value = ShareGroupCurrentMemberAssignmentValue()
        value.memberEpoch = memberRecord.epoch
        value.previousMemberEpoch = memberRecord.previousEpoch
        // Share group members have no revocation phase, so they are always stable.
        value.state = MemberReconciliationState.stable.consumerRecordCode
        value.assignedPartitions = memberRecord.assigned.sortedByTopic.map {
            .init(topicID: $0.id.uuid, partitions: $0.partitions)
        }
        return .current(
            ShareGroupCurrentMemberAssignmentKey(
                groupID: groupEpochRecord, memberID: memberRecord.id), value)
    }

    static func statePartitionMetadataRecord(
        _ groupEpochRecord: Identifier, _ statePartitionMetadataRecord: ShareStatePartitionMetadata
    )
        -> ShareGroupRecord
    {
        .states(
            ShareGroupStatePartitionMetadataKey(groupID: groupEpochRecord),
            statePartitionMetadataRecord.stored)
    }

    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ groupEpochRecord: Identifier, _ memberRecord: Identifier)
        -> [ShareGroupRecord]
    {
        [
            .current(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
            .targetMember(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
            .member(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
        ]
    }
}
