public import Model

/// What a member of a consumer group learns from a heartbeat.
public struct ConsumerHeartbeatReply: Equatable, Sendable {
    public var error = ErrorCode.none
    public var message: String?
    public var memberID: Identifier?
    public var epoch: Int32 = 0
    public var interval = Duration.zero
    /// What it is to have from now on; nil if that has not changed since it was last told.
    public var assignment: PartitionSet?

    public init() {}

    static func failure(_ error: ErrorCode, _ message: String? = nil) -> ConsumerHeartbeatReply {
        var reply = ConsumerHeartbeatReply()
        reply.error = error
        reply.message = message
        return reply
    }
}
