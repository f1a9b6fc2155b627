package import Model
package import Shares
package import WireMessages

/// Handles ReadShareGroupState (v0), with which a partition leader loads the state of a share partition and fences the
/// previous leader (KIP-932).
extension ReadShareGroupStateRequest: ShareStateRequest {
    package static func apply(
        _ stateMachine: inout ShareCoordinatorShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: RequestTicket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        stateMachine.read(key, leaderEpoch: LeaderEpoch(part.leaderEpoch), ticket, time: time)
    }

    package static func copyState(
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

extension ReadShareGroupStateRequest.ReadStateData: ShareStateTopicData {}
extension ReadShareGroupStateRequest.PartitionData: ShareStatePartitionData {}
extension ReadShareGroupStateResponse: ShareStateResponse {}
extension ReadShareGroupStateResponse.ReadStateResult: ShareStateTopicData {}
extension ReadShareGroupStateResponse.PartitionResult: ShareStatePartitionResult {}
