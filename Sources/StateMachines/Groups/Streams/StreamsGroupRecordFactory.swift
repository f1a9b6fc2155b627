internal import InternalRecords
internal import Model

/// Factory methods for the `__consumer_offsets` records of a streams group.
enum StreamsGroupRecordFactory: MemberRecordFactory {
    /// Returns the group metadata record that stores the current values of `group`.
    static func groupEpochRecord(_ group: StreamsGroup) -> StreamsGroupRecord {
        let value = StreamsGroupMetadataValue(
            epoch: group.epoch, metadataHash: group.metadataHash,
            validatedTopologyEpoch: group.validatedEpoch,
            lastAssignmentConfigs: group.assignmentConfig.sorted { $0.key < $1.key }
                .map { .init(key: $0.key, value: $0.value) })
        return .group(StreamsGroupMetadataKey(groupID: group.id), value)
    }

    static func memberRecord(_ group: Identifier, _ member: StreamsMember)
        -> StreamsGroupRecord
    {
        let value = StreamsGroupMemberMetadataValue(
            instanceID: member.instanceID, rackID: member.rackID, clientID: member.client.id,
            clientHost: member.client.host,
            rebalanceTimeoutMs: member.rebalanceTimeout.int32Milliseconds,
            topologyEpoch: member.topologyEpoch, processID: member.processID,
            userEndpoint: member.endpoint.map { .init(host: $0.host, port: $0.port) },
            clientTags: member.tags.sorted { $0.key < $1.key }
                .map { .init(key: $0.key, value: $0.value) })
        return .member(
            StreamsGroupMemberMetadataKey(groupID: group, memberID: member.id),
            value)
    }

    static func topologyRecord(
        _ group: Identifier, _ topology: StreamsGroupTopologyValue
    ) -> StreamsGroupRecord {
        .topology(StreamsGroupTopologyKey(groupID: group), topology)
    }

    static func target(_ group: Identifier, epoch: Int32, at time: Timestamp)
        -> StreamsGroupRecord
    {
        .target(
            StreamsGroupTargetAssignmentMetadataKey(groupID: group),
            StreamsGroupTargetAssignmentMetadataValue(
                assignmentEpoch: epoch, assignmentTimestamp: time.rawValue))
    }

    static func target(
        _ group: Identifier, of member: Identifier, _ tasks: StreamsTasks
    ) -> StreamsGroupRecord {
        typealias Value = StreamsGroupTargetAssignmentMemberValue
        func stored(_ tasks: Set<TaskID>) -> [Value.TaskIds] {
            tasks.sortedBySubtopology.map {
                .init(subtopologyID: $0.subtopology, partitions: $0.partitions)
            }
        }
        return .targetMember(
            StreamsGroupTargetAssignmentMemberKey(
                groupID: group, memberID: member),
            Value(
                activeTasks: stored(tasks.active), standbyTasks: stored(tasks.standby),
                warmupTasks: stored(tasks.warmup)))
    }

    static func currentAssignmentRecord(
        _ group: Identifier, _ member: StreamsMember
    ) -> StreamsGroupRecord {
        typealias Value = StreamsGroupCurrentMemberAssignmentValue
        func stored(_ tasks: Set<TaskID>, isActive: Bool = false) -> [Value.TaskIds] {
            tasks.sortedBySubtopology.map { part in
                let epochs = part.partitions.map {
                    member.assignmentEpochs[TaskID(part.subtopology, $0)]
                        ?? member.epoch
                }
                return .init(
                    subtopologyID: part.subtopology, partitions: part.partitions,
                    assignmentEpochs: isActive ? epochs : nil)
            }
        }
        var value = Value()
        value.memberEpoch = member.epoch
        value.previousMemberEpoch = member.previousEpoch
        value.state = member.state.rawValue
        value.activeTasks = stored(member.assigned.active, isActive: true)
        value.standbyTasks = stored(member.assigned.standby)
        value.warmupTasks = stored(member.assigned.warmup)
        value.activeTasksPendingRevocation = stored(member.revoking.active, isActive: true)
        value.standbyTasksPendingRevocation = stored(member.revoking.standby)
        value.warmupTasksPendingRevocation = stored(member.revoking.warmup)
        return .current(
            StreamsGroupCurrentMemberAssignmentKey(
                groupID: group, memberID: member.id), value)
    }

    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ group: Identifier, _ member: Identifier)
        -> [StreamsGroupRecord]
    {
        [
            .current(.init(groupID: group, memberID: member), nil),
            .targetMember(.init(groupID: group, memberID: member), nil),
            .member(.init(groupID: group, memberID: member), nil),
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
