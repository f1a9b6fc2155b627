internal import Metadata
internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the group and committed offset APIs.
extension AccessGate {
    static let groups: [ApiKey: AccessGate] = [
        .findCoordinator: .checking(FindCoordinatorRequest.self, passCoordinatorSearch),
        .joinGroup: member(JoinGroupRequest.self, \.groupID, \.errorCode),
        .syncGroup: member(SyncGroupRequest.self, \.groupID, \.errorCode),
        .heartbeat: member(HeartbeatRequest.self, \.groupID, \.errorCode),
        .leaveGroup: member(LeaveGroupRequest.self, \.groupID, \.errorCode),
        .consumerGroupHeartbeat: .checking(
            ConsumerGroupHeartbeatRequest.self
        ) { request, _, access in
            guard access.may(.read, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            let topics = request.subscribedTopicNames ?? []
            guard topics.allSatisfy({ access.may(.describe, .topic, $0) }) else {
                return .refused(.init(errorCode: .topicAuthorizationFailed))
            }
            return .passed
        },
        .consumerGroupDescribe: .each(
            ConsumerGroupDescribeRequest.self, \.groupIDs, \.groups,
            needs: { $2.may(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        .describeGroups: .each(
            DescribeGroupsRequest.self, \.groups, \.groups,
            needs: { $2.may(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        // The handler skips hidden groups.
        .listGroups: .open,
        .deleteGroups: .each(
            DeleteGroupsRequest.self, \.groupsNames, \.results,
            needs: { $2.may(.delete, .group, $0) },
            else: { .init(groupID: $0, errorCode: .groupAuthorizationFailed) }),
        .offsetDelete: .checking(OffsetDeleteRequest.self) { request, _, access in
            guard access.may(.delete, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            let refused = request.topics.takeOut { access.may(.read, .topic, $0.name) }
            guard !refused.isEmpty else { return .passed }
            return .amended { response in
                response.topics += refused.map { topic in
                    .init(
                        name: topic.name,
                        partitions: topic.partitions.map {
                            .init(
                                partitionIndex: $0.partitionIndex,
                                errorCode: .topicAuthorizationFailed)
                        })
                }
            }
        },
        .offsetCommit: .checking(OffsetCommitRequest.self) { request, scope, access in
            guard access.may(.read, .group, request.groupID) else {
                return .refused(
                    .init(topics: request.topics.map { .init($0, .groupAuthorizationFailed) }))
            }
            let refused = request.topics.takeOut {
                access.may(.read, topic: $0.name, $0.topicID, scope)
            }
            guard !refused.isEmpty else { return .passed }
            return .amended { response in
                response.topics += refused.map { .init($0, .topicAuthorizationFailed) }
            }
        },
        .offsetFetch: .checking(OffsetFetchRequest.self, passOffsetFetch),
    ]

    /// Returns the gate for a membership request of the classic protocol, which requires READ on the group.
    private static func member<Request: RequestMessage>(
        _ type: Request.Type, _ group: Path<Request, Identifier>,
        _ code: Path<Request.Response, ErrorCode>
    ) -> AccessGate {
        .checking(type) { request, _, access in
            guard !access.may(.read, .group, request[keyPath: group]) else { return .passed }
            var response = Request.Response()
            response[keyPath: code] = .groupAuthorizationFailed
            return .refused(response)
        }
    }

    @Sendable private static func passCoordinatorSearch(
        _ request: inout FindCoordinatorRequest, _ scope: RequestScope, _ access: Access
    ) -> Verdict<FindCoordinatorResponse> {
        let (kind, refusal): (AccessResourceKind, ErrorCode)
        switch scope.exchange.version == 0 ? 0 : request.keyType {
        case 0: (kind, refusal) = (.group, .groupAuthorizationFailed)
        case 1: (kind, refusal) = (.transactionalID, .transactionalIdAuthorizationFailed)
        case 2 where scope.exchange.version >= FindCoordinatorRequest.shareFrom:
            guard !access.may(.clusterAction) else { return .passed }
            let refused = request.coordinatorKeys.map { key in
                FindCoordinatorResponse.Coordinator(
                    key: key, nodeID: -1, port: -1, errorCode: .clusterAuthorizationFailed,
                    errorMessage: nil)
            }
            return .refused(.init(coordinators: refused))
        default: return .passed
        }
        guard scope.exchange.version >= 4 else {
            guard !access.may(.describe, kind, request.key) else { return .passed }
            return .refused(.init(errorCode: refusal, errorMessage: nil, nodeID: -1, port: -1))
        }
        let refused = request.coordinatorKeys.takeOut { access.may(.describe, kind, $0) }
        guard !refused.isEmpty else { return .passed }
        return .amended { response in
            response.coordinators += refused.map {
                .init(key: $0, nodeID: -1, port: -1, errorCode: refusal, errorMessage: nil)
            }
        }
    }

    /// Authorizes the groups. The handler authorizes the topics.
    @Sendable private static func passOffsetFetch(
        _ request: inout OffsetFetchRequest, _ scope: RequestScope, _ access: Access
    ) -> Verdict<OffsetFetchResponse> {
        guard scope.exchange.version < OffsetFetchRequest.groupsFrom else {
            let refused = request.groups.takeOut { access.may(.describe, .group, $0.groupID) }
            return .amended { response in
                response.groups += refused.map {
                    .init(groupID: $0.groupID, errorCode: .groupAuthorizationFailed)
                }
            }
        }
        guard !access.may(.describe, .group, request.groupID) else { return .passed }
        guard scope.exchange.version < OffsetFetchRequest.topLevelErrorFrom else {
            return .refused(.init(errorCode: .groupAuthorizationFailed))
        }
        return .refused(
            .init(topics: (request.topics ?? []).map { .init($0, .groupAuthorizationFailed) }))
    }
}

extension OffsetCommitResponse.OffsetCommitResponseTopic {
    fileprivate init(_ topic: OffsetCommitRequest.OffsetCommitRequestTopic, _ error: ErrorCode) {
        self.init()
        name = topic.name
        topicID = topic.topicID
        partitions = topic.partitions.map {
            .init(partitionIndex: $0.partitionIndex, errorCode: error)
        }
    }
}

extension OffsetFetchResponse.OffsetFetchResponseTopic {
    fileprivate init(_ topic: OffsetFetchRequest.OffsetFetchRequestTopic, _ error: ErrorCode) {
        self.init()
        name = topic.name
        partitions = topic.partitionIndexes.map {
            .init(partitionIndex: $0, committedOffset: -1, errorCode: error)
        }
    }
}
