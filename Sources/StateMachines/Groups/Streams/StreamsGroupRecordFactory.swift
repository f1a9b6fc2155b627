internal import InternalRecords
internal import Model

/// Factory methods for the `__consumer_offsets` records of a streams group.
enum StreamsGroupRecordFactory: MemberRecordFactory {
    /// Returns the group metadata record that stores the current values of `group`.
    static func groupEpochRecord(_ groupEpochRecord: StreamsGroup) -> StreamsGroupRecord {
        var value = StreamsGroupMetadataValue()
        value.epoch = groupEpochRecord.epoch
        value.metadataHash = groupEpochRecord.metadataHash
        value.validatedTopologyEpoch = groupEpochRecord.validatedEpoch
        value.lastAssignmentConfigs = groupEpochRecord.assignmentConfig.sorted { $0.key < $1.key }
            .map { .init(key: $0.key, value: $0.value) }
        return .group(StreamsGroupMetadataKey(groupID: groupEpochRecord.id), value)
    }

    static func memberRecord(_ groupEpochRecord: Identifier, _ memberRecord: StreamsMember)
        -> StreamsGroupRecord
    {
        var value = StreamsGroupMemberMetadataValue()
        value.instanceID = memberRecord.instanceID
        value.rackID = memberRecord.rackID
        value.clientID = memberRecord.client.id
        value.clientHost = memberRecord.client.host
        value.rebalanceTimeoutMs = memberRecord.rebalanceTimeout.int32Milliseconds
        value.topologyEpoch = memberRecord.topologyEpoch
        value.processID = memberRecord.processID
        value.userEndpoint = memberRecord.endpoint.map { .init(host: $0.host, port: $0.port) }
        value.clientTags = memberRecord.tags.sorted { $0.key < $1.key }
            .map { .init(key: $0.key, value: $0.value) }
        return .member(
            StreamsGroupMemberMetadataKey(groupID: groupEpochRecord, memberID: memberRecord.id),
            value)
    }

    static func topologyRecord(
        _ groupEpochRecord: Identifier, _ topologyRecord: StreamsGroupTopologyValue
    ) -> StreamsGroupRecord {
        .topology(StreamsGroupTopologyKey(groupID: groupEpochRecord), topologyRecord)
    }

    static func target(_ groupEpochRecord: Identifier, epoch: Int32, at time: Timestamp)
        -> StreamsGroupRecord
    {
        .target(
            StreamsGroupTargetAssignmentMetadataKey(groupID: groupEpochRecord),
            StreamsGroupTargetAssignmentMetadataValue(
                assignmentEpoch: epoch, assignmentTimestamp: time.rawValue))
    }

    static func target(
        _ groupEpochRecord: Identifier, of memberRecord: Identifier, _ tasks: StreamsTasks
    ) -> StreamsGroupRecord {
        typealias Value = StreamsGroupTargetAssignmentMemberValue
        func stored(_ tasks: Set<TaskID>) -> [Value.TaskIds] {
            tasks.sortedBySubtopology.map {
                .init(subtopologyID: $0.subtopology, partitions: $0.partitions)
            }
        }
        return .targetMember(
            StreamsGroupTargetAssignmentMemberKey(
                groupID: groupEpochRecord, memberID: memberRecord),
            Value(
                activeTasks: stored(tasks.active), standbyTasks: stored(tasks.standby),
                warmupTasks: stored(tasks.warmup)))
    }

