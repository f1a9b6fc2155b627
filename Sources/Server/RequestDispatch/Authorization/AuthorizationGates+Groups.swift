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
        .joinGroup: .checking(JoinGroupRequest.self) { request, scope, access in
            guard !access.authorize(.read, .group, request.groupID) else { return .allowed }
            return .denied(
                .init(
                    errorCode: .groupAuthorizationFailed,
                    protocolName: scope.context.version >= 7 ? nil : ""))
        },
        .syncGroup: group(SyncGroupRequest.self, .read, \.groupID, \.errorCode)
            .unless(SyncGroupRequest.self) { $0.lacksProtocol(in: $1) },
        .heartbeat: .group(HeartbeatRequest.self, .read, \.groupID, \.errorCode),
        .leaveGroup: .group(LeaveGroupRequest.self, .read, \.groupID, \.errorCode),
        .consumerGroupHeartbeat: .groupHeartbeat(
            ConsumerGroupHeartbeatRequest.self, \.groupID, \.errorCode,
            topics: { $0.subscribedTopicNames ?? [] }),
        .consumerGroupDescribe: .perGroup(
            ConsumerGroupDescribeRequest.self, .describe, \.groupIDs, \.groups,
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        .describeGroups: .perGroup(
            DescribeGroupsRequest.self, .describe, \.groups, \.groups,
            else: { .init(errorCode: .groupAuthorizationFailed, groupID: $0) }),
        // The handler omits the groups that the client may not describe.
        .listGroups: .passThrough,
        .deleteGroups: .perGroup(
            DeleteGroupsRequest.self, .delete, \.groupsNames, \.results,
            else: { .init(groupID: $0, errorCode: .groupAuthorizationFailed) }),
        .offsetDelete: group(
            OffsetDeleteRequest.self, .delete, \.groupID, \.errorCode
        ).then(
            .checking(OffsetDeleteRequest.self) { request, _, access in
                let denied = request.topics.extractDenied {
                    access.authorize(.read, .topic, $0.name)
                }
                guard !denied.isEmpty else { return .allowed }
                return .partiallyDenied { response in
                    guard response.errorCode == .none else { return }
                    response.topics =
                        (denied.map { .init(denying: $0) } + response.topics).mergedByTopic
                }
            }),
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
                response.topics =
                    (denied.map { .init($0, .topicAuthorizationFailed) } + response.topics)
                    .mergedByTopic
            }
        },
        .offsetFetch: .checking(OffsetFetchRequest.self, authorizeOffsetFetch),
    ]

    /// Returns an authorization gate that requires `operation` on the request's group and reports a denial in the
    /// top-level error code.
    static func group<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AclOperation, _ groupID: FieldPath<Request, Identifier>,
        _ code: FieldPath<Request.Response, ErrorCode>
    ) -> AuthorizationGate {
        requiring(type, code, else: .groupAuthorizationFailed) { request, access in
            access.authorize(operation, .group, request[keyPath: groupID])
        }
    }

    /// Returns the gate for the heartbeat of a consumer or streams group. It requires READ on the group and
    /// DESCRIBE on all of `topics`.
    static func groupHeartbeat<Request: RequestMessage>(
        _ type: Request.Type, _ groupID: FieldPath<Request, Identifier>,
        _ code: FieldPath<Request.Response, ErrorCode>,
        topics: @escaping @Sendable (Request) -> [Identifier]
    ) -> AuthorizationGate {
        group(type, .read, groupID, code).then(
            requiring(type, code, else: .topicAuthorizationFailed) { request, access in
                topics(request).allSatisfy { access.authorize(.describe, .topic, $0) }
            })
    }

    /// Returns a gate that requires `operation` on each group in a list of group IDs.
    static func perGroup<Request: RequestMessage, Result>(
        _ type: Request.Type, _ operation: AclOperation,
        _ groupIDs: FieldPath<Request, [Identifier]>,
        _ results: FieldPath<Request.Response, [Result]>,
        else errorResult: @escaping @Sendable (Identifier) -> Result
    ) -> AuthorizationGate {
        perEntry(
            type, groupIDs, results, allowIf: { $2.authorize(operation, .group, $0) },
            else: errorResult)
    }

    /// Returns a gate that responds with `error` in the top-level error code unless `isAllowed` returns true.
    private static func requiring<Request: RequestMessage>(
        _ type: Request.Type, _ code: FieldPath<Request.Response, ErrorCode>, else error: ErrorCode,
        _ isAllowed: @escaping @Sendable (Request, RequestAuthorizer) -> Bool
    ) -> AuthorizationGate {
        checking(type) { request, _, access in
            guard !isAllowed(request, access) else { return .allowed }
            var response = Request.Response()
            response[keyPath: code] = error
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
        self.init(
            name: topic.name, topicID: topic.topicID,
            partitions: topic.partitions.map {
                .init(partitionIndex: $0.partitionIndex, errorCode: error)
            })
    }
}

extension OffsetDeleteResponse.OffsetDeleteResponseTopic {
    fileprivate init(denying topic: OffsetDeleteRequest.OffsetDeleteRequestTopic) {
        self.init(
            name: topic.name,
            partitions: topic.partitions.map {
                .init(partitionIndex: $0.partitionIndex, errorCode: .topicAuthorizationFailed)
            })
    }
}

extension OffsetFetchResponse.OffsetFetchResponseTopic {
    fileprivate init(_ topic: OffsetFetchRequest.OffsetFetchRequestTopic, _ error: ErrorCode) {
        self.init(
            name: topic.name,
            partitions: topic.partitionIndexes.map {
                .init(partitionIndex: $0, committedOffset: -1, errorCode: error)
            })
    }
}
