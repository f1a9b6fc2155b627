internal import ClientRuntime
internal import Health
internal import Model

extension ClusterProbe {
    /// Fetches the descriptions of the topics to check from the server at `source`, and adds them to `snapshot`.
    func addTopics(
        to snapshot: inout ClusterSnapshot, from source: ServerAddress, skipsListing: Bool
    ) async {
        let described: [TopicDescription]
        do {
            described = try await describeWatchedTopics(at: source, skipsListing: skipsListing)
        } catch {
            snapshot.topicsFailure = error
            return
        }
        let underReplicated = described.filter { topic in
            topic.partitions.contains { $0.inSyncReplicas.count < $0.replicas.count }
        }.map(\.name)
        var minimums: [Identifier: String] = [:]
        let result = await request(to: source) { admin throws(ClientError) in
            try await admin.topicConfig("min.insync.replicas", of: underReplicated)
        }
        switch result {
        case .success(let values): minimums = values
        case .failure(let error): snapshot.topicsFailure = error
        }
        snapshot.topics = described.map { topic in
            ClusterSnapshot.Topic(
                description: topic, minInSync: minimums[topic.name].flatMap { Int($0) },
                allowsUncleanElection: false)
        }
        await addReassignments(to: &snapshot, from: source)
        let offsetsTopic = WatchedTopics.offsetsTopic
        if topics.usesGroups, !skipsListing, !deniedTopics.contains(offsetsTopic),
            !described.contains(where: { $0.name == offsetsTopic })
        {
            await addOffsetsReplicationFactor(to: &snapshot)
        }
    }

    /// Adds the ongoing reassignments to the snapshot, so that a replica that is still being added is not reported as
    /// lagging. The request is sent only if a running replica is out of sync.
    private func addReassignments(to snapshot: inout ClusterSnapshot, from source: ServerAddress)
        async
    {
        let reach = snapshot.reachability
        let hasLaggingReplica = snapshot.partitions.contains { _, partition in
            partition.replicas.contains {
                reach[$0] == .reachable && !partition.inSyncReplicas.contains($0)
            }
        }
        guard hasLaggingReplica, !snapshot.isQuorumLost, case .success = snapshot.quorum else {
            return
        }
        let result = await request(to: source) { admin throws(ClientError) in
            try await admin.listReassignments()
        }
        guard case .success(let reassignments) = result else { return }
        snapshot.addingReplicas = Dictionary(
            reassignments.map { ($0.partition, Set($0.adding)) }, uniquingKeysWith: { $1 })
    }

    private func describeWatchedTopics(
        at source: ServerAddress, skipsListing: Bool
    ) async throws(ClientError) -> [TopicDescription] {
        if case .named(let names) = topics.selection {
            let internalTopics = topics.usesGroups ? [WatchedTopics.offsetsTopic] : []
            return try await describeAuthorizedTopics(
                Set(names + internalTopics).sorted(), at: source)
        }
        guard !skipsListing else { return [] }
        let all = try await request(to: source) { admin throws(ClientError) in
            try await admin.listTopics()
        }.get()
        let isWatched = topics.makeTopicNameFilter()
        let watched = all.filter { isWatched($0.name) }
        // Describe topics with offline partitions again, because Metadata omits the eligible leader replicas.
        let offline = watched.filter { $0.partitions.contains { $0.leader == .none } }
        let details = Dictionary(
            try await describeAuthorizedTopics(offline.map(\.name), at: source).map {
                ($0.name, $0)
            },
            uniquingKeysWith: { $1 })
        return watched.map { details[$0.name] ?? $0 }
    }

    /// Describes the topics that exist and that the client may describe.
    private func describeAuthorizedTopics(
        _ names: [Identifier], at source: ServerAddress
    ) async throws(ClientError) -> [TopicDescription] {
        let allowed = names.filter { !deniedTopics.contains($0) }
        let results = try await request(to: source) { admin throws(ClientError) in
            try await admin.describeTopics(allowed)
        }.get()
        var described: [TopicDescription] = []
        for (name, result) in results {
            switch result {
            case .success(let topic): described.append(topic)
            case .failure(.rejected(.topicAuthorizationFailed, _)): deniedTopics.insert(name)
            // Ignore other errors, because the command that runs the probe reports a missing or invalid topic.
            case .failure: break
            }
        }
        return described
    }

    /// Reads `offsets.topic.replication.factor`. If it exceeds the number of brokers, the offsets topic cannot
    /// be created and every group request is retried forever.
    private func addOffsetsReplicationFactor(to snapshot: inout ClusterSnapshot) async {
        let key = "offsets.topic.replication.factor"
        let reach = snapshot.reachability
        guard let node = snapshot.unfencedBrokers.first(where: { reach[$0.id] == .reachable })
        else { return }
        let result = await request(to: node.address) { admin throws(ClientError) in
            try await admin.describeConfigs([ConfigResource(.broker, Identifier(node: node.id))])
        }
        switch result {
        case .success(let described):
            let entry = described.first?.entries.first { $0.name == key }
            guard let factor = entry?.value.flatMap({ Int($0) }) else { return }
            snapshot.replicaSettings = [node.id: .success([key: factor])]
        case .failure(.rejected): deniedTopics.insert(WatchedTopics.offsetsTopic)
        case .failure(let error): snapshot.topicsFailure = error
        }
    }
}
