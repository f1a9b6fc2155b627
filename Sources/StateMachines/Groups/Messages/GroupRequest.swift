public import Bytes
public import Model

/// A protocol (for consumers, an assignor) that a classic member supports, with its metadata for the group leader.
public struct ClassicProtocol: Equatable, Sendable {
    public let name: Identifier
    public let metadata: SharedBytes

    public init(_ name: Identifier, _ metadata: SharedBytes) {
        self.name = name
        self.metadata = metadata
    }
}

/// The client ID and host of a request's sender, as shown in group descriptions.
public struct GroupClientInfo: Equatable, Sendable {
    public let id: Identifier
    public let host: Identifier

    public init(id: Identifier, host: Identifier) {
        self.id = id
        self.host = host
    }
}

/// A JoinGroup request of the classic protocol.
public struct JoinRequest: Equatable, Sendable {
    public let groupID: Identifier
    /// The member ID, or an empty string if the coordinator has not assigned one yet.
    public var memberID: Identifier = ""
    public var instanceID: Identifier?
    public var client = GroupClientInfo(id: "", host: "")
    public var sessionTimeout = Duration.seconds(45)
    public var rebalanceTimeout = Duration.seconds(300)
    public var protocolType: Identifier = ""
    public var protocols: [ClassicProtocol] = []
    public var reason: String?
    /// True if the client handles MEMBER_ID_REQUIRED by rejoining with the assigned ID (KIP-394).
    public var requiresKnownMemberID = false
    /// True if the client, as group leader, supports the SkipAssignment flag of the response (KIP-814).
    public var skipsAssignment = false

    public init(_ groupID: Identifier) { self.groupID = groupID }

    /// Returns the error if the request is invalid regardless of group state. As in Kafka, any broker returns it.
    public func validationError(minSessionTimeout: Duration, maxSessionTimeout: Duration)
        -> ErrorCode?
    {
        if groupID.isEmpty { return .invalidGroupId }
        let isInRange = sessionTimeout >= minSessionTimeout && sessionTimeout <= maxSessionTimeout
        return isInRange ? nil : .invalidSessionTimeout
    }
}

/// A SyncGroup request. Every member sends one to get its assignment; the leader's carries all assignments.
public struct SyncRequest: Equatable, Sendable {
    public let groupID: Identifier
    public var member = MemberIdentity("")
    public var protocolType: Identifier?
    public var protocolName: Identifier?
    public var assignments: [(member: Identifier, bytes: SharedBytes)] = []

    public init(_ groupID: Identifier) { self.groupID = groupID }

    public static func == (a: Self, b: Self) -> Bool {
        a.groupID == b.groupID && a.member == b.member && a.protocolType == b.protocolType
            && a.protocolName == b.protocolName
            && a.assignments.elementsEqual(b.assignments) { $0 == $1 }
    }
}

/// The member identity that a request carries. The coordinator validates it against the group.
public struct MemberIdentity: Equatable, Sendable {
    public let memberID: Identifier
    public let instanceID: Identifier?
    /// The generation for a classic member; otherwise the member epoch.
    public let generation: Int32

    public init(_ memberID: Identifier, instanceID: Identifier? = nil, generation: Int32 = -1) {
        self.memberID = memberID
        self.instanceID = instanceID
        self.generation = generation
    }

    /// True if the request carries no membership, as from an admin client or a manually assigned consumer.
    var isAnonymous: Bool { generation < 0 && memberID.isEmpty && instanceID == nil }
}

/// One member entry of a LeaveGroup request.
public struct LeaveRequest: Equatable, Sendable {
    public let memberID: Identifier
    public let instanceID: Identifier?
    public let reason: String?

    /// The maximum length in bytes of a LeaveGroup reason. Longer reasons are truncated, as in Kafka's clients
    /// (KIP-800).
    public static let reasonBytesMax = 255

    public init(memberID: Identifier, instanceID: Identifier?, reason: String?) {
        self.memberID = memberID
        self.instanceID = instanceID
        self.reason = reason?.truncated(toBytes: Self.reasonBytesMax)
    }
}
