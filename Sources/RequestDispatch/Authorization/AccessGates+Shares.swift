internal import Model
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the share group and share group offset APIs (KIP-932).
extension AccessGate {
    static let shareGroups: [ApiKey: AccessGate] = [
        .shareGroupHeartbeat: .checking(ShareGroupHeartbeatRequest.self) { request, _, access in
            guard access.may(.read, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            let topics = request.subscribedTopicNames ?? []
            guard topics.allSatisfy({ access.may(.describe, .topic, $0) }) else {
                return .refused(.init(errorCode: .topicAuthorizationFailed))
            }
            return .passed
        },
        .shareGroupDescribe: .each(
            ShareGroupDescribeRequest.self, \.groupIDs, \.groups,
            needs: { $2.may(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        // The handler authorizes the topics.
        .describeShareGroupOffsets: .each(
            DescribeShareGroupOffsetsRequest.self, \.groups, \.groups,
            needs: { $2.may(.describe, .group, $0.groupID) },
            else: { .init(groupID: $0.groupID, errorCode: .groupAuthorizationFailed) }),
        .alterShareGroupOffsets: .checking(
            AlterShareGroupOffsetsRequest.self
        ) { request, _, access in
            guard access.may(.read, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            let refused = request.topics.takeOut { access.may(.read, .topic, $0.topicName) }
            guard !refused.isEmpty else { return .passed }
            return .amended { response in
                response.responses += refused.map { topic in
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
            guard access.may(.delete, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            let refused = request.topics.takeOut { access.may(.read, .topic, $0.topicName) }
            guard !refused.isEmpty else { return .passed }
            return .amended { response in
                response.responses += refused.map {
                    .init(topicName: $0.topicName, errorCode: .topicAuthorizationFailed)
                }
            }
        },
    ]
}
