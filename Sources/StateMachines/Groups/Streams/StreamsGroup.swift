internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model

/// The group of a Kafka Streams application (KIP-1071). The coordinator stores the topology and assigns its tasks.
///
/// Epochs, target assignments and reconciliation work as in `ConsumerGroup`, with these differences:
///
/// - The unit of assignment is a task. Each task is active on one member; others may have it as a standby.
/// - Members are threads, and the threads of a process share state directories. A process therefore has each task in at
///   most one role.
/// - The first member provides the **topology**. Tasks are assigned once all its topics exist (see
///   `ConfiguredTopology`). Until then the group is not ready and no member has tasks.
///
/// ```
///   empty ─► not ready ─► assigning (group epoch > target epoch) ─► reconciling ─► stable
/// ```
///
/// Invariant: a task is active on at most one member. A task counts as active until its revocation is confirmed.
///
/// The coordinator makes every change on a working copy of the group, and the cost of copying does not depend on the
/// number of members (see `StreamsGroupDraft`).
struct StreamsGroup: ReconcilingGroup {
    typealias RecordFactory = StreamsGroupRecordFactory

    /// A member that has a task assigned or pending revocation.
    struct TaskOwner: Equatable, Sendable {
        let member: Identifier
        let isActive: Bool
    }

    let id: Identifier
    var epoch: Int32 = 0
    /// The hash of the topology's topic metadata at this epoch.
    var metadataHash: Int64 = 0
    /// The epoch of the topology whose topics were validated at this group epoch, or -1 if any of its topics was
    /// invalid.
    var validatedEpoch: Int32 = -1
    /// The task assignment configuration at this group epoch, as stored in the group metadata record.
    var assignmentConfig: [Identifier: Identifier] = [:]
    private(set) var topology: StreamsGroupTopologyValue?
    /// The topology's source, repartition and changelog topics.
    private(set) var topics: Set<Identifier> = []
    private(set) var members = PersistentMap<Identifier, StreamsMember>()
    private(set) var settledEpochs = MemberCounts<Int32>()
    var staticMembers = PersistentMap<Identifier, Identifier>()
    var targetEpoch: Int32 = 0
    /// The time at which the target assignment was computed.
    var targetTime: Timestamp?
    var target = PersistentMap<Identifier, StreamsTasks>()
    private(set) var holders = PersistentMap<TaskID, [TaskOwner]>()
    /// The endpoint information epoch, kept in memory only. It increases whenever a member's endpoint, or the tasks
    /// served at an endpoint, change.
    var endpointEpoch: Int32 = 0

    init(id: Identifier) { self.id = id }

    // MARK: Queries

    /// Kafka's name for the group state, such as `Reconciling` or `Stable`.
    var state: String {
        if members.isEmpty { return "Empty" }
        guard let topology, topology.epoch == validatedEpoch else { return "NotReady" }
        if epoch > targetEpoch { return "Assigning" }
        return areAllReconciled ? "Stable" : "Reconciling"
    }

    /// True if the target assignment contains no tasks, so replacing it would disrupt no member.
    var hasEmptyTarget: Bool { target.allSatisfy { $0.value.isEmpty } }

    /// Returns an FNV-1a hash of the names, IDs and partition counts of the topology's topics.
    func hash(of image: MetadataImage) -> Int64 {
        var hash = FNV1a()
        for topic in topics.sorted().compactMap({ image.topic(named: $0) }) {
            hash.combine(bytes: topic.name.utf8)
            hash.combine(topic.id.uuid.high)
            hash.combine(topic.id.uuid.low)
            hash.combine(UInt64(topic.partitionCount))
        }
        return Int64(bitPattern: hash.value)
    }

    /// The tasks that read a partition of a topic.
    func tasks(reading topic: Identifier, _ partition: Int32) -> [TaskID] {
        (topology?.subtopologies ?? []).filter { $0.reads(topic) }
            .map { TaskID($0.subtopologyID, partition) }
    }

    // MARK: Replay

