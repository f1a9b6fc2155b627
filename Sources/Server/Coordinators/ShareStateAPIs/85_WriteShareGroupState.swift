package import Model
package import Shares
package import WireMessages

/// Handles WriteShareGroupState (v0 and v1), with which a partition leader persists the delivery state of a share
/// partition (KIP-932).
///
/// - v1: adds the number of records whose delivery is complete (KIP-1226).
extension WriteShareGroupStateRequest: ShareStateRequest {
    package static func apply(
        _ stateMachine: inout ShareCoordinatorShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: RequestTicket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        let batches = part.stateBatches.compactMap {
            PersisterStateBatch(
                first: Offset($0.firstOffset), last: Offset($0.lastOffset),
                deliveryState: $0.deliveryState, deliveryCount: $0.deliveryCount)
        }
        guard batches.count == part.stateBatches.count, part.startOffset >= -1 else {
            return [.reply(ticket, .rejected(.invalidRequest))]
        }
        let write = ShareStateWrite(
            stateEpoch: part.stateEpoch, leaderEpoch: LeaderEpoch(part.leaderEpoch),
            startOffset: Offset(part.startOffset),
            deliveryCompleteCount: part.deliveryCompleteCount, batches: batches)
        return stateMachine.write(key, write, ticket, time: time)
    }
}

extension WriteShareGroupStateRequest.WriteStateData: ShareStateTopicData {}
extension WriteShareGroupStateRequest.PartitionData: ShareStatePartitionData {}
extension WriteShareGroupStateResponse: ShareStateResponse {}
extension WriteShareGroupStateResponse.WriteStateResult: ShareStateTopicData {}
extension WriteShareGroupStateResponse.PartitionResult: ShareStatePartitionResult {}
