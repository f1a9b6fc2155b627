internal import Metadata
internal import Model

/// A consumer or streams group. Each partition or active task has one owner, and members may be static (KIP-345).
protocol ReconcilingGroup: ModernGroup where Member: ReconcilingMember {
    associatedtype RecordFactory: MemberRecordFactory
    where RecordFactory.Member == Member, RecordFactory.Record == Record

    /// The member ID of each instance ID.
    var staticMembers: PersistentMap<Identifier, Identifier> { get }
    /// The number of members by their `ReconcilingMember.settledEpoch`.
    var settledEpochs: MemberCounts<Int32> { get }
    var target: PersistentMap<Identifier, Member.Assignment> { get }
}

/// The factory methods for the member and target assignment records of a `ReconcilingGroup`.
protocol MemberRecordFactory {
    associatedtype Member: ReconcilingMember
    associatedtype Record

    /// Returns the member's metadata record.
    static func memberRecord(_ group: Identifier, _ member: Member) -> Record
    /// Returns the member's current assignment record.
    static func currentAssignmentRecord(_ group: Identifier, _ member: Member) -> Record
    /// Returns the member's target assignment record.
    static func target(
        _ group: Identifier, of member: Identifier, _ assignment: Member.Assignment
    )
        -> Record
    /// Returns the target epoch record.
    static func target(_ group: Identifier, epoch: Int32, at time: Timestamp) -> Record
    /// Returns the tombstones that remove a member.
    static func memberTombstones(_ group: Identifier, _ member: Identifier) -> [Record]
}

extension ReconcilingGroup {
    /// True if every member has reached its target assignment or is a static member that left temporarily.
    var areAllReconciled: Bool {
        settledEpochs[targetEpoch] + settledEpochs[MemberEpoch.temporaryLeave] == members.count
    }

    /// Returns true if any current member was in the group when the computation of `target` started.
    func hasAnyMember(in target: TargetAssignment<Member.Assignment>) -> Bool {
        members.contains { target.assignment(of: $0.value.id, $0.value.instanceID) != nil }
    }

    /// Throws unless the instance ID belongs to the static member with this member ID.
    func checkInstance(_ instance: Identifier, is memberID: Identifier) throws(GroupRequestError) {
        guard let known = staticMembers[instance] else {
            throw GroupRequestError(.unknownMemberId, "Instance id \(instance) is unknown.")
        }
        guard known == memberID else {
            throw GroupRequestError(.fencedInstanceId, "The instance id belongs to another member.")
        }
    }
}
