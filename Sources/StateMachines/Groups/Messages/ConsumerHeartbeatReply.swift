public import Model

/// A ConsumerGroupHeartbeat or ShareGroupHeartbeat response.
public struct ConsumerHeartbeatReply: Equatable, Sendable {
    public var error = ErrorCode.none
    public var message: String?
    public var memberID: Identifier?
    public var epoch: Int32 = 0
    public var interval = Duration.zero
    /// The member's assignment, or nil if it is unchanged since the last response.
    public var assignment: PartitionSet?

    static func failure(_ error: ErrorCode, _ message: String? = nil) -> ConsumerHeartbeatReply {
        ConsumerHeartbeatReply(error: error, message: message)
    }
}
