internal import InternalRecords
internal import Metadata
internal import Model

/// A working copy of a group that collects records to write. Each record is replayed on the copy, so later decisions
/// see its result. The original group changes only after the records are appended to the log.
struct GroupDraft<Group: ModernGroup> {
    private(set) var group: Group
    private(set) var records: [GroupRecord]

    /// Creates a working copy of `group`.
    ///
    /// - Parameter records: Records to write before the group's own records.
    init(_ group: Group, after records: [GroupRecord] = []) {
        self.group = group
        self.records = records
    }

    mutating func add(_ record: Group.Record) {
        records.append(Group.logRecord(record))
        group.replay(record)
    }

    mutating func add(_ more: [Group.Record]) {
        for record in more { add(record) }
    }
}

extension GroupDraft where Group: ReconcilingGroup {
    /// Adds a record for each member whose target assignment changed, followed by the target epoch record.
    mutating func applyTarget(
        _ target: TargetAssignment<Group.Member.Assignment>, _ context: GroupEventContext
    ) {
        for member in group.sortedMembers {
            let assignment = target.assignment(of: member.id, member.instanceID) ?? .init()
            guard group.target[member.id] != assignment else { continue }
            add(Group.RecordFactory.target(group.id, of: member.id, assignment))
        }
        add(Group.RecordFactory.target(group.id, epoch: target.epoch, at: context.time))
    }

    /// Transfers a static member's metadata, assignment and target to the member ID with which it rejoined.
    mutating func replaceStaticMember(_ old: Group.Member, to id: Identifier) {
        let target = group.target[old.id] ?? .init()
        if old.id != id { add(Group.RecordFactory.memberTombstones(group.id, old.id)) }
        let member = old.withMemberID(id)
        add(Group.RecordFactory.memberRecord(group.id, member))
        add(Group.RecordFactory.target(group.id, of: id, target))
        add(Group.RecordFactory.currentAssignmentRecord(group.id, member))
    }

    /// Identifies the sender of a heartbeat by its member ID and instance ID. If the sender replaces a static member
    /// (KIP-345), transfers that member's state to it. Throws if the instance ID belongs to another active member.
    mutating func identifyMember(
        _ id: Identifier, instanceID: Identifier?, isJoining: Bool
    ) throws(GroupRequestError) -> HeartbeatSenderKind<Group.Member> {
        if let instanceID, !isJoining { try group.checkInstance(instanceID, is: id) }
        if let instanceID, let known = group.staticMembers[instanceID], known != id {
            guard let old = group.members[known], old.isReplaceable else {
                throw GroupRequestError(
                    .unreleasedInstanceId, "Static member with instance id \(instanceID) is active."
                )
            }
            replaceStaticMember(old, to: id)
            return .replacement
        }
        guard let member = group.members[id] else { return .unknown }
        guard isJoining, member.hasLeftTemporarily else { return .member(member) }
        replaceStaticMember(member, to: id)
        return .replacement
    }
}

/// The relation of a heartbeat's sender to its group.
enum HeartbeatSenderKind<Member> {
    /// The sender is this member of the group.
    case member(Member)
    /// The sender has taken over the state of a static member.
    case replacement
    /// The sender is not a member of the group.
    case unknown
}
