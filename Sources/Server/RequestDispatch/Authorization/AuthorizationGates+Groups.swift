internal import Metadata
internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the group and committed offset APIs.
extension AuthorizationGate {
    static let groups: [ApiKey: AuthorizationGate] = [
        .findCoordinator: .checking(FindCoordinatorRequest.self, authorizeFindCoordinator),
        .joinGroup: classicMembership(JoinGroupRequest.self, \.groupID, \.errorCode),
        .syncGroup: classicMembership(SyncGroupRequest.self, \.groupID, \.errorCode),
        .heartbeat: classicMembership(HeartbeatRequest.self, \.groupID, \.errorCode),
        .leaveGroup: classicMembership(LeaveGroupRequest.self, \.groupID, \.errorCode),
        .consumerGroupHeartbeat: .checking(
            ConsumerGroupHeartbeatRequest.self
        ) { request, _, access in
            guard access.authorize(.read, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            let topics = request.subscribedTopicNames ?? []
            guard topics.allSatisfy({ access.authorize(.describe, .topic, $0) }) else {
                return .denied(.init(errorCode: .topicAuthorizationFailed))
            }
            return .allowed
        },
        .consumerGroupDescribe: .perEntry(
            ConsumerGroupDescribeRequest.self, \.groupIDs, \.groups,
            allowIf: { $2.authorize(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        .describeGroups: .perEntry(
            DescribeGroupsRequest.self, \.groups, \.groups,
            allowIf: { $2.authorize(.describe, .group, $0) },
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        // The handler omits the groups that the client may not describe.
        .listGroups: .passThrough,
        .deleteGroups: .perEntry(
            DeleteGroupsRequest.self, \.groupsNames, \.results,
            allowIf: { $2.authorize(.delete, .group, $0) },
            else: { .init(groupID: $0, errorCode: .groupAuthorizationFailed) }),
        .offsetDelete: .checking(OffsetDeleteRequest.self) { request, _, access in
            guard access.authorize(.delete, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            let denied = request.topics.extractDenied { access.authorize(.read, .topic, $0.name) }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                response.topics += denied.map { topic in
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
            guard access.authorize(.read, .group, request.groupID) else {
                return .denied(
                    .init(topics: request.topics.map { .init($0, .groupAuthorizationFailed) }))
            }
            let denied = request.topics.extractDenied {
                access.authorize(.read, topic: $0.name, $0.topicID, scope)
            }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                response.topics += denied.map { .init($0, .topicAuthorizationFailed) }
            }
        },
        .offsetFetch: .checking(OffsetFetchRequest.self, authorizeOffsetFetch),
    ]

    /// Returns the authorization gate for a membership request of the classic protocol, which requires READ on the
    /// group.
    private static func classicMembership<Request: RequestMessage>(
        _ type: Request.Type, _ group: FieldPath<Request, Identifier>,
        _ code: FieldPath<Request.Response, ErrorCode>
    ) -> AuthorizationGate {
        .checking(type) { request, _, access in
            guard !access.authorize(.read, .group, request[keyPath: group]) else { return .allowed }
            var response = Request.Response()
            response[keyPath: code] = .groupAuthorizationFailed
            return .denied(response)
        }
    }

    @Sendable private static func authorizeFindCoordinator(
        _ request: inout FindCoordinatorRequest, _ scope: RequestScope, _ access: RequestAuthorizer
    ) -> AuthorizationResult<FindCoordinatorResponse> {
        let (kind, denialError): (AclResourceType, ErrorCode)
        switch scope.context.version == 0 ? 0 : request.keyType {
        case 0: (kind, denialError) = (.group, .groupAuthorizationFailed)
        case 1: (kind, denialError) = (.transactionalID, .transactionalIdAuthorizationFailed)
        case 2 where scope.context.version >= FindCoordinatorRequest.shareFrom:
            guard !access.authorize(.clusterAction) else { return .allowed }
            let denied = request.coordinatorKeys.map { key in
                FindCoordinatorResponse.Coordinator(
                    key: key, nodeID: -1, port: -1, errorCode: .clusterAuthorizationFailed,
                    errorMessage: nil)
            }
            return .denied(.init(coordinators: denied))
        default: return .allowed
        }
        guard scope.context.version >= 4 else {
            guard !access.authorize(.describe, kind, request.key) else { return .allowed }
            return .denied(.init(errorCode: denialError, errorMessage: nil, nodeID: -1, port: -1))
        }
        let denied = request.coordinatorKeys.extractDenied { access.authorize(.describe, kind, $0) }
        guard !denied.isEmpty else { return .allowed }
        return .partiallyDenied { response in
            response.coordinators += denied.map {
                .init(key: $0, nodeID: -1, port: -1, errorCode: denialError, errorMessage: nil)
            }
        }
    }

    /// Authorizes the groups of an OffsetFetch request. The handler authorizes the topics.
    @Sendable private static func authorizeOffsetFetch(
        _ request: inout OffsetFetchRequest, _ scope: RequestScope, _ access: RequestAuthorizer
    ) -> AuthorizationResult<OffsetFetchResponse> {
        guard scope.context.version < OffsetFetchRequest.groupsFrom else {
            let denied = request.groups.extractDenied {
                access.authorize(.describe, .group, $0.groupID)
            }
            return .partiallyDenied { response in
                response.groups += denied.map {
                    .init(groupID: $0.groupID, errorCode: .groupAuthorizationFailed)
                }
            }
        }
        guard !access.authorize(.describe, .group, request.groupID) else { return .allowed }
        guard scope.context.version < OffsetFetchRequest.topLevelErrorFrom else {
            return .denied(.init(errorCode: .groupAuthorizationFailed))
        }
        return .denied(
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