    static func logRecord(_ record: StreamsGroupRecord) -> GroupRecord { .streams(record) }

    mutating func replay(_ record: StreamsGroupRecord) {
        switch record {
        case .group(_, let value):
            epoch = value?.epoch ?? epoch
            metadataHash = value?.metadataHash ?? metadataHash
            validatedEpoch = value?.validatedTopologyEpoch ?? -1
            assignmentConfig = [:]
            for choice in value?.lastAssignmentConfigs ?? [] {
                assignmentConfig[choice.key] = choice.value
            }
        case .member(let key, let value): replayMember(key.memberID, value)
        case .target(_, let value):
            targetEpoch = value?.assignmentEpoch ?? -1
            targetTime = value.map { Timestamp($0.assignmentTimestamp) }
        case .targetMember(let key, let value): target[key.memberID] = value.map(StreamsTasks.init)
        case .current(let key, let value): replayCurrent(key.memberID, value)
        case .topology(_, let value):
            topology = value
            // Copy the description, so that it does not retain the buffer from which the log was loaded.
            topology?.encodedDescription = value?.encodedDescription?.detached()
            topics = value?.topics ?? []
        }
    }

    private mutating func replayMember(
        _ memberID: Identifier, _ value: StreamsGroupMemberMetadataValue?
    ) {
        let before = members[memberID]
        if let instance = before?.instanceID, staticMembers[instance] == memberID {
            staticMembers[instance] = nil
        }
        guard let value else {
            if let before {
                release(before)
                if before.endpoint != nil { endpointEpoch &+= 1 }
            }
            store(nil, as: memberID)
            return
        }
        var member = before ?? StreamsMember(id: memberID)
        member.apply(value)
        if member.endpoint != before?.endpoint { endpointEpoch &+= 1 }
        if let instance = member.instanceID { staticMembers[instance] = memberID }
        store(member, as: memberID)
    }

    /// Replays a member's current assignment record.
    private mutating func replayCurrent(
        _ memberID: Identifier, _ value: StreamsGroupCurrentMemberAssignmentValue?
    ) {
        // After compaction, this record may precede the member's metadata record.
        guard var member = members[memberID] ?? value.map({ _ in StreamsMember(id: memberID) })
        else { return }
        release(member)
        let before = member.assigned
        member.apply(value)
        for task in member.assigned.all.union(member.revoking.all) {
            let isActive =
                member.assigned.active.contains(task) || member.revoking.active.contains(task)
            holders[task] =
                (holders[task] ?? []) + [TaskOwner(member: memberID, isActive: isActive)]
        }
        if member.endpoint != nil, member.assigned != before { endpointEpoch &+= 1 }
        store(member, as: memberID)
    }

    /// Adds, replaces or removes a member, and updates the counts of the members.
    private mutating func store(_ member: StreamsMember?, as memberID: Identifier) {
        settledEpochs.replace(members[memberID]?.settledEpoch, with: member?.settledEpoch)
        members[memberID] = member
    }

    private mutating func release(_ member: StreamsMember) {
        for task in member.assigned.all.union(member.revoking.all) {
            let left = (holders[task] ?? []).filter { $0.member != member.id }
            holders[task] = left.isEmpty ? nil : left
        }
    }
}

extension StreamsGroupTopologyValue {
    /// The source, repartition and changelog topics of all subtopologies.
    fileprivate var topics: Set<Identifier> {
        var names: Set<Identifier> = []
        for part in subtopologies {
            names.formUnion(part.sourceTopics)
            names.formUnion(part.repartitionSourceTopics.map(\.name))
            names.formUnion(part.stateChangelogTopics.map(\.name))
        }
        return names
    }
}

extension StreamsGroupTopologyValue.Subtopology {
    /// The subtopology's input topics, whose partitions determine its tasks.
    var inputs: [Identifier] { sourceTopics + repartitionSourceTopics.map(\.name) }

    fileprivate func reads(_ topic: Identifier) -> Bool {
        sourceTopics.contains(topic) || repartitionSourceTopics.contains { $0.name == topic }
    }
}
