internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import Platform
internal import ToolKit

/// Collects the input of `StopSafety` and the implementation of each node. It sends only standard read-only requests,
/// so it works against Kafka, Martlet and mixed clusters.
struct MigrationObserver: Sendable {
    /// The state of the cluster at one time.
    struct Observation: Sendable {
        let snapshot: ClusterSnapshot
        /// The voters that have caught up with the quorum leader since `observe` sent its first request to the cluster.
        let caughtUpVoters: Set<BrokerID>
        let implementations: [BrokerID: NodeImplementation]
    }

    /// The reason why the cluster could not be observed.
    enum Failure: Error {
        /// No broker responded. A later attempt may succeed.
        case unreachable(ToolFailure)
        /// The brokers rejected the client, for example because authentication failed.
        case rejected(ToolFailure)

        var toolFailure: ToolFailure {
            switch self {
            case .unreachable(let failure), .rejected(let failure): failure
            }
        }
    }

    let probe: ClusterProbe
    /// The settings for connections to controller listeners.
    private let controllerClient: ClientConfiguration
    private let runtime: ClientRuntime

    /// How long a voter may take to show that it is running. An idle voter fetches at least every 500 ms.
    private static let voterFetchTimeout = Duration.seconds(2)
    private static let quorumPollInterval = Duration.milliseconds(200)
    private static let controllerTimeout = Duration.seconds(3)
    /// The number of topics in one DescribeConfigs request.
    private static let topicsPerRequest = 500

    init(client: ClientConfiguration, controllerClient: ClientConfiguration, runtime: ClientRuntime)
    {
        probe = ClusterProbe(client, runtime: runtime, topics: .all)
        self.controllerClient = controllerClient
        self.runtime = runtime
    }

    /// Returns the cluster's current state.
    ///
    /// - Parameter identifiesNodes: False to omit the requests that determine whether each node runs Martlet or Kafka.
    func observe(identifiesNodes: Bool = true) async throws(Failure) -> Observation {
        let first = try Self.snapshot(await probe.run(isQuick: true))
        let caughtUp = await caughtUpVoters(since: first)
        // The partitions are read after the wait for the voters, so that they are as recent as possible.
        var snapshot = try Self.snapshot(await probe.run())
        let reachable = snapshot.unfencedBrokers.filter {
            snapshot.reachability[$0.id] == .reachable
        }
        if let source = reachable.first?.address {
            await addMinInSync(to: &snapshot, from: source)
            if snapshot.quorum.error == nil { await addReassignments(to: &snapshot, from: source) }
        }
        guard identifiesNodes else {
            return Observation(snapshot: snapshot, caughtUpVoters: caughtUp, implementations: [:])
        }
        var implementations = await controllerImplementations(snapshot)
        for node in reachable {
            let result = await probe.request(to: node.address) { admin throws(ClientError) in
                try await admin.apiVersions()
            }
            implementations[node.id] = Self.implementation(result, hint: "")
        }
        return Observation(
            snapshot: snapshot, caughtUpVoters: caughtUp, implementations: implementations)
    }

    private func addReassignments(to snapshot: inout ClusterSnapshot, from source: ServerAddress)
        async
    {
        let result = await probe.request(to: source) { admin throws(ClientError) in
            try await admin.listReassignments()
        }
        switch result {
        case .success(let moves):
            for move in moves { snapshot.addingReplicas[move.partition] = Set(move.adding) }
        case .failure(let error): snapshot.topicsFailure = error
        }
    }

    private static func snapshot(_ outcome: ClusterProbe.Outcome) throws(Failure) -> ClusterSnapshot
    {
        do { return try outcome.get() } catch {
            guard case .unreachable = outcome else { throw .rejected(error) }
            throw .unreachable(error)
        }
    }

