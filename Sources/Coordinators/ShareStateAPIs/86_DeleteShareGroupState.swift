package import Coordination
package import Model
package import ShareState
package import WireMessages

/// Handles DeleteShareGroupState (v0), which a group coordinator sends when a share group or some of its offsets are
/// deleted (KIP-932).
extension DeleteShareGroupStateRequest: ShareStateRequest {
    /// False, because a group's state must be deletable after its topics have been deleted.
    package static var needsPartition: Bool { false }

    package static func ask(
        _ mind: inout ShareStateShard, _ key: ShareStateKey, _ part: PartitionData,
        _ ticket: Ticket, _ time: Timestamp
    ) -> [ShareStateEffect] {
        mind.delete(key, ticket)
    }
}

extension DeleteShareGroupStateRequest.DeleteStateData: ShareStateTopic {}
extension DeleteShareGroupStateRequest.PartitionData: ShareStatePart {}
extension DeleteShareGroupStateResponse: ShareStateResponse {}
extension DeleteShareGroupStateResponse.DeleteStateResult: ShareStateTopic {}
extension DeleteShareGroupStateResponse.PartitionResult: ShareStateResult {}
