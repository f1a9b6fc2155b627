package import Coordination
package import Model
package import ShareState
package import WireMessages

/// Handles ReadShareGroupState (v0), with which a partition leader loads the state of a share partition and fences the
/// previous leader (KIP-932).
extension ReadShareGroupStateRequest: ShareStateRequest {
    package static func ask(
        _ mind: inout ShareStateShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: Ticket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        mind.read(key, leaderEpoch: LeaderEpoch(part.leaderEpoch), ticket, time: time)
    }

    package static func tell(
        _ state: StoredShareState, in result: inout ReadShareGroupStateResponse.PartitionResult
    ) {
        result.stateEpoch = state.stateEpoch
        result.startOffset = state.startOffset.rawValue
        result.stateBatches = state.batches.list.map {
            .init(
                firstOffset: $0.first.rawValue, lastOffset: $0.last.rawValue,
                deliveryState: $0.deliveryState, deliveryCount: $0.deliveryCount)
        }
    }
}

extension ReadShareGroupStateRequest.ReadStateData: ShareStateTopic {}
extension ReadShareGroupStateRequest.PartitionData: ShareStatePart {}
extension ReadShareGroupStateResponse: ShareStateResponse {}
extension ReadShareGroupStateResponse.ReadStateResult: ShareStateTopic {}
extension ReadShareGroupStateResponse.PartitionResult: ShareStateResult {}
