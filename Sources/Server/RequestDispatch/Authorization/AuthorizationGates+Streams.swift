package import Model
internal import ServerCore
internal import Wire
package import WireMessages

/// Authorization of the streams group APIs (KIP-1071). A joining member can also cause topic creation; see
/// `GroupCoordinator.creatingMissingTopics`.
extension AuthorizationGate {
    static let streamsGroups: [ApiKey: AuthorizationGate] = [
        .streamsGroupHeartbeat: .checking(
            StreamsGroupHeartbeatRequest.self
        ) { request, _, access in
            guard access.authorize(.read, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            let topics = Set(request.topology?.topics ?? []).sorted()
            guard topics.allSatisfy({ access.authorize(.describe, .topic, $0) }) else {
                return .denied(.init(errorCode: .topicAuthorizationFailed))
            }
            return .allowed
        },
        .streamsGroupDescribe: .perEntry(
            StreamsGroupDescribeRequest.self, \.groupIDs, \.groups,
            allowIf: { $2.authorize(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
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