    /// Returns one setting of each topic. Topics whose configuration the client may not read are omitted.
    private func topicSetting(
        _ name: String, of topics: [Identifier], from source: ServerAddress
    ) async throws(ClientError) -> [Identifier: String] {
        var values: [Identifier: String] = [:]
        for start in stride(from: 0, to: topics.count, by: Self.topicsPerRequest) {
            let some = Array(topics[start...].prefix(Self.topicsPerRequest))
            let result = await probe.request(to: source) { admin throws(ClientError) in
                try await admin.topicConfig(name, of: some)
            }
            values.merge(try result.get()) { $1 }
        }
        return values
    }

    private func addMinInSync(to snapshot: inout ClusterSnapshot, from source: ServerAddress) async
    {
        do {
            let values = try await topicSetting(
                "min.insync.replicas", of: snapshot.topics.map(\.description.name), from: source)
            snapshot.topics = snapshot.topics.map { topic in
                ClusterSnapshot.Topic(
                    description: topic.description,
                    minInSync: values[topic.description.name].flatMap { Int($0) },
                    allowsUncleanElection: topic.allowsUncleanElection)
            }
        } catch {
            snapshot.topicsFailure = error
        }
    }

    /// Returns the voters that catch up with the leader after `snapshot` was taken. All times are from the leader's
    /// clock, so the result does not depend on the clock of this machine.
    private func caughtUpVoters(since snapshot: ClusterSnapshot) async -> Set<BrokerID> {
        guard case .success(let before) = snapshot.quorum,
            let start = before.voters.map(\.lastCaughtUp).max(),
            let source = snapshot.unfencedBrokers.first(where: {
                snapshot.reachability[$0.id] == .reachable
            })
        else { return [] }
        let deadline = SystemClock.monotonic() + Self.voterFetchTimeout
        var caughtUp: Set<BrokerID> = []
        while caughtUp.count < before.voters.count, SystemClock.monotonic() < deadline,
            await pause(for: Self.quorumPollInterval)
        {
            let result = await probe.request(to: source.address) { admin throws(ClientError) in
                try await admin.describeQuorum()
            }
            guard case .success(let quorum) = result, quorum.leaderEpoch == before.leaderEpoch
            else { return [] }
            caughtUp = Set(quorum.voters.filter { $0.lastCaughtUp > start }.map(\.id))
                .union([quorum.leaderID])
        }
        return caughtUp
    }

    /// Queries the voters that are not brokers, at the endpoints that the quorum reports.
    private func controllerImplementations(
        _ snapshot: ClusterSnapshot
    ) async -> [BrokerID: NodeImplementation] {
        guard case .success(let quorum) = snapshot.quorum else { return [:] }
        let brokers = Set(snapshot.cluster.nodes.map(\.id))
        return await withTaskGroup(of: (BrokerID, NodeImplementation).self) { group in
            for id in quorum.voters.map(\.id) where !brokers.contains(id) {
                guard let endpoint = quorum.endpoints[id]?.first else { continue }
                let address = ServerAddress(host: endpoint.host, port: endpoint.port)
                group.addTask {
                    let found = await implementation(ofControllerAt: address)
                    return (id, found)
                }
            }
            var found: [BrokerID: NodeImplementation] = [:]
            for await (id, implementation) in group { found[id] = implementation }
            return found
        }
    }

    private func implementation(ofControllerAt address: ServerAddress) async -> NodeImplementation {
        var client = controllerClient
        client.bootstrapServers = [address]
        client.endpointType = .controllers
        client.isDirect = true
        client.operationTimeout = Self.controllerTimeout
        let admin = Admin(client, runtime: runtime)
        let result: Result<NodeApiVersions, ClientError>
        do { result = .success(try await admin.apiVersions()) } catch { result = .failure(error) }
        await admin.close()
        return Self.implementation(
            result,
            hint: ". If its listener has other security settings, pass --controller-config")
    }

    private static func implementation(
        _ response: Result<NodeApiVersions, ClientError>, hint: String
    ) -> NodeImplementation {
        switch response {
        case .success(let versions): NodeImplementation(versions)
        case .failure(let error): .unknown(reason: error.description + hint)
        }
    }
}
