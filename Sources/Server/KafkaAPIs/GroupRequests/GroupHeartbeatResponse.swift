internal import Groups
internal import Model
internal import Wire

/// The fields that the ConsumerGroupHeartbeat and ShareGroupHeartbeat responses have in common.
protocol GroupHeartbeatResponse: ResponseMessage {
    var errorCode: ErrorCode { get set }
    var errorMessage: String? { get set }
    var memberID: Identifier? { get set }
    var memberEpoch: Int32 { get set }
    var heartbeatIntervalMs: Int32 { get set }
    mutating func setAssignment(_ partitions: PartitionSet)
}

extension GroupHeartbeatResponse {
    /// Converts the coordinator's reply to a heartbeat.
    init(reply: GroupReply) {
        self.init()
        switch reply {
        case .heartbeat(let result):
            errorCode = result.error
            errorMessage = result.message
            memberID = result.memberID
            memberEpoch = result.epoch
            heartbeatIntervalMs = Int32(clamping: result.interval.inMilliseconds)
            if let assignment = result.assignment { setAssignment(assignment) }
        case .error(let error, let message):
            errorCode = error
            errorMessage = message
        case .joined, .synced, .left, .offsets, .streams:
            preconditionFailure("Unexpected coordinator reply for \(Self.self).")
        }
    }
}
