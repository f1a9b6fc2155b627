internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model

/// A share group (KIP-932). Several members may be assigned the same partition, and each record goes to one of them.
///
/// No revocation is needed, so a member moves to its target assignment immediately. Share coordinators store the
/// delivery state of records, and a partition is assigned only after that state is initialized (see
/// `ShareStatePartitionMetadata`).
///
/// The coordinator makes every change on a working copy of the group, and the cost of copying does not depend on the
/// number of members (see `ShareGroupDraft`).
struct ShareGroup: ModernGroup {
    let id: Identifier
    var epoch: Int32 = 0
    /// The hash of the subscribed topics' metadata at this epoch.
    var metadataHash: Int64 = 0
    private(set) var members = PersistentMap<Identifier, ShareMember>()
    /// The number of members that subscribe to each topic.
    private(set) var subscribers = MemberCounts<Identifier>()
    var targetEpoch: Int32 = 0
    /// The time at which the target assignment was computed.
    var targetTime: Timestamp?
    var target = PersistentMap<Identifier, PartitionSet>()
    var states = ShareStatePartitionMetadata()

    init(id: Identifier) { self.id = id }

    // MARK: Queries

    /// Kafka's name for the group state: `Empty` or `Stable`.
    var state: String { members.isEmpty ? "Empty" : "Stable" }

    /// The sorted names of the topics that any member subscribes to.
    var subscribedTopics: [Identifier] { subscribers.values.sorted() }

    /// True if the target assignment contains no partitions, so replacing it would disrupt no member.
    var hasEmptyTarget: Bool { target.allSatisfy { $0.value.isEmpty } }

    /// Returns the subscribed partitions whose share state is initialized.
    func assignable(in image: MetadataImage) -> PartitionSet {
        let topics = Set(
            subscribedTopics.compactMap { image.topic(named: $0) }.map(\.id))
        return states.initialized.inTopics(where: topics.contains)
    }

    /// Returns the partitions of `topics` whose share state is not initialized yet.
    func partitionsWithoutState(of topics: [Identifier], in image: MetadataImage) -> PartitionSet {
        var missing = PartitionSet()
        for topic in topics.compactMap({ image.topic(named: $0) }) {
            let known = states.initialized.byTopic[topic.id] ?? []
            guard known.count < topic.partitionCount else { continue }
            let all = Set(0..<Int32(topic.partitionCount))
            missing.replace(topic.id, by: Array(all.subtracting(known)))
        }
        return missing
    }

    /// Returns an FNV-1a hash of the subscribed topics' IDs and partition counts.
    func hash(of image: MetadataImage) -> Int64 {
        var hash = FNV1a()
        for topic in subscribedTopics.compactMap({ image.topic(named: $0) }) {
            hash.combine(topic.id.uuid.high)
            hash.combine(topic.id.uuid.low)
            hash.combine(UInt64(topic.partitionCount))
        }
        return Int64(bitPattern: hash.value)
    }

    /// Returns true if the subscribed topics have changed since the epoch was bumped, or if the current target
    /// assignment lacks partitions whose share state has been initialized since.
    func needsNewEpoch(_ image: MetadataImage) -> Bool {
        guard hash(of: image) == metadataHash else { return true }
        return epoch == targetEpoch
            && !target.values.reduce(assignable(in: image)) { $0.subtracting($1) }.isEmpty
    }

    /// Returns a copy of the member with the target epoch and target assignment. Topics that the member no longer
    /// subscribes to are left out, because the target may predate the subscription change.
    func reconciled(_ member: ShareMember, _ image: MetadataImage) -> ShareMember {
        var next = member
        let named = Set(member.topics)
        next.assigned = (target[member.id] ?? PartitionSet()).inTopics { id in
            image.topic(id).map { named.contains($0.name) } ?? true
        }
        if next.epoch != targetEpoch {
            next.previousEpoch = member.epoch
            next.epoch = targetEpoch
        }
        return next
    }

    // MARK: Replay

    static func logRecord(_ record: ShareGroupRecord) -> GroupRecord { .share(record) }

    mutating func replay(_ record: ShareGroupRecord) {
        switch record {
        case .group(_, let value):
            epoch = value?.epoch ?? epoch
            metadataHash = value?.metadataHash ?? metadataHash
        case .member(let key, let value):
            let before = members[key.memberID]
            subscribers.replace(before?.topics ?? [], with: value?.subscribedTopicNames ?? [])
            members[key.memberID] = value.map { stored in
                var member = before ?? ShareMember(id: key.memberID)
                member.rackID = stored.rackID
                member.client = GroupClientInfo(id: stored.clientID, host: stored.clientHost)
                member.topics = stored.subscribedTopicNames
                return member
            }
        case .target(_, let value):
            targetEpoch = value?.assignmentEpoch ?? -1
            targetTime = value.map { Timestamp($0.assignmentTimestamp) }
        case .targetMember(let key, let value):
            target[key.memberID] = value.map {
                PartitionSet($0.topicPartitions.map { (TopicID($0.topicID), $0.partitions) })
            }
        case .current(let key, let value):
            // After compaction, this record may precede the member's metadata record.
            let known = members[key.memberID]
            guard var member = known ?? value.map({ _ in ShareMember(id: key.memberID) }) else {
                return
            }
            member.epoch = value?.memberEpoch ?? MemberEpoch.leave
            member.previousEpoch = value?.previousMemberEpoch ?? 0
            member.assigned = PartitionSet(
                (value?.assignedPartitions ?? []).map { (TopicID($0.topicID), $0.partitions) })
            members[key.memberID] = member
        case .states(_, let value):
            states = value.map(ShareStatePartitionMetadata.init) ?? ShareStatePartitionMetadata()
        }
    }
}
