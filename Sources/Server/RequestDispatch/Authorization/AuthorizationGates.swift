internal import Balancing
internal import Metadata
internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire
package import WireMessages

/// The ACLs that each API requires, following Kafka's table of operations and resources. A broker does not authorize
/// requests that it forwards. The controller authorizes them as the original client.
extension AuthorizationGate {
    /// The authorization gate of each supported API.
    static let all: [ApiKey: AuthorizationGate] = {
        // The share fetch handlers authorize each partition, because requests omit the partitions of their session. The
        // delegation token handlers first check how the client authenticated.
        var all: [ApiKey: AuthorizationGate] = [
            .apiVersions: .passThrough, .saslHandshake: .passThrough,
            .saslAuthenticate: .passThrough,
            .shareFetch: .passThrough, .shareAcknowledge: .passThrough,
            .createDelegationToken: .passThrough, .renewDelegationToken: .passThrough,
            .expireDelegationToken: .passThrough, .describeDelegationToken: .passThrough,
            // As in Kafka, client telemetry needs no ACL.
            .getTelemetrySubscriptions: .passThrough, .pushTelemetry: .passThrough,
        ]
        for gates in [
            records, partitionQueries, groups, transactions, shareGroups, shareState, streamsGroups,
            topics, cluster, security, configs, interNode, privateAPIs,
        ] {
            all.merge(gates) { _, _ in preconditionFailure("An API has more than one gate.") }
        }
        return all
    }()

    /// The APIs that a node serves before it has loaded the ACLs. The node needs them to replicate the metadata log,
    /// which contains the ACLs.
    static let servedBeforeAclsLoad: Set<ApiKey> = [
        .apiVersions, .saslHandshake, .saslAuthenticate, .vote, .beginQuorumEpoch, .endQuorumEpoch,
        .fetch, .fetchSnapshot, .updateRaftVoter,
    ]

