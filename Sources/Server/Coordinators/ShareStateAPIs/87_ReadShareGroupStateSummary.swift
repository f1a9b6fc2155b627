package import Model
package import Shares
package import WireMessages

/// Handles ReadShareGroupStateSummary (v0 and v1), which returns the start offsets of share partitions for
/// DescribeShareGroupOffsets (KIP-932).
///
/// - v1: returns the number of records whose delivery is complete (KIP-1226).
extension ReadShareGroupStateSummaryRequest: ShareStateRequest {
    package static func apply(
        _ stateMachine: inout ShareCoordinatorShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: RequestTicket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        stateMachine.summarize(key, ticket)
    }

    package static func copyState(
        _ state: StoredShareState,
        in result: inout ReadShareGroupStateSummaryResponse.PartitionResult
    ) {
        result.stateEpoch = state.stateEpoch
        result.leaderEpoch = state.leaderEpoch.rawValue
        result.startOffset = state.startOffset.rawValue
        result.deliveryCompleteCount = state.deliveryCompleteCount
    }
}

extension ReadShareGroupStateSummaryRequest.ReadStateSummaryData: ShareStateTopicData {}
extension ReadShareGroupStateSummaryRequest.PartitionData: ShareStatePartitionData {}
extension ReadShareGroupStateSummaryResponse: ShareStateResponse {}
extension ReadShareGroupStateSummaryResponse.ReadStateSummaryResult: ShareStateTopicData {}
extension ReadShareGroupStateSummaryResponse.PartitionResult: ShareStatePartitionResult {}
