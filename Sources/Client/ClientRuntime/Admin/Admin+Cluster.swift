public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Describes the cluster's brokers, or its controllers if the client is bootstrapped from controllers.
    public func describeCluster(
        includingFenced: Bool = false
    ) async throws(ClientError) -> ClusterDescription {
        try await retrying("describing the cluster") {
            remaining throws(ClientError) -> ClusterDescription in
            var request = DescribeClusterRequest()
            request.endpointType = configuration.endpointType == .controllers ? 2 : 1
            request.includeFencedBrokers = includingFenced
            request.includeBrokerHealth = true
            // Require a newer version only if a field that it added differs from its default.
            let minimumVersion: Int16 = includingFenced ? 2 : request.endpointType == 2 ? 1 : 0
            let response = try await send(request, versions: minimumVersion...2, within: remaining)
                .message
            try response.errorCode.check(response.errorMessage)
            let nodes = response.brokers.map { broker in
                NodeDescription(
                    id: BrokerID(broker.brokerID),
                    address: ServerAddress(
                        host: broker.host, port: UInt16(clamping: broker.port)),
                    rack: broker.rack, isFenced: broker.isFenced,
                    duplicateAddress: broker.duplicateAddress)
            }
            return ClusterDescription(
                clusterID: response.clusterID, controllerID: BrokerID(response.controllerID),
                nodes: nodes.sorted { $0.id < $1.id },
                healthReport: BrokerHealthReport(in: response))
        }
    }

    /// Describes the metadata quorum as its leader sees it.
    ///
    /// - Parameter limit: the timeout; the default is `operationTimeout`.
    public func describeQuorum(
        within limit: Duration? = nil
    ) async throws(ClientError) -> QuorumDescription {
        try await retrying("describing the quorum", within: limit) {
            remaining throws(ClientError) -> QuorumDescription in
            var partition = DescribeQuorumRequest.PartitionData()
            partition.partitionIndex = TopicPartition.metadata.partition
            var topic = DescribeQuorumRequest.TopicData()
            topic.topicName = TopicPartition.metadata.topic
            topic.partitions = [partition]
            var request = DescribeQuorumRequest()
            request.topics = [topic]
            let isDirect = configuration.endpointType == .controllers
            let response = try await send(
                request, to: isDirect ? .controller : .any, within: remaining
            ).message
            try response.errorCode.check(response.errorMessage)
            guard let result = response.topics.first?.partitions.first else {
                throw .rejected(.unknownServerError, message: "The response contains no quorum.")
            }
            try result.errorCode.check(result.errorMessage)
            return Self.quorum(result, nodes: response.nodes)
        }
    }

    private static func quorum(
        _ result: DescribeQuorumResponse.PartitionData, nodes: [DescribeQuorumResponse.Node]
    ) -> QuorumDescription {
        func replica(_ state: DescribeQuorumResponse.ReplicaState) -> QuorumReplica {
            QuorumReplica(
                id: BrokerID(state.replicaID), directoryID: DirectoryID(state.replicaDirectoryID),
                logEndOffset: Offset(state.logEndOffset),
                lastFetch: Timestamp(state.lastFetchTimestamp),
                lastCaughtUp: Timestamp(state.lastCaughtUpTimestamp))
        }
        var endpoints: [BrokerID: [Endpoint]] = [:]
        for node in nodes {
            endpoints[BrokerID(node.nodeID)] = node.listeners.map {
                Endpoint(listener: $0.name, host: $0.host, port: $0.port)
            }
        }
        return QuorumDescription(
            leaderID: BrokerID(result.leaderID), leaderEpoch: Term(result.leaderEpoch),
            highWatermark: Offset(result.highWatermark),
            voters: result.currentVoters.map(replica), observers: result.observers.map(replica),
            endpoints: endpoints)
    }

    /// Returns the versions of Kafka's APIs and the features of `node`, or of any server if `node` is nil.
    public func apiVersions(
        of node: BrokerID? = nil
    ) async throws(ClientError) -> NodeApiVersions {
        let response = try await send(
            ApiVersionsExchange.request, to: node.map { .node($0) } ?? .any
        ).message
        try response.errorCode.check()
        var supported: [String: FeatureRange] = [:]
        for feature in response.supportedFeatures {
            supported[feature.name] = FeatureRange(
                min: feature.minVersion, max: feature.maxVersion)
        }
        var finalized: [String: Int16] = [:]
        for feature in response.finalizedFeatures {
            finalized[feature.name] = feature.maxVersionLevel
        }
        return NodeApiVersions(
            entries: response.apiKeys.filter { !ApiKey(rawValue: $0.apiKey).isPrivate }.map {
                NodeApiVersions.Entry(key: $0.apiKey, min: $0.minVersion, max: $0.maxVersion)
            },
            supportedFeatures: supported, finalizedFeatures: finalized,
            finalizedEpoch: response.finalizedFeaturesEpoch,
            isMartlet: NodeIdentity(in: response) != nil)
    }
}
