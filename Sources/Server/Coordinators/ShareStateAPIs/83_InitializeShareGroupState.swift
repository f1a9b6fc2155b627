package import Model
package import Shares
package import WireMessages

/// Handles InitializeShareGroupState (v0), which a group coordinator sends when a share group subscribes to new
/// partitions or its start offsets are altered (KIP-932).
extension InitializeShareGroupStateRequest: ShareStateRequest {
    package static func apply(
        _ stateMachine: inout ShareCoordinatorShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: RequestTicket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        stateMachine.initialize(
            key, stateEpoch: part.stateEpoch, startOffset: Offset(part.startOffset), ticket,
            time: time)
    }
}

extension InitializeShareGroupStateRequest.InitializeStateData: ShareStateTopicData {}
extension InitializeShareGroupStateRequest.PartitionData: ShareStatePartitionData {}
extension InitializeShareGroupStateResponse: ShareStateResponse {}
extension InitializeShareGroupStateResponse.InitializeStateResult: ShareStateTopicData {}
extension InitializeShareGroupStateResponse.PartitionResult: ShareStatePartitionResult {}
