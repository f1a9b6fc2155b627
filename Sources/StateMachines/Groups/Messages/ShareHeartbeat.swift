public import Model

/// A ShareGroupHeartbeat request (KIP-932). A member uses it to join, renew its session or leave. The response is a
/// `ConsumerHeartbeatReply`.
public struct ShareHeartbeat: Equatable, Sendable {
    /// The maximum length of a member ID, which is the length of a UUID in its canonical form (KIP-932).
    public static let memberIDBytesMax = 36

    public let groupID: Identifier
    public var memberID: Identifier = ""
    public var epoch: Int32 = 0
    public var client = GroupClientInfo(id: "", host: "")
    /// The member's rack. This field and `topics` are nil if unchanged since the last heartbeat.
    public var rackID: Identifier?
    public var topics: [Identifier]?

    public init(_ groupID: Identifier) { self.groupID = groupID }

    var isJoining: Bool { epoch == 0 }

    /// True for a full (not incremental) heartbeat request. The response to it always includes the member's assignment.
    var isFull: Bool { isJoining || topics != nil }

    /// The error response if the request is invalid regardless of group state; otherwise nil.
    public var validationError: ConsumerHeartbeatReply? {
        func invalid(_ text: String) -> ConsumerHeartbeatReply { .failure(.invalidRequest, text) }
        if memberID.isEmpty { return invalid("MemberId can't be empty.") }
        if memberID.utf8.count > Self.memberIDBytesMax {
            return invalid("MemberId can't be longer than \(Self.memberIDBytesMax) bytes.")
        }
        if groupID.isEmpty { return invalid("GroupId can't be empty.") }
        if rackID?.isEmpty == true { return invalid("RackId can't be empty.") }
        if isJoining, topics?.isEmpty != false {
            return invalid("SubscribedTopicNames must be set in first request.")
        }
        return epoch < MemberEpoch.leave ? invalid("MemberEpoch is invalid.") : nil
    }
}
