package import ClientRuntime
package import Model

/// The collector of the `ClusterSnapshot` that `martlet doctor` checks. If a request fails, the snapshot omits its data
/// or contains the error.
package struct ClusterInspector: Sendable {
    /// The client for topic metadata and for requests to specific brokers.
    let admin: Admin
    let client: ClientConfiguration
    let runtime: ClientRuntime

    private static let responseTimeout = Duration.seconds(5)
    /// The timeout of one admin operation. An unhealthy cluster may respond late or not at all.
    package static let operationTimeout = Duration.seconds(10)

    package init(admin: Admin, client: ClientConfiguration, runtime: ClientRuntime) {
        (self.admin, self.client, self.runtime) = (admin, client, runtime)
    }

    /// Adds details to the cluster snapshot from a `ClusterProbe`. This method skips brokers and a quorum that the
    /// probe found unavailable, so that it does not wait for further timeouts during an outage.
    package func snapshot(extending probed: ClusterSnapshot) async -> ClusterSnapshot {
        var snapshot = probed
        let reachesController = HealthAssessment(.snapshot(probed)).suspected.isEmpty
        async let addingReplicas = reachesController ? replicasBeingAdded() : [:]
        let unchecked = snapshot.unfencedBrokers.filter {
            [.reachable, .notProbed].contains(snapshot.reachability[$0.id])
        }
        let probes = await concurrently(unchecked) { node throws(ClientError) in
            await probeReachability(node, of: probed.cluster.clusterID)
        }
        for (node, result) in probes { snapshot.reachability[node.id] = result.value }
        for node in snapshot.unfencedBrokers where snapshot.reachability[node.id] == .reachable {
            let directories = await Result { () async throws(ClientError) in
                try await admin.describeDiskSpace(of: node.id)
            }
            snapshot.directories.append(.init(broker: node.id, result: directories))
            snapshot.replicationConfigs.append(
                .init(broker: node.id, settings: await replicationConfigs(of: node.id)))
        }
        snapshot.setAsideRecords = await BrokerSetAsideRecords.fetch(
            from: snapshot.reachableBrokers.map(\.id), using: admin)
        do {
            snapshot.topics = try await describeAllTopics()
            snapshot.tieredPartitions = try await describeTieredPartitions(snapshot)
            snapshot.maxTimestamps = await fetchMaxRecordTimestamps(snapshot)
        } catch {
            snapshot.topicsFailure = error
        }
        snapshot.addingReplicas = await addingReplicas
        return snapshot
    }

    // MARK: Brokers

    private func probeReachability(
        _ node: NodeDescription, of clusterID: String
    ) async -> ClusterSnapshot.Reachability {
        do {
            let response = try await Self.probe(node.address, for: node.id, client, runtime)
            if response.clusterID != clusterID { return .otherCluster(response.clusterID) }
            return response.isExpected ? .reachable : .otherNode
        } catch {
            if case .unresponsive = error { return .unresponsive(reason: error.description) }
            return .down(reason: error.description)
        }
    }

    /// Probes the server at `address` with a client that uses only this address as its bootstrap server.
    package static func probe(
        _ address: ServerAddress, for broker: BrokerID, _ client: ClientConfiguration,
        _ runtime: ClientRuntime
    ) async throws(ClientError) -> ProbeResult {
        var alone = client
        alone.bootstrapServers = [address]
        alone.endpointType = .brokers
        return try await withTemporaryAdmin(alone, runtime) { admin throws(ClientError) in
            try await admin.probe(
                for: broker, within: min(responseTimeout, client.operationTimeout))
        }
    }

    private func replicationConfigs(of broker: BrokerID) async -> [String: Int] {
        var replicationConfigs: [String: Int] = [:]
        let resource = ConfigResource(.broker, Identifier(node: broker))
        // Other broker versions may lack some of these configs. The checks skip a config that is not returned.
        let described = await Result { () async throws(ClientError) in
            try await admin.describeConfigs([resource])
        }
        for entry in (described.value ?? []).flatMap(\.entries)
        where ClusterSnapshot.replicaSettings.contains(entry.name) {
            replicationConfigs[entry.name] = entry.value.flatMap { Int($0) }
        }
        return replicationConfigs
    }

    // MARK: Topics

    /// Returns the replicas that partition reassignments are adding. The result is empty if no controller is active; a
    /// separate health check reports that problem.
    private func replicasBeingAdded() async -> [TopicPartition: Set<BrokerID>] {
        let found = await Result { () async throws(ClientError) in
            try await withTemporaryAdmin(client, runtime) { admin throws(ClientError) in
                try await admin.listReassignments()
            }
        }
        guard case .success(let reassignments) = found else { return [:] }
        return Dictionary(
            reassignments.map { ($0.partition, Set($0.adding)) }, uniquingKeysWith: { $1 })
    }

    private func describeAllTopics() async throws(ClientError) -> [ClusterSnapshot.Topic] {
        let names = try await admin.listTopics().map(\.name)
        let described = try await admin.describeTopics(names)
        let minimums = try await admin.topicConfig("min.insync.replicas", of: names)
        let unclean = try await admin.topicConfig("unclean.leader.election.enable", of: names)
        return described.compactMap { name, result in
            // Skip a topic that was deleted after it was listed.
            guard case .success(let description) = result else { return nil }
            return ClusterSnapshot.Topic(
                description: description, minInSync: minimums[name].flatMap { Int($0) },
                allowsUncleanElection: unclean[name] == "true")
        }
    }

    private func describeTieredPartitions(_ snapshot: ClusterSnapshot) async throws(ClientError)
        -> [BrokerTieredPartitions]
    {
        let tiering = try await admin.topicConfig(
            "remote.storage.enable", of: snapshot.topics.map(\.description.name))
        // A topic that has lost its configs can still have remote records.
        let hasMetadataTopic = snapshot.topics.contains {
            $0.description.name == .remoteLogMetadataTopic
        }
        guard tiering.values.contains("true") || hasMetadataTopic else { return [] }
        return await BrokerTieredPartitions.fetch(
            [], from: snapshot.reachableBrokers.map(\.id), using: admin)
    }

    private func fetchMaxRecordTimestamps(
        _ snapshot: ClusterSnapshot
    ) async -> [(partition: TopicPartition, time: Timestamp)] {
        let reachable = snapshot.partitions.filter {
            snapshot.reachability[$0.partition.leader] == .reachable
        }
        let led = reachable.map { topic, partition in
            TopicPartition(topic.description.name, partition.partition)
        }
        let found = await Result { () async throws(ClientError) in
            try await admin.listOffsets(led.map { ($0, .maxTimestamp) })
        }
        // Ignore the failure here, because other health checks report a broker that does not respond.
        guard case .success(let listed) = found else { return [] }
        return listed.compactMap { partition, result in
            guard case .success(let offset) = result, offset.timestamp != .none else { return nil }
            return (partition, offset.timestamp)
        }
    }
}
