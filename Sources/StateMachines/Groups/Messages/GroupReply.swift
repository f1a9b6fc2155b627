public import Bytes
public import Model

/// A response of the group coordinator, independent of the wire format. The API handler encodes it.
public enum GroupReply: Equatable, Sendable {
    /// A top-level error code and optional message. `.none` means success for requests that have no other result.
    case error(ErrorCode, String? = nil)
    case joined(JoinReply)
    case synced(SyncReply)
    /// One error code for each member in the LeaveGroup request, in request order.
    case left([ErrorCode])
    /// One error code for each partition (or topic) in an offset request, in request order.
    case offsets([ErrorCode])
    case heartbeat(ConsumerHeartbeatReply)
    case streams(StreamsHeartbeatReply)
}

/// A JoinGroup response.
public struct JoinReply: Equatable, Sendable {
    public var error = ErrorCode.none
    public var generation: Int32 = -1
    public var protocolType: Identifier?
    public var protocolName: Identifier?
    public var leader: Identifier = ""
    public var skipsAssignment = false
    public var memberID: Identifier = ""
    /// The members and their subscription metadata. Only the group leader receives them.
    public var members: [Member] = []

    public struct Member: Equatable, Sendable {
        public let id: Identifier
        public let instanceID: Identifier?
        public let metadata: SharedBytes

        public init(id: Identifier, instanceID: Identifier?, metadata: SharedBytes) {
            self.id = id
            self.instanceID = instanceID
            self.metadata = metadata
        }
    }

    static func failure(_ error: ErrorCode, _ memberID: Identifier) -> JoinReply {
        JoinReply(error: error, memberID: memberID)
    }
}

/// A SyncGroup response, which carries the member's assignment.
public struct SyncReply: Equatable, Sendable {
    public var error = ErrorCode.none
    public var protocolType: Identifier?
    public var protocolName: Identifier?
    public var assignment = SharedBytes.empty
}
