internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import TextFormats

extension APICall {
    func listTopics() async throws -> JSONValue {
        let topology = try await view.observedTopology().topology
        let sample = await view.sampler.latestUsageSample().sample
        let visible = await visibleGroups()
        let topics = topology.topics.map { topic in
            let (problems, rate) = (topic.problemCounts, sample?.throughput?[topic.name])
            return object([
                "name": topic.name, "internal": topic.isInternal,
                "partitions": topic.partitions.count,
                "replicationFactor": topic.partitions.first?.replicas.count ?? 0,
                "underReplicated": problems.underReplicated, "offline": problems.offline,
                "size": sample?.sizes.ofLeaders.sum(of: topic.name),
                "records": sample.flatMap { $0.ends.increase(of: topic.name, since: $0.starts) },
                "recordsPerSecond": rate?.recordsPerSecond, "bytesPerSecond": rate?.bytesPerSecond,
                "groups": (sample?.readers[topic.name] ?? []).filter { visible[$0] != nil },
            ])
        }
        return object(["topics": topics, "sampledAt": sample?.time])
    }

    func describeTopic() async throws -> JSONValue {
        let listed = try await self.topic(named: try parameters.name("name"))
        let topology = try await view.observedTopology().topology
        let topic = topology[listed.name] ?? listed
        let name = topic.name
        let starts = await PerPartitionNumbers.offsets(.earliest, of: [topic], using: view.reader)
        let ends = await PerPartitionNumbers.offsets(.latest, of: [topic], using: view.reader)
        let (sample, history) = await view.sampler.latestUsageSample()
        var configs: [JSONValue]?
        do {
            configs = try await self.describeConfigs(of: ConfigResource(.topic, name))
        } catch {
            guard case .rejected(.topicAuthorizationFailed, _) = error else { throw error }
        }
        let tiered = await tieredPartitions(
            of: name, from: topic.partitions.map { BrokerID($0.leader) }, configs,
            clusterUsesTieredStorage: topology[.remoteLogMetadataTopic] != nil)
        let partitions = zip(Int32(0)..., topic.partitions).map { number, partition in
            object([
                "partition": number, "leader": partition.leader,
                "leaderEpoch": partition.leaderEpoch,
                "replicas": partition.replicas, "isr": partition.isr,
                "startOffset": starts[name, number], "endOffset": ends[name, number],
                "size": sample?.sizes.ofLeaders[name, number],
                "remoteLog": tiered[TopicPartition(name, number)],
            ])
        }
        let visible = await visibleGroups()
        let groups = (sample?.readers[name] ?? []).compactMap { id -> JSONValue? in
            guard let sample, let listing = visible[id] else { return nil }
            let committed = sample.groups[id]?.committed.filter { $0.partition.topic == name } ?? []
            let lag = GroupLag(committed, starts: sample.starts, ends: sample.ends).total
            return object(["id": id, "state": listing.state, "lag": lag])
        }
        let rate = sample?.throughput?[name]
        let remoteSizes: [Int64] = tiered.values.filter { $0.isMetadataLoaded }.map {
            $0.remoteSize
        }
        let remoteSize: Int64? =
            remoteSizes.count == topic.partitions.count ? remoteSizes.reduce(0, +) : nil
        return object([
            "name": name, "id": topic.id.description, "internal": topic.isInternal,
            "size": sample?.sizes.ofLeaders.sum(of: name), "remoteSize": remoteSize,
            "records": ends.increase(of: name, since: starts),
            "recordsPerSecond": rate?.recordsPerSecond, "bytesPerSecond": rate?.bytesPerSecond,
            "partitions": partitions, "configs": configs, "groups": groups,
            "history": Self.throughputChart(history) { $0.throughput(of: name) },
            "permissions": topic.permissions.operationNames,
        ])
    }

    /// Returns the status of the partitions that are tiered or have remote records. In a cluster that uses tiered
    /// storage, a topic can have remote records although its `configs` do not enable tiered storage
    /// (docs/design/tiered-storage.md).
    private func tieredPartitions(
        of topic: Identifier, from leaders: [BrokerID], _ configs: [JSONValue]?,
        clusterUsesTieredStorage: Bool
    ) async -> [TopicPartition: TieredPartitionStatus] {
        let tiering = configs?.first { $0["name"]?.string == "remote.storage.enable" }
        guard clusterUsesTieredStorage || tiering?["value"]?.string == "true" else { return [:] }
        return await BrokerTieredPartitions.fetch([topic], from: leaders, using: view.reader)
            .byPartition
    }

    /// Returns the groups that the user may describe. This list is more current than the groups of a usage sample.
    private func visibleGroups() async -> [Identifier: GroupListing] {
        let listed = await view.groups.value(
            waitingAtMost: .milliseconds(300), staleMax: .seconds(30))
        return Dictionary((listed?.groups ?? []).map { ($0.listing.id, $0.listing) }) { $1 }
    }

    func createTopic() async throws {
        let factor = try parameters.optionalInteger("replicationFactor", in: 1...Int64(Int16.max))
        let topic = NewTopic(
            name: try parameters.name("name"),
            partitionCount: try parameters.optionalNonNegativeInt32("partitions"),
            replicationFactor: factor.map { Int16($0) },
            configs: try parameters.objectMembers("configs").map {
                ConfigSetting($0.name, $0.value)
            })
        try await admin.createTopics([topic])
    }

    func configureTopic() async throws {
        try await admin.alterConfigs(
            of: ConfigResource(.topic, try parameters.name("name")),
            try configChanges(in: "configs"))
    }

    func addPartitions() async throws {
        try await admin.createPartitions(
            of: try parameters.name("name"), count: try parameters.nonNegativeInt32("count"))
    }

    /// Deletes the records of all partitions up to their high watermarks (KIP-107).
    func emptyTopic() async throws {
        // The cached topology may lack partitions that were just added.
        await view.topology.invalidate()
        let topic = try await topic(named: try parameters.name("name"))
        if let offline = topic.partitions.firstIndex(where: { $0.leader < 0 }) {
            throw APIError(
                .unavailable, "Partition \(offline) has no leader, so no records were deleted.")
        }
        let results = try await admin.deleteRecords(
            topic.partitions.indices.map { (TopicPartition(topic.name, Int32($0)), Offset(-1)) })
        let failures = results.compactMap { partition, result -> (Int32, APIError)? in
            guard case .failure(let error) = result else { return nil }
            return (partition.partition, APIError(error))
        }
        guard let (partition, first) = failures.first else { return }
        guard failures.count < results.count else { throw first }
        throw APIError(
            first.code,
            "Only \(results.count - failures.count) of \(results.count) partitions are known to be empty. "
                + "Partition \(partition) failed: \(first.message)")
    }

    func deleteTopic() async throws { try await admin.deleteTopics([try parameters.name("name")]) }
}
