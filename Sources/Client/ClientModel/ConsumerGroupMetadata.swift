public import Model

/// The identity of a group member. A transactional offset commit includes it, so that the group coordinator can reject
/// the offsets of a member that has lost its partitions (KIP-447).
public struct ConsumerGroupMetadata: Hashable, Sendable {
    public var groupID: Identifier
    /// The member ID, or an empty string for a consumer that assigns its own partitions.
    public var memberID: Identifier
    /// The generation or member epoch, or -1 for a consumer that assigns its own partitions.
    public var epoch: Int32
    /// The static member ID, if any.
    public var instanceID: Identifier?

    public init(
        groupID: Identifier, memberID: Identifier = "", epoch: Int32 = -1,
        instanceID: Identifier? = nil
    ) {
        self.groupID = groupID
        self.memberID = memberID
        self.epoch = epoch
        self.instanceID = instanceID
    }
}