    /// The authorization gates of the cluster administration APIs.
    private static let cluster: [ApiKey: AuthorizationGate] = [
        .alterReplicaLogDirs: .checking(AlterReplicaLogDirsRequest.self) { request, _, access in
            guard !access.authorize(.alter) else { return .allowed }
            var response = AlterReplicaLogDirsResponse()
            response.results = request.dirs.flatMap(\.topics).map { topic in
                .init(
                    topicName: topic.name,
                    partitions: topic.partitions.map {
                        .init(partitionIndex: $0, errorCode: .clusterAuthorizationFailed)
                    })
            }
            return .denied(response)
        },
        .describeLogDirs: .cluster(DescribeLogDirsRequest.self, .describe, \.errorCode),
        .electLeaders: .checking(ElectLeadersRequest.self) { request, scope, access in
            guard !access.authorize(.alter) else { return .allowed }
            return .denied(
                ElectLeadersResponse.unauthorized(request, version: scope.context.version))
        },
        .alterPartitionReassignments: .checking(AlterPartitionReassignmentsRequest.self) {
            request, _, access in
            guard !access.authorize(.alter) else { return .allowed }
            var response = AlterPartitionReassignmentsResponse(
                errorCode: .clusterAuthorizationFailed, errorMessage: clusterDenial)
            response.responses = request.topics.map { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex,
                            errorCode: .clusterAuthorizationFailed, errorMessage: clusterDenial)
                    })
            }
            return .denied(response)
        },
        .listPartitionReassignments: .checking(ListPartitionReassignmentsRequest.self) {
            request, _, access in
            guard !access.authorize(.describe) else { return .allowed }
            var response = ListPartitionReassignmentsResponse(
                errorCode: .clusterAuthorizationFailed, errorMessage: clusterDenial)
            response.topics = (request.topics ?? []).map { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitionIndexes.map { .init(partitionIndex: $0) })
            }
            return .denied(response)
        },
        .describeQuorum: .cluster(
            DescribeQuorumRequest.self, .describe, \.errorCode, \.errorMessage),
        .updateFeatures: .cluster(
            UpdateFeaturesRequest.self, .alter, \.errorCode, \.errorMessage),
        .unregisterBroker: .cluster(
            UnregisterBrokerRequest.self, .alter, \.errorCode, \.errorMessage),
        .unregisterController: .cluster(
            UnregisterControllerRequest.self, .alter, \.errorCode, \.errorMessage),
        .addRaftVoter: .cluster(AddRaftVoterRequest.self, .alter, \.errorCode, \.errorMessage),
        .removeRaftVoter: .cluster(
            RemoveRaftVoterRequest.self, .alter, \.errorCode, \.errorMessage),
        // As in Kafka, a controller describes the cluster only to a client that may alter it (KIP-919).
        .describeCluster: .checking(DescribeClusterRequest.self) { _, scope, access in
            guard scope.context.listener.kind == .controller, !access.authorize(.alter) else {
                return .allowed
            }
            return .denied(.init(errorCode: .clusterAuthorizationFailed))
        },
    ]

    /// The gates of the ACL and SCRAM credential APIs.
    private static let security: [ApiKey: AuthorizationGate] = [
        .describeAcls: .cluster(DescribeAclsRequest.self, .describe, \.errorCode, \.errorMessage),
        .createAcls: .checking(CreateAclsRequest.self) { request, _, access in
            guard !access.authorize(.alter) else { return .allowed }
            var response = CreateAclsResponse()
            response.results = request.creations.map { _ in
                .init(errorCode: .clusterAuthorizationFailed, errorMessage: nil)
            }
            return .denied(response)
        },
        .deleteAcls: .checking(DeleteAclsRequest.self) { request, _, access in
            guard !access.authorize(.alter) else { return .allowed }
            var response = DeleteAclsResponse()
            response.filterResults = request.filters.map { _ in
                .init(errorCode: .clusterAuthorizationFailed, errorMessage: nil)
            }
            return .denied(response)
        },
        .describeUserScramCredentials: .checking(DescribeUserScramCredentialsRequest.self) {
            request, _, access in
            guard !access.authorize(.describe) else { return .allowed }
            var response = DescribeUserScramCredentialsResponse(
                errorCode: .clusterAuthorizationFailed, errorMessage: clusterDenial)
            response.results = (request.users ?? []).map { _ in
                .init(errorCode: .clusterAuthorizationFailed, errorMessage: clusterDenial)
            }
            return .denied(response)
        },
        .alterUserScramCredentials: .checking(AlterUserScramCredentialsRequest.self) {
            request, _, access in
            guard !access.authorize(.alter) else { return .allowed }
            return .denied(
                AlterUserScramCredentialsResponse.errorResponse(
                    request, .clusterAuthorizationFailed, nil))
        },
    ]

    private static let balancerDenial =
        "The balancer moves replicas, so its configs require both ALTER and ALTER_CONFIGS on the cluster."

    /// The gates of the config and client quota APIs. The balancer's configs can reassign partitions and unregister
    /// brokers, so they also require ALTER on the cluster, as the APIs for those operations do.
    private static let configs: [ApiKey: AuthorizationGate] = [
        .describeConfigs: .perEntry(
            DescribeConfigsRequest.self, \.resources, \.results,
            allowIf: { $2.authorize(.describeConfigs, ofKind: $0.resourceType, $0.resourceName) },
            else: {
                .init(
                    errorCode: RequestAuthorizer.authorizationError(ofKind: $0.resourceType),
                    errorMessage: nil,
                    resourceType: $0.resourceType, resourceName: $0.resourceName)
            }
        ).unless(DescribeConfigsRequest.self) { request, _ in request.hasUnknownResourceType },
        .alterConfigs: .perEntry(
            AlterConfigsRequest.self, \.resources, \.responses,
            allowIf: { resource, _, access in
                access.authorize(
                    .alterConfigs, ofKind: resource.resourceType, resource.resourceName)
                    && (!resource.configuresBalancer || access.authorize(.alter))
            },
            else: {
                .init(
                    errorCode: $0.denial,
                    errorMessage: $0.configuresBalancer ? balancerDenial : nil,
                    resourceType: $0.resourceType, resourceName: $0.resourceName)
            }),
        .incrementalAlterConfigs: .checking(IncrementalAlterConfigsRequest.self) {
            request, _, access in
            let denied = request.resources.extractDenied { resource in
                access.authorize(
                    .alterConfigs, ofKind: resource.resourceType, resource.resourceName)
                    && (!resource.configuresBalancer || access.authorize(.alter))
            }
            guard !denied.isEmpty else { return .allowed }
            let counts = Dictionary(denied.map { ($0.key, 1) }, uniquingKeysWith: +)
            return .partiallyDenied { response in
                response.responses += denied.map {
                    .init(
                        errorCode: counts[$0.key] == 1 ? $0.denial : .invalidRequest,
                        errorMessage: $0.configuresBalancer ? balancerDenial : nil,
                        resourceType: $0.resourceType, resourceName: $0.resourceName)
                }
            }
        },
        .listConfigResources: .cluster(
            ListConfigResourcesRequest.self, .describeConfigs, \.errorCode),
        .describeClientQuotas: .checking(DescribeClientQuotasRequest.self) { _, _, access in
            guard !access.authorize(.describeConfigs) else { return .allowed }
            return .denied(
                .init(
                    errorCode: .clusterAuthorizationFailed, errorMessage: clusterDenial,
                    entries: nil))
        },
        .alterClientQuotas: .checking(AlterClientQuotasRequest.self) { request, _, access in
            guard !access.authorize(.alterConfigs) else { return .allowed }
            var response = AlterClientQuotasResponse()
            response.entries = request.entries.map { entry in
                .init(
                    errorCode: .clusterAuthorizationFailed, errorMessage: nil,
                    entity: entry.entity.map {
                        .init(entityType: $0.entityType, entityName: $0.entityName)
                    })
            }
            return .denied(response)
        },
    ]

    /// The authorization gates of the inter-node APIs, which all require CLUSTER_ACTION.
    private static let interNode: [ApiKey: AuthorizationGate] = [
        .vote: .cluster(VoteRequest.self, .clusterAction, \.errorCode),
        .beginQuorumEpoch: .cluster(BeginQuorumEpochRequest.self, .clusterAction, \.errorCode),
        .endQuorumEpoch: .cluster(EndQuorumEpochRequest.self, .clusterAction, \.errorCode),
        .fetchSnapshot: .cluster(FetchSnapshotRequest.self, .clusterAction, \.errorCode),
        .updateRaftVoter: .cluster(UpdateRaftVoterRequest.self, .clusterAction, \.errorCode),
        .envelope: .cluster(EnvelopeRequest.self, .clusterAction, \.errorCode),
        .alterPartition: .cluster(AlterPartitionRequest.self, .clusterAction, \.errorCode),
        .brokerRegistration: .cluster(BrokerRegistrationRequest.self, .clusterAction, \.errorCode),
        .brokerHeartbeat: .cluster(BrokerHeartbeatRequest.self, .clusterAction, \.errorCode),
        .allocateProducerIds: .cluster(
            AllocateProducerIdsRequest.self, .clusterAction, \.errorCode),
        .controllerRegistration: .cluster(
            ControllerRegistrationRequest.self, .clusterAction, \.errorCode, \.errorMessage),
        .assignReplicasToDirs: .cluster(
            AssignReplicasToDirsRequest.self, .clusterAction, \.errorCode),
    ]
}

