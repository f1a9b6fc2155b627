package import Coordination
package import Model
package import ShareState
package import WireMessages

/// Handles InitializeShareGroupState (v0), which a group coordinator sends when a share group subscribes to new
/// partitions or its start offsets are altered (KIP-932).
extension InitializeShareGroupStateRequest: ShareStateRequest {
    package static func ask(
        _ mind: inout ShareStateShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: Ticket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        mind.initialize(
            key, stateEpoch: part.stateEpoch, startOffset: Offset(part.startOffset), ticket,
            time: time)
    }
}

extension InitializeShareGroupStateRequest.InitializeStateData: ShareStateTopic {}
extension InitializeShareGroupStateRequest.PartitionData: ShareStatePart {}
extension InitializeShareGroupStateResponse: ShareStateResponse {}
extension InitializeShareGroupStateResponse.InitializeStateResult: ShareStateTopic {}
extension InitializeShareGroupStateResponse.PartitionResult: ShareStateResult {}
