internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import InternalRecords
internal import MirrorCore
internal import Model
internal import Wire
internal import WireMessages

/// The requests of a mirror for the source cluster's topic configs and ACLs.
extension SourceCluster {
    /// The configs of some topics, and the error of each topic whose configs the source cluster has not returned.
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

    /// Reads the configs of topics in the source cluster.
    ///
    /// A source topic can itself be the current or former destination of another mirror. This method can also read the
    /// mirror state (`MirroredTopicState`) of such a topic.
    ///
    /// - Parameter keys: The configs to read, or nil for all configs.
    /// - Parameter includesState: True to read the mirror states too. If `keys` is nil, the mirror states are always
    ///   read.
    func configs(
        of topics: [Identifier], keys: [String]? = nil, includesState: Bool = false,
        from broker: RequestDestination = .any,
        then: @escaping Completion<TopicConfigResults>
    ) {
        let resources = topics.map {
            DescribeConfigsRequest.DescribeConfigsResource(
                resourceType: ConfigRecord.topicResource, resourceName: $0, configurationKeys: keys)
        }
        var results = TopicConfigResults()
        describeConfigs(
            of: resources[...], from: broker,
            includesMirrorState: keys == nil || includesState
        ) { found in
            guard found.errorCode == .none else {
                return results.errors[found.resourceName] = found.errorCode
            }
            do { results.configs[found.resourceName] = try Self.configs(in: found) } catch {
                results.errors[found.resourceName] = .corruptMessage
            }
        } then: { result in
            then(
                result.map { results }.mapError {
                    BackupError("The source's topic configs cannot be read: \($0)")
                })
        }
    }

    private static func configs(in found: DescribeConfigsResponse.DescribeConfigsResult)
        throws(DecodeError) -> SourceTopicConfigs
    {
        var configs = SourceTopicConfigs()
        configs.mirrorState = try found.encodedMirrorState.map(MirroredTopicState.init(encoded:))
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

    /// Builds one `MirrorPlanner.Candidate` for each source topic in `configs`. A candidate holds the topic's metadata
    /// and configs. `then` receives the candidates, sorted by topic name.
    ///
    /// - Parameter compared: The topics whose high watermarks this method also reads and stores in the candidates. If a
    ///   high watermark cannot be read, the method stores 0 and passes the error to `then`.
    func candidates(
        _ configs: [Identifier: SourceTopicConfigs], comparing compared: Set<Identifier>,
        in topology: ClusterTopology,
        then: @escaping ([MirrorPlanner.Candidate], _ failure: BackupError?) -> Void
    ) {
        let partitions = topology.partitions.keys.filter { compared.contains($0.topic) }.sorted()
        let online = partitions.filter { topology.partitions[$0]?.leader != BrokerID.none }
        offsets(.latest, of: online, in: topology) { ends in
            let failure = partitions.first { ends.values[$0] == nil }.map {
                let cause = ends.failure?.description ?? "The partition has no leader."
                return BackupError("The source's log of \($0) cannot be read. \(cause)")
            }
            let (topics, logs) = (
                SourceTopic.all(in: topology), Dictionary(grouping: partitions, by: \.topic)
            )
            let candidates = configs.sorted { $0.key < $1.key }.compactMap { name, configs in
                let logEnds = (logs[name] ?? []).map { ends.values[$0]?.rawValue ?? 0 }
                return topics[name].map {
                    MirrorPlanner.Candidate(name, $0, configs, logEnds: logEnds)
                }
            }
            then(candidates, failure)
        }
    }

    /// Makes source topics read-only. `then` receives nil on success.
    func fence(
        _ topics: [Identifier], with fence: SwitchFence = .pending, validateOnly: Bool,
        then: @escaping (ClientError?) -> Void
    ) {
        let configs = fence.configs.sorted { $0.key < $1.key }.map {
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

    /// Reads all ACLs. The result is nil if the source cluster has no authorizer.
    func acls(then: @escaping Completion<[ClusterMirrorChange.Acl]?>) {
        describeAcls { result in
            switch result {
            case .failure(.rejected(.securityDisabled, _)): then(.success(nil))
            case .failure(let error):
                let remedy =
                    error.isTransient
                    ? "" : " Grant DESCRIBE on the source cluster, or set mirror.acl.enable=false."
                then(.failure(BackupError("The source's ACLs are not copied: \(error).\(remedy)")))
            case .success(let records):
                let acls = records.map {
                    ClusterMirrorChange.Acl(
                        resourceType: $0.resourceType, resourceName: $0.resourceName,
                        patternType: $0.patternType, principal: $0.principal, host: $0.host,
                        operation: $0.operation, permissionType: $0.permissionType)
                }
                then(.success(acls))
            }
        }
    }

    /// Finds the topics that the client may describe but not read, by fetching one batch of each topic.
    func unreadableTopics(
        among topics: [Identifier], in topology: ClusterTopology,
        then: @escaping Completion<[Identifier]>
    ) {
        let fetches = topics.map { TopicPartition($0, 0) }
            .filter { topology.partitions[$0]?.leader ?? BrokerID.none != BrokerID.none }
            .map {
                BackupSession.Fetch(
                    partition: $0, offset: .zero, lastFetchedEpoch: .none, leaderEpoch: .none)
            }
        fetchPartitions(fetches, in: topology, bytesMax: 1, waitsForRecords: false) { results in
            // Fail only if a whole Fetch request has failed, so that some partition has no result. Errors for
            // individual partitions are expected. For example, the fetch offset 0 may be below the log start offset.
            if let failure = results.failure,
                fetches.contains(where: { results.values[$0.partition] == nil })
            {
                return then(.failure(failure))
            }
            let denied = results.values.filter { $0.value.errorCode == .topicAuthorizationFailed }
            then(.success(denied.map(\.key.topic).sorted()))
        }
    }
}