extension RequestAuthorizer {
    /// Whether the client may perform `operation` on a config resource. `kind` is the resource type from the request.
    fileprivate func authorize(
        _ operation: AclOperation, ofKind kind: Int8, _ name: Identifier
    ) -> Bool {
        switch ConfigResourceKind(rawValue: kind) {
        case .topic: authorize(operation, .topic, name)
        case .group: authorize(operation, .group, name)
        default: authorize(operation)
        }
    }

    fileprivate static func authorizationError(ofKind kind: Int8) -> ErrorCode {
        switch ConfigResourceKind(rawValue: kind) {
        case .topic: .topicAuthorizationFailed
        case .group: .groupAuthorizationFailed
        default: .clusterAuthorizationFailed
        }
    }

    /// Returns the error for a denied change of configs. Kafka reports a malformed change before it authorizes it.
    fileprivate static func denial(ofKind kind: Int8, names: [String], setsNull: Bool) -> ErrorCode
    {
        let isMalformed =
            !ConfigResourceKind(rawValue: kind).isKnownToClients || setsNull
            || Set(names).count < names.count
        return isMalformed ? .invalidRequest : authorizationError(ofKind: kind)
    }
}

extension ConfigResourceKind {
    fileprivate var isKnownToClients: Bool {
        [.topic, .broker, .brokerLogger, .clientMetrics, .group].contains(self)
    }
}

extension DescribeConfigsRequest {
    /// True if a resource has an unknown type. All resources of such a request fail with INVALID_REQUEST.
    package var hasUnknownResourceType: Bool {
        resources.contains { !ConfigResourceKind(rawValue: $0.resourceType).isKnownToClients }
    }
}

extension IncrementalAlterConfigsRequest.AlterConfigsResource {
    fileprivate var key: ConfigResource {
        ConfigResource(ConfigResourceKind(rawValue: resourceType), resourceName)
    }

    fileprivate var denial: ErrorCode {
        let delete: Int8 = 1
        return RequestAuthorizer.denial(
            ofKind: resourceType, names: configs.map(\.name),
            setsNull: configs.contains { $0.value == nil && $0.configOperation != delete })
    }

    fileprivate var configuresBalancer: Bool {
        resourceType == ConfigResourceKind.broker.rawValue
            && configs.contains { BalancerRequests.isBalancerConfig($0.name) }
    }
}

extension AlterConfigsRequest.AlterConfigsResource {
    fileprivate var denial: ErrorCode {
        RequestAuthorizer.denial(
            ofKind: resourceType, names: configs.map(\.name),
            setsNull: configs.contains { $0.value == nil })
    }

    /// The controller ignores `balancer.state` in this request, and keeps the balancer's configs that it omits.
    fileprivate var configuresBalancer: Bool {
        resourceType == ConfigResourceKind.broker.rawValue
            && configs.contains {
                BalancerRequests.isBalancerConfig($0.name) && $0.name != BalancerState.key
            }
    }
}
