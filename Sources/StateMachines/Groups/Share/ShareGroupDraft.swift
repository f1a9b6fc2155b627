internal import InternalRecords
internal import Metadata
internal import Model

typealias ShareGroupDraft = GroupDraft<ShareGroup>

/// Epoch and target assignment changes of a share group.
extension ShareGroupDraft {
    /// Bumps the group epoch after a change of members, subscriptions, topics or assignable partitions.
    mutating func bumpEpoch(_ image: MetadataImage) {
        let epoch = group.epoch == .max ? 1 : group.epoch + 1
        add(
            ShareGroupRecordFactory.groupEpochRecord(
                group.id, epoch: epoch, hash: group.hash(of: image)))
    }

    /// Computes the target assignment for the current epoch if it is missing. If the assignment interval has not
    /// elapsed yet, sets a timer instead (KIP-1263). The interval does not apply if the previous target is empty.
    mutating func updateTargetAssignmentIfDue(
        _ image: MetadataImage, _ context: inout GroupEventContext
    ) {
        guard group.epoch > group.targetEpoch else { return }
        let wait = group.hasEmptyTarget ? .zero : group.timeUntilNextAssignment(image, context)
        if wait > .zero {
            context.setTimer(.shareTarget(group: group.id), at: context.now + wait)
        } else {
            updateTargetAssignment(image, context)
        }
    }

    private mutating func updateTargetAssignment(
        _ image: MetadataImage, _ context: GroupEventContext
    ) {
        let members = group.sortedMembers.map { member in
            AssignableMember(
                id: member.id, instanceID: nil, rack: member.rackID,
                topics: Set(member.topics.compactMap { image.topic(named: $0)?.id }),
                current: group.target[member.id] ?? PartitionSet())
        }
        let shares = SimpleAssignor(members, group.assignable(in: image)).result
        for (member, share) in zip(members, shares) where group.target[member.id] != share {
            add(ShareGroupRecordFactory.target(group.id, of: member.id, share))
        }
        add(ShareGroupRecordFactory.target(group.id, epoch: group.epoch, at: context.time))
    }
}

extension ShareGroup {
    /// Returns the time until the assignment interval allows the next target assignment.
    func timeUntilNextAssignment(_ image: MetadataImage, _ context: GroupEventContext) -> Duration {
        EffectiveGroupTimings(of: id, image, context.settings.share).timeUntilNextAssignment(
            after: targetTime, at: context.time)
    }
}
