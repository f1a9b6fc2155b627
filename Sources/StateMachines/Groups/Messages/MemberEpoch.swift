/// The member epochs that have a special meaning in the heartbeats of consumer, share and streams groups.
enum MemberEpoch {
    /// The epoch with which a member leaves.
    static let leave: Int32 = -1
    /// The epoch with which a static member leaves temporarily and keeps its assignment (KIP-345).
    static let temporaryLeave: Int32 = -2
}
