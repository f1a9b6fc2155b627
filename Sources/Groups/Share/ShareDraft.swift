internal import InternalRecords
internal import Metadata
internal import Model

/// A working copy of a share group that collects records to write. Each record is replayed on the copy, so later
/// decisions see its result. The real group changes only after the driver appends the records.
struct ShareDraft {
    private(set) var group: ShareGroup
    private(set) var records: [GroupRecord] = []

    init(_ group: ShareGroup) { self.group = group }

    mutating func add(_ record: ShareGroupRecord) {
        records.append(.share(record))
        group.replay(record)
    }

    /// Bumps the group epoch after a change of members, subscriptions or assignable partitions. The new target
    /// assignment is computed once the assignment interval has elapsed.
    mutating func bump(_ image: MetadataImage, _ turn: inout Turn) {
        let epoch = group.epoch == .max ? 1 : group.epoch + 1
        let hash = group.hash(of: group.assignable(in: image))
        add(ShareRecords.group(group.id, epoch: epoch, hash: hash))
        retargetIfDue(image, &turn)
    }

    /// Bumps the group epoch if the group has members and its assignable partitions have changed.
    mutating func bumpIfChanged(_ image: MetadataImage, _ turn: inout Turn) {
        guard !group.members.isEmpty,
            group.hash(of: group.assignable(in: image)) != group.assignableHash
        else { return }
        bump(image, &turn)
    }

    /// Computes the target assignment for the current epoch if it is missing. If the assignment interval has not
    /// elapsed yet, sets a timer instead (KIP-1263). The interval does not apply if the previous target is empty.
    mutating func retargetIfDue(_ image: MetadataImage, _ turn: inout Turn) {
        guard group.epoch > group.targetEpoch else { return }
        let wait = group.isIdle ? .zero : group.timeToTarget(image, turn)
        if wait > .zero {
            turn.wake(.shareTarget(group: group.id), at: turn.now + wait)
        } else {
            retarget(image, turn)
        }
    }

    private mutating func retarget(_ image: MetadataImage, _ turn: Turn) {
        let members = group.membersInOrder.map { member in
            AssignableMember(
                id: member.id, instanceID: nil, rack: member.rackID,
                topics: Set(member.topics.compactMap { image.topic(named: $0)?.id }),
                current: group.target[member.id] ?? PartitionSet())
        }
        let shares = SimpleAssignment(members, group.assignable(in: image)).result
        for (member, share) in zip(members, shares) where group.target[member.id] != share {
            add(ShareRecords.target(group.id, of: member.id, share))
        }
        add(ShareRecords.target(group.id, epoch: group.epoch, at: turn.time))
    }
}

extension ShareGroup {
    /// Returns the time until the assignment interval allows the next target assignment.
    func timeToTarget(_ image: MetadataImage, _ turn: Turn) -> Duration {
        MemberTimes(of: id, image, turn.settings.share).timeToTarget(
            after: targetTime, at: turn.time)
    }
}
