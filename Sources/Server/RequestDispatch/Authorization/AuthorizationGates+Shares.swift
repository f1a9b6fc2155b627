internal import Model
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the share group and share group offset APIs (KIP-932).
extension AuthorizationGate {
    static let shareGroups: [ApiKey: AuthorizationGate] = [
        .shareGroupHeartbeat: .checking(ShareGroupHeartbeatRequest.self) { request, _, access in
            guard access.authorize(.read, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            let topics = request.subscribedTopicNames ?? []
            guard topics.allSatisfy({ access.authorize(.describe, .topic, $0) }) else {
                return .denied(.init(errorCode: .topicAuthorizationFailed))
            }
            return .allowed
        },
        .shareGroupDescribe: .perEntry(
            ShareGroupDescribeRequest.self, \.groupIDs, \.groups,
            allowIf: { $2.authorize(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        // The handler authorizes the topics.
        .describeShareGroupOffsets: .perEntry(
            DescribeShareGroupOffsetsRequest.self, \.groups, \.groups,
            allowIf: { $2.authorize(.describe, .group, $0.groupID) },
            else: { .init(groupID: $0.groupID, errorCode: .groupAuthorizationFailed) }),
        .alterShareGroupOffsets: .checking(
            AlterShareGroupOffsetsRequest.self
        ) { request, _, access in
            guard access.authorize(.read, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            let denied = request.topics.extractDenied {
                access.authorize(.read, .topic, $0.topicName)
            }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                response.responses += denied.map { topic in
                    .init(
                        topicName: topic.topicName,
                        partitions: topic.partitions.map {
                            .init(
                                partitionIndex: $0.partitionIndex,
                                errorCode: .topicAuthorizationFailed)
                        })
                }
            }
        },
        .deleteShareGroupOffsets: .checking(
            DeleteShareGroupOffsetsRequest.self
        ) { request, _, access in
            guard access.authorize(.delete, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            let denied = request.topics.extractDenied {
                access.authorize(.read, .topic, $0.topicName)
            }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                response.responses += denied.map {
                    .init(topicName: $0.topicName, errorCode: .topicAuthorizationFailed)
                }
            }
        },
    ]
}
