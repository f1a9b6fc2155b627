package import Model
internal import ServerCore
internal import Wire
package import WireMessages

/// Authorization of the streams group APIs (KIP-1071). A joining member can also cause topic creation; see
/// `GroupCoordinator.creatingMissingTopics`.
extension AuthorizationGate {
    static let streamsGroups: [ApiKey: AuthorizationGate] = [
        .streamsGroupHeartbeat: .groupHeartbeat(
            StreamsGroupHeartbeatRequest.self, \.groupID, \.errorCode,
            topics: { Set($0.topology?.topics ?? []).sorted() }),
        .streamsGroupDescribe: .perGroup(
            StreamsGroupDescribeRequest.self, .describe, \.groupIDs, \.groups,
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        .streamsGroupTopologyDescriptionUpdate: .group(
            StreamsGroupTopologyDescriptionUpdateRequest.self, .read, \.groupID, \.errorCode),
    ]
}

extension StreamsGroupHeartbeatRequest.Topology {
    /// All topics in the topology, possibly with duplicates.
    package var topics: [Identifier] {
        subtopologies.flatMap { part in
            part.sourceTopics + part.repartitionSinkTopics
                + (part.repartitionSourceTopics + part.stateChangelogTopics).map(\.name)
        }
    }
}
