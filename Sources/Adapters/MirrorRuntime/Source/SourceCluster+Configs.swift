internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import InternalRecords
internal import MirrorCore
internal import Model
internal import Wire
internal import WireMessages

/// The requests of a mirror for the source's topic configs and ACLs.
extension SourceCluster {
    /// The configs of some topics, and the error of each topic whose configs the source has not returned.
    struct TopicConfigResults {
        var configs: [Identifier: SourceTopicConfigs] = [:]
        var errors: [Identifier: ErrorCode] = [:]

        /// The description of the first error, or nil if there is no error.
        var problem: String? {
            errors.min { $0.key < $1.key }.map { name, code in
                code == .topicAuthorizationFailed
                    ? "The source denies DESCRIBE_CONFIGS on topic \(name). Grant that permission."
                    : "The source's configs of topic \(name) cannot be read: \(code)."
            }
        }
    }

    /// Reads the configs and the mirror states of topics.
    ///
    /// - Parameter keys: The configs to read, or nil for all configs.
    func configs(
        of topics: [Identifier], keys: [String]? = nil, from broker: RequestDestination = .any,
        adding earlier: TopicConfigResults = .init(), then: @escaping Completion<TopicConfigResults>
    ) {
        guard !topics.isEmpty else { return then(.success(earlier)) }
        var request = DescribeConfigsRequest(
            resources: topics.prefix(Self.resourcesPerRequest).map {
                .init(
                    resourceType: ConfigRecord.topicResource, resourceName: $0,
                    configurationKeys: keys)
            })
        if keys == nil {
            request.unknownTaggedFields = [
                RawTaggedField(tag: MirroredTopicState.tag, data: .empty)
            ]
        }
        send(request, to: broker, versions: 4...4) { [self] result in
            var results = earlier
            do {
                for found in try result.get().results {
                    if found.errorCode == .none {
                        results.configs[found.resourceName] = try Self.configs(in: found)
                    } else {
                        results.errors[found.resourceName] = found.errorCode
                    }
                }
            } catch {
                return then(
                    .failure(BackupError("The source's topic configs cannot be read: \(error)")))
            }
            configs(
                of: Array(topics.dropFirst(Self.resourcesPerRequest)), keys: keys, from: broker,
                adding: results, then: then)
        }
    }

    private static func configs(in found: DescribeConfigsResponse.DescribeConfigsResult)
        throws(DecodeError) -> SourceTopicConfigs
    {
        var configs = SourceTopicConfigs()
        configs.mirrorState = try MirroredTopicState(in: found.unknownTaggedFields)
        for config in found.configs where config.value != nil {
            configs.values[config.name] = config.value
            if config.configSource == ConfigSource.dynamicTopic.rawValue {
                configs.ownNames.insert(config.name)
            }
            if keepsTopicConfig(config.name, from: ConfigSource(rawValue: config.configSource)) {
                configs.neededNames.insert(config.name)
            }
        }
        return configs
    }

    /// Makes source topics read-only by setting `SourceTopicConfigs.fence`. `then` receives nil on success.
    func fence(_ topics: [Identifier], validateOnly: Bool, then: @escaping (ClientError?) -> Void) {
        let configs = SourceTopicConfigs.fence.sorted { $0.key < $1.key }.map {
            MirroredTopicState.ReplacedConfig(name: $0.key, value: $0.value)
        }
        alterConfigs(topics.map { ($0, configs) }, validateOnly: validateOnly, then: then)
    }

    /// Sets topic configs, and deletes the configs that have no value. A topic that no longer exists is not an error.
    func alterConfigs(
        _ topics: [(name: Identifier, configs: [MirroredTopicState.ReplacedConfig])],
        validateOnly: Bool = false,
        then: @escaping (ClientError?) -> Void
    ) {
        var request = IncrementalAlterConfigsRequest()
        request.validateOnly = validateOnly
        let (set, delete): (Int8, Int8) = (0, 1)
        request.resources = topics.map { topic in
            .init(
                resourceType: ConfigRecord.topicResource, resourceName: topic.name,
                configs: topic.configs.map {
                    .init(
                        name: $0.name, configOperation: $0.value == nil ? delete : set,
                        value: $0.value)
                })
        }
        send(request) { result in
            let rejected = result.value?.responses.first {
                $0.errorCode != .none && $0.errorCode != .unknownTopicOrPartition
            }
            then(
                result.error
                    ?? rejected.map {
                        .rejected(
                            $0.errorCode, message: "topic \($0.resourceName): \($0.errorCode)")
                    })
        }
    }

    /// Reads all ACLs. The result is nil if the source has no authorizer.
    func acls(then: @escaping Completion<[ClusterMirrorChange.Acl]?>) {
        let request = DescribeAclsRequest(
            resourceTypeFilter: AclResourceType.any.rawValue, resourceNameFilter: nil,
            patternTypeFilter: PatternType.any.rawValue, principalFilter: nil, hostFilter: nil,
            operation: AclOperation.any.rawValue, permissionType: AclPermissionType.any.rawValue)
        send(request) { result in
            switch result.flatMap({ $0.errorCode.result($0.resources) }) {
            case .failure(.rejected(.securityDisabled, _)): then(.success(nil))
            case .failure(let error):
                let remedy =
                    error.isTransient
                    ? "" : " Grant DESCRIBE on the source cluster, or set mirror.acl.enable=false."
                then(.failure(BackupError("The source's ACLs are not copied: \(error).\(remedy)")))
            case .success(let resources):
                let acls = resources.flatMap { resource in
                    resource.acls.map {
                        ClusterMirrorChange.Acl(
                            resourceType: resource.resourceType,
                            resourceName: resource.resourceName,
                            patternType: resource.patternType, principal: $0.principal,
                            host: $0.host,
                            operation: $0.operation, permissionType: $0.permissionType)
                    }
                }
                then(.success(acls))
            }
        }
    }

    /// Finds the topics that the client may describe but not read, by fetching one batch of each topic.
    func unreadableTopics(
        among topics: [Identifier], in topology: ClusterTopology,
        then: @escaping ([Identifier]) -> Void
    ) {
        let fetches = topics.map { TopicPartition($0, 0) }
            .filter { topology.partitions[$0]?.leader ?? BrokerID.none != BrokerID.none }
            .map {
                BackupSession.Fetch(
                    partition: $0, offset: .zero, lastFetchedEpoch: .none, leaderEpoch: .none)
            }
        fetchPartitions(fetches, in: topology, bytesMax: 1, waitsForRecords: false) { results in
            then(
                results.values.filter { $0.value.errorCode == .topicAuthorizationFailed }.map(
                    \.key.topic
                ).sorted())
        }
    }
}
