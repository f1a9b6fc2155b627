internal import Model
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the share group and share group offset APIs (KIP-932).
extension AuthorizationGate {
    static let shareGroups: [ApiKey: AuthorizationGate] = [
        .shareGroupHeartbeat: group(ShareGroupHeartbeatRequest.self, .read, \.groupID, \.errorCode)
            .then(.checking(ShareGroupHeartbeatRequest.self, authorizeSubscription)),
        .shareGroupDescribe: .perGroup(
            ShareGroupDescribeRequest.self, .describe, \.groupIDs, \.groups,
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        // The handler authorizes the topics.
        .describeShareGroupOffsets: .perEntry(
            DescribeShareGroupOffsetsRequest.self, \.groups, \.groups,
            allowIf: { $2.authorize(.describe, .group, $0.groupID) },
            else: { .init(groupID: $0.groupID, errorCode: .groupAuthorizationFailed) }),
        .alterShareGroupOffsets: group(
            AlterShareGroupOffsetsRequest.self, .read, \.groupID, \.errorCode
        ).then(
            .checking(AlterShareGroupOffsetsRequest.self) { request, _, access in
                let denied = request.topics.extractDenied {
                    access.authorize(.read, .topic, $0.topicName)
                }
                .filter { !$0.partitions.isEmpty }
                guard !denied.isEmpty else { return .allowed }
                return .partiallyDenied { response in
                    guard response.errorCode == .none else { return }
                    response.responses =
                        (denied.map { .init(denying: $0) } + response.responses).mergedByTopic
                }
            }),
        .deleteShareGroupOffsets: group(
            DeleteShareGroupOffsetsRequest.self, .delete, \.groupID, \.errorCode
        ).then(
            .perEntry(
                DeleteShareGroupOffsetsRequest.self, \.topics, \.responses,
                unless: { $0.errorCode != ErrorCode.none },
                allowIf: { $2.authorize(.read, .topic, $0.topicName) },
                else: { .init(topicName: $0.topicName, errorCode: .topicAuthorizationFailed) })),
    ]

    /// The lengths in bytes that the member ID of a share group may have.
    private static let shareMemberIDLengths = 1...36

    /// Requires DESCRIBE on the subscribed topics. As in Kafka, an invalid member ID takes precedence over a denial.
    @Sendable private static func authorizeSubscription(
        _ request: inout ShareGroupHeartbeatRequest, _ scope: RequestScope,
        _ access: RequestAuthorizer
    ) -> AuthorizationResult<ShareGroupHeartbeatResponse> {
        let topics = request.subscribedTopicNames ?? []
        if topics.allSatisfy({ access.authorize(.describe, .topic, $0) }) { return .allowed }
        let isValid = shareMemberIDLengths.contains(request.memberID.utf8.count)
        return .denied(.init(errorCode: isValid ? .topicAuthorizationFailed : .invalidRequest))
    }
}

extension AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic {
    fileprivate init(
        denying topic: AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic
    ) {
        self.init(
            topicName: topic.topicName,
            partitions: topic.partitions.map {
                .init(partitionIndex: $0.partitionIndex, errorCode: .topicAuthorizationFailed)
            })
    }
}
