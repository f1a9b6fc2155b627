public import Model

/// A ConsumerGroupHeartbeat request. A member uses it to join, renew its session, report owned partitions or leave.
public struct ConsumerHeartbeat: Equatable, Sendable {
    public let groupID: Identifier
    public var memberID: Identifier = ""
    public var epoch: Int32 = 0
    public var instanceID: Identifier?
    public var rackID: Identifier?
    public var client = GroupClientInfo(id: "", host: "")
    /// The rebalance timeout. This field and the optional fields below are nil if unchanged since the last heartbeat.
    public var rebalanceTimeout: Duration?
    public var topics: [Identifier]?
    /// The regex subscription. An empty string removes it.
    public var pattern: Identifier?
    /// The reason why `pattern` is not a valid regular expression, or nil if it is valid.
    public var patternSyntaxError: String?
    public var assignor: String?
    /// The partitions that the member currently owns.
    public var owned: PartitionSet?
    /// True if the request version requires the client to generate its own member ID (KIP-1082).
    public var generatesMemberID = true

    public init(_ groupID: Identifier) { self.groupID = groupID }

    var isJoining: Bool { epoch == 0 }

    /// True for a full (not incremental) heartbeat request. The response to it always includes the member's assignment.
    var isFull: Bool {
        isJoining || (rebalanceTimeout != nil && (topics != nil || pattern != nil) && owned != nil)
    }

    /// True if the heartbeat is only a keep-alive that carries the member's identity and epoch.
    var isKeepAlive: Bool {
        !isJoining && rackID == nil && rebalanceTimeout == nil && topics == nil && pattern == nil
            && assignor == nil && owned == nil
    }

    /// Validates the request independently of group state. Returns the error response, or nil if it is valid.
    public func validationError(assignors: [String]) -> ConsumerHeartbeatReply? {
        func invalid(_ text: String) -> ConsumerHeartbeatReply { .failure(.invalidRequest, text) }
        if groupID.isEmpty { return invalid("GroupId can't be empty.") }
        if memberID.isEmpty, epoch > 0 || epoch == MemberEpoch.leave || generatesMemberID {
            return invalid("MemberId can't be empty.")
        }
        if instanceID?.isEmpty == true { return invalid("InstanceId can't be empty.") }
        if rackID?.isEmpty == true { return invalid("RackId can't be empty.") }
        if epoch < MemberEpoch.temporaryLeave { return invalid("MemberEpoch is invalid.") }
        if epoch == MemberEpoch.temporaryLeave, instanceID == nil {
            return invalid("InstanceId can't be null.")
        }
        if isJoining {
            if rebalanceTimeout == nil {
                return invalid("RebalanceTimeoutMs must be provided in first request.")
            }
            if owned?.isEmpty != true {
                return invalid("TopicPartitions must be empty when (re-)joining.")
            }
            if topics == nil, pattern == nil {
                return invalid(
                    "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when "
                        + "(re-)joining.")
            }
        }
        if let assignor, !assignors.contains(assignor) {
            return .failure(
                .unsupportedAssignor,
                "ServerAssignor \(assignor) is not supported. Supported assignors: "
                    + assignors.joined(separator: ", ") + ".")
        }
        return nil
    }
}
