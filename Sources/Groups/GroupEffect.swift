public import Bytes
public import Coordination
public import InternalRecords
public import Model

/// What the coordinator's household is to do, in this order.
public enum GroupEffect: Equatable, Sendable {
    /// Answer a request.
    case reply(Ticket, GroupReply)
    /// Append `records`, as a part of the transaction of a producer if there is one, tell the shard by `appended`
    /// in the same turn, and follow `then` once they are committed.
    case write([GroupRecord], by: OffsetProducer?, then: GroupWrite)
    /// Match the group's `patterns` with the names of all topics, away from the loop, and tell `resolved`.
    case resolve(group: Identifier)
    /// Make the group's target away from the loop: `beginTarget`, at the end of the turn, tells how, and
    /// `targetMade` takes it.
    case makeTarget(group: Identifier)
    /// Have share coordinators do something, and tell `statesChanged`.
    case changeStates(ShareStateTask)
    /// Tell of a rebalance that has ended.
    case rebalanced(group: Identifier, Rebalance)
}

/// What follows a write that is committed.
public enum GroupWrite: Equatable, Sendable {
    case nothing
    /// Answer a request; if the write fails the request is told the error instead.
    case reply(Ticket, GroupReply)
    /// Answer several requests likewise.
    case replies([GroupAnswer])
    /// The leader's assignment of a classic group is stored: hand it out.
    case assignment(group: Identifier, generation: Int32)
    /// A consumer group has become a classic one, whose members are to meet.
    case downgraded(group: Identifier)
    /// It is known what share coordinators are to do: have them do it.
    case shareStates(ShareStateTask)
}

/// What a request is answered.
public struct GroupAnswer: Equatable, Sendable {
    public let ticket: Ticket
    public let reply: GroupReply
}

/// An answer, in the mind's words; the handler of the API puts it into the wire's.
public enum GroupReply: Equatable, Sendable {
    /// The whole request failed; or, where there is nothing more to say, went well.
    case error(ErrorCode, String? = nil)
    case joined(JoinReply)
    case synced(SyncReply)
    /// One code for each member that was to leave, in the request's order.
    case left([ErrorCode])
    /// One code for each offset, in the request's order.
    case offsets([ErrorCode])
    case heartbeat(ConsumerHeartbeatReply)
    case streams(StreamsHeartbeatReply)
}

/// What a member learns that has joined, or may not.
public struct JoinReply: Equatable, Sendable {
    public var error = ErrorCode.none
    public var generation: Int32 = -1
    public var protocolType: Identifier?
    public var protocolName: Identifier?
    public var leader: Identifier = ""
    public var skipsAssignment = false
    public var memberID: Identifier = ""
    /// For the leader only.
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

    public init() {}

    static func failure(_ error: ErrorCode, _ memberID: Identifier) -> JoinReply {
        var reply = JoinReply()
        reply.error = error
        reply.memberID = memberID
        return reply
    }
}

/// What a member is to consume.
public struct SyncReply: Equatable, Sendable {
    public var error = ErrorCode.none
    public var protocolType: Identifier?
    public var protocolName: Identifier?
    public var assignment = SharedBytes.empty

    public init() {}
}
