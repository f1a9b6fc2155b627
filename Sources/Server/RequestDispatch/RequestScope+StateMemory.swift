internal import Bytes
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Rejects requests that would add state to the node when its memory limit is nearly reached (docs/design/requests.md).
extension RequestScope {
    /// Closes the connection and returns true if the request can add state while the node has no memory for more state.
    /// Produce and Fetch requests, and the requests that delete state, are always served.
    func rejectIfStateMemoryIsExhausted() throws(DecodeError) -> Bool {
        guard shard.context.node.memory.limit != nil, let connection, try mayAddState(),
            shard.context.node.memory.isStateMemoryExhausted()
        else { return false }
        connection.reportLimitExceeded(
            .stateMemory,
            "The node is close to its memory limit, so it rejects \(context.header.apiKey) requests. "
                + "Delete unused topics and groups, or raise the memory limit.")
        context.closeConnection()
        return true
    }

    private func mayAddState() throws(DecodeError) -> Bool {
        switch context.header.apiKey {
        case .createTopics, .createPartitions, .createAcls, .joinGroup, .syncGroup, .offsetCommit,
            .txnOffsetCommit, .initProducerId, .streamsGroupTopologyDescriptionUpdate:
            true
        // Only a member that joins its group sends epoch 0.
        case .consumerGroupHeartbeat:
            try request(ConsumerGroupHeartbeatRequest.self).memberEpoch == 0
        case .shareGroupHeartbeat: try request(ShareGroupHeartbeatRequest.self).memberEpoch == 0
        case .streamsGroupHeartbeat: try request(StreamsGroupHeartbeatRequest.self).memberEpoch == 0
        default: false
        }
    }
}
