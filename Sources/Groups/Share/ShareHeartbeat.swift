public import Model

/// A heartbeat of a member of a share group: it joins, stays, or leaves (KIP-932). It is answered as one of a consumer
/// group.
public struct ShareHeartbeat: Equatable, Sendable {
    public let groupID: Identifier
    public var memberID: Identifier = ""
    public var epoch: Int32 = 0
    public var client = GroupClient(id: "", host: "")
    /// Nil where it has not changed, as in all that follow.
    public var rackID: Identifier?
    public var topics: [Identifier]?

    /// The epoch with which a member leaves.
    static let leaveEpoch: Int32 = -1

    public init(_ groupID: Identifier) { self.groupID = groupID }

    var isJoining: Bool { epoch == 0 }

    /// Everything is said, so everything is answered.
    var isFull: Bool { isJoining || topics != nil }

    /// What is wrong with the request whatever the group; nil if nothing is.
    var fault: ConsumerHeartbeatReply? {
        func invalid(_ text: String) -> ConsumerHeartbeatReply { .failure(.invalidRequest, text) }
        if memberID.isEmpty { return invalid("MemberId can't be empty.") }
        if groupID.isEmpty { return invalid("GroupId can't be empty.") }
        if rackID?.isEmpty == true { return invalid("RackId can't be empty.") }
        if isJoining, topics?.isEmpty != false {
            return invalid("SubscribedTopicNames must be set in first request.")
        }
        return epoch < Self.leaveEpoch ? invalid("MemberEpoch is invalid.") : nil
    }
}