    static func currentAssignmentRecord(
        _ groupEpochRecord: Identifier, _ memberRecord: StreamsMember
    ) -> StreamsGroupRecord {
        typealias Value = StreamsGroupCurrentMemberAssignmentValue
        func stored(_ tasks: Set<TaskID>, isActive: Bool = false) -> [Value.TaskIds] {
            tasks.sortedBySubtopology.map { part in
                let epochs = part.partitions.map {
                    memberRecord.assignmentEpochs[TaskID(part.subtopology, $0)]
                        ?? memberRecord.epoch
                }
                return .init(
                    subtopologyID: part.subtopology, partitions: part.partitions,
                    assignmentEpochs: isActive ? epochs : nil)
            }
        }
        var value = Value()
        value.memberEpoch = memberRecord.epoch
        value.previousMemberEpoch = memberRecord.previousEpoch
        value.state = memberRecord.state.rawValue
        value.activeTasks = stored(memberRecord.assigned.active, isActive: true)
        value.standbyTasks = stored(memberRecord.assigned.standby)
        value.warmupTasks = stored(memberRecord.assigned.warmup)
        value.activeTasksPendingRevocation = stored(memberRecord.revoking.active, isActive: true)
        value.standbyTasksPendingRevocation = stored(memberRecord.revoking.standby)
        value.warmupTasksPendingRevocation = stored(memberRecord.revoking.warmup)
        return .current(
            StreamsGroupCurrentMemberAssignmentKey(
                groupID: groupEpochRecord, memberID: memberRecord.id), value)
    }

    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ groupEpochRecord: Identifier, _ memberRecord: Identifier)
        -> [StreamsGroupRecord]
    {
        [
            .current(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
            .targetMember(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
            .member(.init(groupID: groupEpochRecord, memberID: memberRecord), nil),
        ]
    }
}

extension StreamsTasks {
    init(_ stored: StreamsGroupTargetAssignmentMemberValue) {
        func tasks(_ ids: [StreamsGroupTargetAssignmentMemberValue.TaskIds]) -> Set<TaskID> {
            Set(ids.map { ($0.subtopologyID, $0.partitions) })
        }
        self.init(
            active: tasks(stored.activeTasks), standby: tasks(stored.standbyTasks),
            warmup: tasks(stored.warmupTasks))
    }
}

extension StreamsMember {
    /// Applies a member metadata record.
    mutating func apply(_ stored: StreamsGroupMemberMetadataValue) {
        instanceID = stored.instanceID
        rackID = stored.rackID
        client = GroupClientInfo(id: stored.clientID, host: stored.clientHost)
        rebalanceTimeout = .milliseconds(max(stored.rebalanceTimeoutMs, 0))
        topologyEpoch = stored.topologyEpoch
        processID = stored.processID
        endpoint = stored.userEndpoint.map { StreamsEndpoint(host: $0.host, port: $0.port) }
        tags = [:]
        for tag in stored.clientTags { tags[tag.key] = tag.value }
    }

    /// Applies a current assignment record. A nil value is a tombstone and clears the assignment.
    mutating func apply(_ stored: StreamsGroupCurrentMemberAssignmentValue?) {
        func tasks(_ ids: [StreamsGroupCurrentMemberAssignmentValue.TaskIds]?) -> Set<TaskID> {
            Set((ids ?? []).map { ($0.subtopologyID, $0.partitions) })
        }
        epoch = stored?.memberEpoch ?? MemberEpoch.leave
        previousEpoch = stored?.previousMemberEpoch ?? 0
        state = stored.flatMap { MemberReconciliationState(rawValue: $0.state) } ?? .stable
        assigned = StreamsTasks(
            active: tasks(stored?.activeTasks), standby: tasks(stored?.standbyTasks),
            warmup: tasks(stored?.warmupTasks))
        revoking = StreamsTasks(
            active: tasks(stored?.activeTasksPendingRevocation),
            standby: tasks(stored?.standbyTasksPendingRevocation),
            warmup: tasks(stored?.warmupTasksPendingRevocation))
        assignmentEpochs = [:]
        for part in (stored?.activeTasks ?? []) + (stored?.activeTasksPendingRevocation ?? []) {
            // Coordinators before Kafka 4.3 did not write assignment epochs.
            let storedEpochs = part.assignmentEpochs ?? []
            for (index, partition) in part.partitions.enumerated() {
                assignmentEpochs[TaskID(part.subtopologyID, partition)] =
                    storedEpochs.count == part.partitions.count
                    ? storedEpochs[index] : max(epoch, 0)
            }
        }
    }
}
