package import Model
internal import ServerCore
internal import Wire
package import WireMessages

/// Authorization of the streams group APIs (KIP-1071). A joining member can also cause topic creation; see
/// `GroupCoordinator.withTopics`.
extension AccessGate {
    static let streamsGroups: [ApiKey: AccessGate] = [
        .streamsGroupHeartbeat: .checking(
            StreamsGroupHeartbeatRequest.self
        ) { request, _, access in
            guard access.may(.read, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            let topics = Set(request.topology?.topics ?? []).sorted()
            guard topics.allSatisfy({ access.may(.describe, .topic, $0) }) else {
                return .refused(.init(errorCode: .topicAuthorizationFailed))
            }
            return .passed
        },
        .streamsGroupDescribe: .each(
            StreamsGroupDescribeRequest.self, \.groupIDs, \.groups,
            needs: { $2.may(.describe, .group, $0) },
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
