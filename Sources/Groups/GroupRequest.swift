public import Bytes
public import Model

/// One protocol that a classic member speaks, with what it wants to tell the leader in it.
public struct ClassicProtocol: Equatable, Sendable {
    public let name: Identifier
    public let metadata: SharedBytes

    public init(_ name: Identifier, _ metadata: SharedBytes) {
        self.name = name
        self.metadata = metadata
    }
}

/// Who sends a request, for people to read.
public struct GroupClient: Equatable, Sendable {
    public let id: Identifier
    public let host: Identifier

    public init(id: Identifier, host: Identifier) {
        self.id = id
        self.host = host
    }
}

/// A wish to be a member of a classic group.
public struct JoinRequest: Equatable, Sendable {
    public let groupID: Identifier
    /// Empty for a member that does not have one yet.
    public var memberID: Identifier = ""
    public var instanceID: Identifier?
    public var client = GroupClient(id: "", host: "")
    public var session = Duration.seconds(45)
    public var rebalance = Duration.seconds(300)
    public var protocolType: Identifier = ""
    public var protocols: [ClassicProtocol] = []
    public var reason: String?
    /// The client can be sent away with an id first (KIP-394).
    public var takesMemberID = false
    /// A leader may be told that it has nothing to assign (KIP-814).
    public var skipsAssignment = false

    public init(_ groupID: Identifier) { self.groupID = groupID }
}

/// A member's question for its assignment, and the leader's answer for all.
public struct SyncRequest: Equatable, Sendable {
    public let groupID: Identifier
    public var member = MemberClaim("")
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

/// Who a request says that it comes from, to be checked against the group.
public struct MemberClaim: Equatable, Sendable {
    public let memberID: Identifier
    public let instanceID: Identifier?
    /// The generation of a classic member, the epoch of a consumer.
    public let generation: Int32

    public init(_ memberID: Identifier, instanceID: Identifier? = nil, generation: Int32 = -1) {
        self.memberID = memberID
        self.instanceID = instanceID
        self.generation = generation
    }

    /// It does not say that it is a member: an admin client, or a consumer that assigns itself.
    var isNobody: Bool { generation < 0 && memberID.isEmpty && instanceID == nil }
}

/// A member that is to leave.
public struct LeaveRequest: Equatable, Sendable {
    public let memberID: Identifier
    public let instanceID: Identifier?
    public let reason: String?

    /// Longer reasons are truncated, as Kafka's clients do (KIP-800). The reason is logged and kept in the history.
    public static let reasonBytesMax = 255

    public init(memberID: Identifier, instanceID: Identifier?, reason: String?) {
        self.memberID = memberID
        self.instanceID = instanceID
        self.reason = reason?.truncated(toBytes: Self.reasonBytesMax)
    }
}
