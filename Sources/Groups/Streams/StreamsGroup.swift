internal import InternalRecords
internal import Metadata
internal import Model

/// A group of Kafka Streams applications (KIP-1071): the coordinator knows their topology, and shares its tasks out.
///
/// Epochs, targets and members that walk to them by themselves are as in a `ConsumerGroup`. What differs:
///
/// - What is shared out are tasks. Each is active at one member; others may keep copies of its state.
/// - Members are threads of processes, which share directories: a process has a task once, in whatever role.
/// - The **topology** is what the first member brings. Tasks are given out when all its topics are there
///   (see `TopologyPlan`); until then the group is not ready, and nobody has any.
///
/// ```
///   empty ─► not ready ─► assigning (group epoch > target epoch) ─► reconciling ─► stable
/// ```
///
/// Invariant: a task is active at one member at most, counting those who have been told to give it up and have not said
/// that they did.
///
/// A copy costs the same whatever the group's size: each decision is made on one (see `StreamsDraft`).
struct StreamsGroup: Sendable {
    /// Who has a task, or has not given it up yet.
    struct Holder: Equatable, Sendable {
        let member: Identifier
        let isActive: Bool
    }

    let id: Identifier
    var epoch: Int32 = 0
    /// What the topics looked like at this epoch.
    var metadataHash: Int64 = 0
    /// The topology whose topics were all there at this epoch; -1 for none.
    var validatedEpoch: Int32 = -1
    /// What the tasks were shared out by, as it is stored.
    var choices: [Identifier: Identifier] = [:]
    private(set) var topology: StreamsGroupTopologyValue?
    /// The topics that the topology reads, and those that it keeps for itself.
    private(set) var topics: Set<Identifier> = []
    var members = PersistentMap<Identifier, StreamsMember>()
    var staticMembers = PersistentMap<Identifier, Identifier>()
    var targetEpoch: Int32 = 0
    /// When the target was made.
    var targetTime: Timestamp?
    var target = PersistentMap<Identifier, StreamsTasks>()
    private(set) var holders = PersistentMap<TaskID, [Holder]>()
    /// Rises whenever something else is to be found at the members' endpoints. Not stored.
    var endpointEpoch: Int32 = 0

    init(id: Identifier) { self.id = id }

    // MARK: Queries

    /// Members in the order of their ids.
    var membersInOrder: [StreamsMember] { members.values }

    /// Kafka's name of the state.
    var state: String {
        if members.isEmpty { return "Empty" }
        guard let topology, topology.epoch == validatedEpoch else { return "NotReady" }
        if epoch > targetEpoch { return "Assigning" }
        return members.allSatisfy { isReconciled($0.value) } ? "Stable" : "Reconciling"
    }

    private func isReconciled(_ member: StreamsMember) -> Bool {
        member.isAway || (member.state == .stable && member.epoch == targetEpoch)
    }

    /// Whether nobody has anything, so that nobody is disturbed.
    var isIdle: Bool { target.allSatisfy { $0.value.isEmpty } }

    /// What the topology's topics look like, in one number: FNV-1a over names, ids and partitions.
    func hash(of image: MetadataImage) -> Int64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        func mix(_ number: UInt64) { hash = (hash ^ number) &* 0x100_0000_01b3 }
        for topic in topics.sorted().compactMap({ image.topic(named: $0) }) {
            for byte in topic.name.utf8 { mix(UInt64(byte)) }
            mix(topic.id.uuid.high)
            mix(topic.id.uuid.low)
            mix(UInt64(topic.partitionCount))
        }
        return Int64(bitPattern: hash)
    }

    /// The tasks that read a partition of a topic.
    func tasks(reading topic: Identifier, _ partition: Int32) -> [TaskID] {
        (topology?.subtopologies ?? []).filter { $0.reads(topic) }
            .map { TaskID($0.subtopologyID, partition) }
    }

    // MARK: Replay

    mutating func replay(_ record: StreamsGroupRecord) {
        switch record {
        case .group(_, let value):
            epoch = value?.epoch ?? epoch
            metadataHash = value?.metadataHash ?? metadataHash
            validatedEpoch = value?.validatedTopologyEpoch ?? -1
            choices = [:]
            for choice in value?.lastAssignmentConfigs ?? [] { choices[choice.key] = choice.value }
        case .member(let key, let value): replayMember(key.memberID, value)
        case .target(_, let value):
            targetEpoch = value?.assignmentEpoch ?? -1
            targetTime = value.map { Timestamp($0.assignmentTimestamp) }
        case .targetMember(let key, let value): target[key.memberID] = value.map(StreamsTasks.init)
        case .current(let key, let value): replayCurrent(key.memberID, value)
        case .topology(_, let value):
            topology = value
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
            members[memberID] = nil
            return
        }
        var member = before ?? StreamsMember(id: memberID)
        member.take(value)
        if member.endpoint != before?.endpoint { endpointEpoch &+= 1 }
        if let instance = member.instanceID { staticMembers[instance] = memberID }
        members[memberID] = member
    }

    /// What a member has, and how far it is.
    private mutating func replayCurrent(
        _ memberID: Identifier, _ value: StreamsGroupCurrentMemberAssignmentValue?
    ) {
        // Compaction may have left what it has before what it says of itself.
        guard var member = members[memberID] ?? value.map({ _ in StreamsMember(id: memberID) })
        else { return }
        release(member)
        let before = member.assigned
        member.take(value)
        for task in member.assigned.all.union(member.revoking.all) {
            let isActive =
                member.assigned.active.contains(task) || member.revoking.active.contains(task)
            holders[task] = (holders[task] ?? []) + [Holder(member: memberID, isActive: isActive)]
        }
        if member.endpoint != nil, member.assigned != before { endpointEpoch &+= 1 }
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
    /// All topics that it needs.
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
    /// The topics whose partitions make its tasks.
    var inputs: [Identifier] { sourceTopics + repartitionSourceTopics.map(\.name) }

    fileprivate func reads(_ topic: Identifier) -> Bool {
        sourceTopics.contains(topic) || repartitionSourceTopics.contains { $0.name == topic }
    }
}
