package import Model
package import Shares
package import WireMessages

/// Handles DeleteShareGroupState (v0), which a group coordinator sends when a share group or some of its offsets are
/// deleted (KIP-932).
extension DeleteShareGroupStateRequest: ShareStateRequest {
    /// DeleteShareGroupState does not require the partition to exist, because a group's state must be deletable after
    /// its topics have been deleted.
    package static var needsPartition: Bool { false }

    package static func apply(
        _ stateMachine: inout ShareCoordinatorShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: RequestTicket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        stateMachine.delete(key, ticket)
    }
}

extension DeleteShareGroupStateRequest.DeleteStateData: ShareStateTopicData {}
extension DeleteShareGroupStateRequest.PartitionData: ShareStatePartitionData {}
extension DeleteShareGroupStateResponse: ShareStateResponse {}
extension DeleteShareGroupStateResponse.DeleteStateResult: ShareStateTopicData {}
extension DeleteShareGroupStateResponse.PartitionResult: ShareStatePartitionResult {}
