internal import Model

/// The reconciliation state of a member. The raw values are the codes in streams group records. Consumer and share
/// group records use `consumerRecordCode`.
enum MemberReconciliationState: Int8, Sendable {
    /// The member is fully reconciled at its epoch.
    case stable = 1
    /// The member must revoke partitions before it can advance to the next epoch.
    case unrevoked = 2
    /// The member is at the target epoch and waits for other members to revoke partitions.
    case unreleased = 3

    /// The code of this state in the current assignment record of a consumer or share group member.
    var consumerRecordCode: Int8 {
        switch self {
        case .stable: 0
        case .unrevoked: 1
        case .unreleased: 2
        }
    }

    /// Decodes a member's reconciliation state from the numeric state code in a consumer group record.
    ///
    /// - Parameter isRevoking: True if the member has partitions pending revocation. Such a member is always in the
    ///   state `unrevoked`, so `code` is then ignored.
    init(consumerRecordCode code: Int8, isRevoking: Bool) {
        if isRevoking {
            self = .unrevoked
        } else {
            self = code == Self.unreleased.consumerRecordCode ? .unreleased : .stable
        }
    }
}

/// The partitions or tasks of one member.
protocol MemberAssignment: Equatable, Sendable {
    /// Creates an empty assignment.
    init()
}

extension PartitionSet: MemberAssignment {}
extension StreamsTasks: MemberAssignment {}

/// A member of a consumer or streams group. It may be static, and it reaches its target assignment in steps, because it
/// must revoke a partition or task before another member receives it.
protocol ReconcilingMember: Sendable {
    associatedtype Assignment: MemberAssignment
    /// A single partition or task.
    associatedtype Unit: Hashable

    var id: Identifier { get }
    var instanceID: Identifier? { get }
    var epoch: Int32 { get set }
    var previousEpoch: Int32 { get set }
    var state: MemberReconciliationState { get set }
    var revoking: Assignment { get set }
    var assignmentEpochs: [Unit: Int32] { get set }

    /// True if a joining member with the same instance ID and another member ID may replace this static member.
    var isReplaceable: Bool { get }

    /// Returns a copy of this static member with a new member ID.
    func withMemberID(_ id: Identifier) -> Self
}

extension ReconcilingMember {
    var hasLeftTemporarily: Bool { epoch == MemberEpoch.temporaryLeave }

    /// The member's epoch, or nil while the member revokes partitions or waits for partitions.
    var settledEpoch: Int32? { state == .stable || hasLeftTemporarily ? epoch : nil }

    /// Returns a copy of this static member, marked as having left temporarily. The member keeps its assignment and has
    /// nothing to revoke.
    func afterTemporaryLeave() -> Self {
        var next = self
        next.previousEpoch = epoch
        next.epoch = MemberEpoch.temporaryLeave
        next.state = .stable
        next.revoking = Assignment()
        next.assignmentEpochs = assignmentEpochs.mapValues { _ in 0 }
        return next
    }

    /// Returns true if the member has owned the partition or task continuously since epoch `old`. It may then commit
    /// offsets for it with that older epoch (KIP-1251).
    func hasOwned(_ unit: Unit, sinceEpoch old: Int32) -> Bool {
        assignmentEpochs[unit].map { $0 <= old } ?? false
    }
}
