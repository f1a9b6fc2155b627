internal import Client
internal import Model

/// The collector of the `ClusterFacts` that `martlet doctor` checks. If a request fails, its data is omitted or the
/// failure is recorded in the snapshot.
struct ClusterExamination: Sendable {
    /// The client for topic metadata and for requests to specific brokers.
    let admin: Admin
    let client: ClientConfiguration
    let host: ToolHost

    /// The timeout for probing one broker.
    private static let answerLimit = Duration.seconds(5)
    /// The timeout of one admin operation. An unhealthy cluster may respond late or not at all.
    static let questionLimit = Duration.seconds(10)

    /// Adds details to the result of a `ClusterProbe`. This method sends no request to a broker or a quorum
    /// that the probe found unavailable, so an outage does not add further timeouts.
    func facts(extending probed: ClusterFacts) async -> ClusterFacts {
        var facts = probed
        let reachesController = HealthAssessment(.facts(probed)).suspected.isEmpty
        async let arriving = reachesController ? arriving() : [:]
        let unchecked = facts.serving.filter { [.answers, .notAsked].contains(facts.reach[$0.id]) }
        facts.reach.merge(await reach(unchecked, of: facts.cluster.clusterID)) { $1 }
        for node in facts.serving where facts.reach[node.id] == .answers {
            facts.directories.append(
                .init(broker: node.id, result: await directories(of: node.id)))
            facts.numbers.append(.init(broker: node.id, settings: await numbers(of: node.id)))
        }
        do {
            facts.topics = try await topics()
            facts.newestTimes = await newestTimes(facts)
        } catch {
            facts.topicsFailure = error
        }
        facts.arriving = await arriving
        return facts
    }

    private func result<R>(
        _ body: () async throws(ClientError) -> R
    ) async -> Result<R, ClientError> {
        do { return .success(try await body()) } catch { return .failure(error) }
    }

    /// Runs one operation on a temporary admin client, and closes the client afterwards.
    private static func asking<R: Sendable>(
        _ client: ClientConfiguration, _ host: ToolHost,
        _ question: (Admin) async throws(ClientError) -> R
    ) async throws(ClientError) -> R {
        let runtime: ClientRuntime
        do { runtime = try host.runtime() } catch {
            throw .disconnected(
                peer: client.bootstrapServers.map(\.description).joined(separator: ", "),
                cause: "the client could not be created")
        }
        let admin = Admin(client, runtime: runtime)
        do {
            let answer = try await question(admin)
            await admin.close()
            return answer
        } catch {
            await admin.close()
            throw error
        }
    }

    private func directories(
        of broker: BrokerID
    ) async -> Result<[LogDirectoryDescription], ClientError> {
        await result { () async throws(ClientError) in
            try await admin.describeLogDirectories(of: broker, topics: [])
        }
    }

    // MARK: Brokers

    /// Opens a new connection to each broker's advertised address and returns the reachability of each.
    private func reach(
        _ nodes: [NodeDescription], of clusterID: String
    ) async -> [BrokerID: ClusterFacts.Reach] {
        await withTaskGroup(of: (BrokerID, ClusterFacts.Reach).self) { group in
            for node in nodes {
                group.addTask { (node.id, await reach(node, of: clusterID)) }
            }
            var found: [BrokerID: ClusterFacts.Reach] = [:]
            for await (id, reach) in group { found[id] = reach }
            return found
        }
    }

    private func reach(
        _ node: NodeDescription, of clusterID: String
    ) async -> ClusterFacts.Reach {
        do {
            let answer = try await Self.probe(node.address, for: node.id, client, host)
            if answer.clusterID != clusterID { return .otherCluster(answer.clusterID) }
            return answer.isExpected ? .answers : .otherNode
        } catch {
            if case .unanswered = error { return .hangs(reason: error.description) }
            return .down(reason: error.description)
        }
    }

    /// Probes the server at `address`, using a client that has no other bootstrap server.
    static func probe(
        _ address: ServerAddress, for broker: BrokerID, _ client: ClientConfiguration,
        _ host: ToolHost
    ) async throws(ClientError) -> ProbeAnswer {
        var alone = client
        alone.bootstrapServers = [address]
        alone.endpointType = .brokers
        return try await asking(alone, host) { admin throws(ClientError) in
            try await admin.probe(
                for: broker, within: min(answerLimit, client.operationTimeout))
        }
    }

    private func numbers(of broker: BrokerID) async -> [String: Int] {
        var numbers: [String: Int] = [:]
        let resource = ConfigResource(.broker, Identifier(node: broker))
        // Other broker versions may lack some of these configs. A config that is not returned is not checked.
        guard
            case .success(let described) = await result({ () async throws(ClientError) in
                try await admin.describeConfigs([resource])
            })
        else { return [:] }
        for entry in described.flatMap(\.entries)
        where ClusterFacts.replicaSettings.contains(entry.name) {
            numbers[entry.name] = entry.value.flatMap { Int($0) }
        }
        return numbers
    }

    // MARK: Topics

    /// Returns the replicas that reassignments are adding. The result is empty if no controller is active, which
    /// another check reports.
    private func arriving() async -> [TopicPartition: Set<BrokerID>] {
        let found = await result { () async throws(ClientError) in
            try await Self.asking(client, host) { admin throws(ClientError) in
                try await admin.listReassignments()
            }
        }
        guard case .success(let reassignments) = found else { return [:] }
        return Dictionary(
            reassignments.map { ($0.partition, Set($0.adding)) }, uniquingKeysWith: { $1 })
    }

    private func topics() async throws(ClientError) -> [ClusterFacts.Topic] {
        let names = try await admin.listTopics().map(\.name)
        let described = try await admin.describeTopics(names)
        var topics: [ClusterFacts.Topic] = []
        for (name, result) in described {
            // Skip a topic that was deleted after it was listed.
            guard case .success(let description) = result else { continue }
            let entries = await self.result { () async throws(ClientError) in
                try await admin.describeConfigs([ConfigResource(.topic, name)])
            }
            guard case .success(let configs) = entries else { continue }
            func value(_ name: String) -> String? {
                configs.first?.entries.first { $0.name == name }?.value
            }
            topics.append(
                .init(
                    description: description,
                    minInSync: value("min.insync.replicas").flatMap { Int($0) },
                    allowsUncleanElection: value("unclean.leader.election.enable") == "true"))
        }
        return topics
    }

    private func newestTimes(
        _ facts: ClusterFacts
    ) async -> [(partition: TopicPartition, time: Timestamp)] {
        let reachable = facts.partitions.filter { facts.reach[$0.partition.leader] == .answers }
        let led = reachable.map { topic, partition in
            TopicPartition(topic.description.name, partition.partition)
        }
        let found = await result { () async throws(ClientError) in
            try await admin.listOffsets(led.map { ($0, .maxTimestamp) })
        }
        // Other checks report a broker that fails this request.
        guard case .success(let listed) = found else { return [] }
        return listed.compactMap { partition, result in
            guard case .success(let offset) = result, offset.timestamp != .none else { return nil }
            return (partition, offset.timestamp)
        }
    }
}
