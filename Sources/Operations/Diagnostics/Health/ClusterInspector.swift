package import ClientRuntime
internal import Health
package import Model
internal import Platform
internal import WireMessages

/// Collects a snapshot of the cluster's state for the health checks. `martlet status`, `martlet doctor`, `martlet
/// explain` and the web console all use this inspector.
///
/// If a request for the topics, the quorum or a node's health data fails, the inspector stores the error in the
/// snapshot. The health checks then report the missing data.
///
/// `ClusterProbe` first tests whether the brokers and the quorum are available. The inspector does not query an
/// unavailable broker or quorum, which avoids further timeouts during an outage.
package struct ClusterInspector: Sendable {
    /// The default time limit for collecting the whole cluster state. A page of the web console waits 30 s for the
    /// result, so this limit is shorter than that.
    package static let defaultTimeout = Duration.seconds(25)
    private static let responseTimeout = Duration.seconds(5)
    /// The timeout for a fenced broker, which is expected not to respond.
    private static let fencedTimeout = Duration.seconds(1)

    /// How often the inspector repeats its requests if the listing has fewer topics than the brokers report.
    private static let listingRepetitionsMax = 2

    private let client: ClientConfiguration
    private let runtime: ClientRuntime

    package init(client: ClientConfiguration, runtime: ClientRuntime) {
        (self.client, self.runtime) = (client, runtime)
    }

    /// Collects the state of the whole cluster.
    ///
    /// - Parameters:
    ///   - probe: The `ClusterProbe` that makes the first requests to the cluster. It must not be set up to watch any
    ///     topics.
    ///   - deadline: The latest time at which this method returns. If a part of the cluster has not responded by then,
    ///     the health checks report that part as unverified.
    ///   - readsTimestamps: True to also read the largest record timestamp of each partition. The health checks use
    ///     these timestamps only for findings of severity `note`, and never for warnings or errors.
    package func inspect(
        using probe: ClusterProbe, until deadline: Instant, readsTimestamps: Bool = false
    ) async -> ClusterProbe.Outcome {
        // Give the initial probe of the cluster only two thirds of the time until `deadline`. Even if one server does
        // not respond, time then remains to collect the details of the other servers.
        let probeDeadline = deadline - (deadline - SystemClock.monotonic()) / 3
        let outcome = await withDeadline(probeDeadline) { await probe.probeUntilConfirmed() }
        guard case .snapshot(let probed) = outcome else { return outcome }
        return await withDeadline(deadline) {
            let start = SystemClock.monotonic()
            var snapshot = await addingDetails(to: probed, since: start)
            // A slow link needs more time than a node waits for its link probes. A topic that is created or deleted
            // during the requests appears to be hidden. Repeat all requests, so that all details are equally recent.
            var repetitions = 0
            while SystemClock.monotonic() < start + (deadline - start) / 3 {
                let data = snapshot.healthData
                guard
                    data.hasUnverifiedLinks
                        || data.hiddenTopicCount > 0 && repetitions < Self.listingRepetitionsMax
                else { break }
                repetitions += 1
                do { try await Task.sleep(for: ClusterProbe.confirmationInterval) } catch { break }
                let next = await addingDetails(to: probed, since: start)
                if !Task.isCancelled { snapshot = next }
            }
            if readsTimestamps { snapshot.maxTimestamps = await maxTimestamps(in: snapshot) }
            return .snapshot(snapshot)
        }
    }

    /// Returns `probed` with the nodes' health data and the topics.
    ///
    /// - Parameter start: The time from which link probes count.
    private func addingDetails(to probed: ClusterSnapshot, since start: Instant) async
        -> ClusterSnapshot
    {
        async let controllers = observeControllers(of: probed, since: start)
        async let topics = allTopics(from: probed.source)
        var snapshot = probed
        await addBrokers(
            Set(snapshot.cluster.nodes.map(\.id)), to: &snapshot, probingLinksSince: start)
        switch await topics {
        case .success(let topics): (snapshot.topics, snapshot.hasAllTopics) = (topics, true)
        case .failure(let error): snapshot.topicsFailure = error
        }
        await addReassignments(to: &snapshot)
        snapshot.nodes.merge(await controllers) { broker, _ in broker }
        return snapshot
    }

    /// Runs `operation` on a separate connection to one server, so that no other server can delay the operation.
    private func request<Output: Sendable>(
        to address: ServerAddress, within timeout: Duration? = nil,
        _ operation: @Sendable (Admin) async throws(ClientError) -> Output
    ) async -> Result<Output, ClientError> {
        let direct = client.direct(to: address)
        return await Result { () async throws(ClientError) in
            try await withTemporaryAdmin(direct, runtime, timeout: timeout) {
                admin throws(ClientError) in
                // Wait for the connection before running `operation`, because connecting can take longer than the
                // timeout of a single request.
                try await admin.waitUntilReachable(within: timeout ?? direct.operationTimeout)
                return try await operation(admin)
            }
        }
    }

    // MARK: Brokers

    private struct BrokerDetails: Sendable {
        var reachability: Reachability
        var node: NodeResponse?
        var view: ServerResponses?
        var replicaSettings: Result<[String: Int], ClientError>?
    }

    /// Requests the health data and the settings of the brokers `ids`, and adds the results to `snapshot`.
    func addBrokers(
        _ ids: Set<BrokerID>, to snapshot: inout ClusterSnapshot,
        probingLinksSince start: Instant? = nil
    ) async {
        let probed = snapshot
        let results = await concurrently(probed.cluster.nodes.filter { ids.contains($0.id) }) {
            node throws(ClientError) in
            node.isFenced
                ? await details(ofFenced: node, in: probed, since: start)
                : await details(of: node, in: probed, since: start)
        }
        for (node, result) in results {
            guard let details = result.value else { continue }
            if node.isFenced {
                snapshot.fencedReachability[node.id] = details.reachability
            } else {
                snapshot.reachability[node.id] = details.reachability
            }
            snapshot.nodes[node.id] = details.node
            snapshot.replicaSettings[node.id] = details.replicaSettings
            if let view = details.view { snapshot.views.append(view) }
        }
    }

    private func details(
        of node: NodeDescription, in snapshot: ClusterSnapshot, since start: Instant?
    ) async
        -> BrokerDetails
    {
        var details = BrokerDetails(reachability: snapshot.reachability[node.id] ?? .notProbed)
        // Verify that the server at the broker's address really is this broker. Skip this request if the server has
        // already returned a health report, because that report contains the broker ID.
        if [.reachable, .notProbed].contains(details.reachability),
            snapshot.healthReport(of: node.id) == nil
        {
            details.reachability = await identify(node, of: snapshot.cluster.clusterID)
        }
        guard details.reachability == .reachable else { return details }
        let result = await request(to: node.address) { admin throws(ClientError) in
            let observed = try await admin.observeNode(node.id, probingLinksSince: start)
            let settings =
                observed.isKafka
                ? await Self.replicaSettings(of: node.id, admin)
                : .success(observed.replicaSettings)
            return (observed, settings)
        }
        switch result {
        case .success(let (observed, settings)):
            (details.node, details.replicaSettings) = (.observed(observed), settings)
        case .failure(let error): details.node = .failed(reason: error.probeReason)
        }
        return details
    }

    /// Checks whether a fenced broker is running. If so, also requests the broker's health data, which may show why the
    /// broker is fenced.
    private func details(
        ofFenced node: NodeDescription, in snapshot: ClusterSnapshot, since start: Instant?
    ) async
        -> BrokerDetails
    {
        let described = await request(to: node.address, within: Self.fencedTimeout) {
            admin throws(ClientError) in try await admin.describeCluster()
        }
        switch described {
        case .failure(let error): return BrokerDetails(reachability: Reachability(error))
        case .success(let cluster):
            guard cluster.clusterID == snapshot.cluster.clusterID,
                cluster.healthReport?.brokerID == node.id
            else { return BrokerDetails(reachability: .notProbed) }
            let observed = await request(to: node.address, within: Self.fencedTimeout) {
                admin throws(ClientError) in
                try await admin.observeNode(node.id, probingLinksSince: start)
            }
            return BrokerDetails(
                reachability: .reachable, node: observed.value.map { .observed($0) },
                view: ServerResponses(address: node.address, cluster: cluster))
        }
    }

    private func identify(_ node: NodeDescription, of clusterID: String) async -> Reachability {
        do {
            let response = try await Self.probe(node.address, for: node.id, client, runtime)
            if response.clusterID != clusterID { return .otherCluster(response.clusterID) }
            return response.isExpected ? .reachable : .otherNode
        } catch {
            return Reachability(error)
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

    /// Reads the replica count configs, such as `default.replication.factor`, from an Apache Kafka broker. The result
    /// omits any config that does not exist in the broker's Kafka version.
    private static func replicaSettings(of broker: BrokerID, _ admin: Admin) async
        -> Result<[String: Int], ClientError>
    {
        await Result { () async throws(ClientError) in
            let resource = ConfigResource(.broker, Identifier(node: broker))
            var settings: [String: Int] = [:]
            for entry in try await admin.describeConfigs([resource]).flatMap(\.entries)
            where BrokerHealthData.replicaSettingNames.contains(entry.name) {
                settings[entry.name] = entry.value.flatMap { Int($0) }
            }
            return settings
        }
    }

    // MARK: Controllers

    /// Requests the health data of the dedicated controllers. A broker forwards the request to the controllers. If the
    /// quorum is lost, the list of voters is unavailable, so the broker forwards the request to all known dedicated
    /// controllers.
    private func observeControllers(of snapshot: ClusterSnapshot, since start: Instant) async
        -> [BrokerID: NodeResponse]
    {
        let ids = snapshot.healthData.dedicatedControllers
        guard !ids.isEmpty || snapshot.isQuorumLost else { return [:] }
        func all(_ response: NodeResponse) -> [BrokerID: NodeResponse] {
            Dictionary(ids.map { ($0, response) }) { $1 }
        }
        // Choose a broker that forwards the request to the controllers. Apache Kafka brokers cannot forward this
        // request, so consider only brokers that have returned a Martlet health report.
        //
        // Connect to the address at which the broker has already responded, because its advertised address may be
        // wrong.
        let relays = snapshot.views.compactMap { view in
            view.cluster.healthReport.map { (id: $0.brokerID, address: view.address) }
        }.filter { snapshot.healthReport(of: $0.id) != nil }
        let connected = relays.first { !snapshot.isolatedBrokers.contains($0.id) }
        guard let relay = connected ?? relays.first else { return all(.unsupported) }
        let result = await request(to: relay.address) { admin throws(ClientError) in
            try await admin.observeControllers(ids, through: relay.id, probingLinksSince: start)
        }
        switch result {
        case .success(let responses): return responses ?? all(.unsupported)
        case .failure(let error):
            return all(.failed(reason: "broker \(relay.id.rawValue): \(error.probeReason)"))
        }
    }

    // MARK: Topics

    private func allTopics(from source: ServerAddress?) async
        -> Result<[ClusterSnapshot.Topic], ClientError>
    {
        guard let source else { return .failure(.closed) }
        return await request(to: source, Self.describeAllTopics)
    }

    @Sendable private static func describeAllTopics(_ admin: Admin) async throws(ClientError)
        -> [ClusterSnapshot.Topic]
    {
        let listed = try await admin.listTopics()
        // Describe topics with offline partitions again, because Metadata omits the eligible leader replicas.
        let offline = listed.filter { $0.partitions.contains { $0.leader == .none } }
        let details = Dictionary(
            try await admin.describeTopics(offline.map(\.name)).map { ($0, $1) }
        ) { $1 }
        let configs = try await admin.topicConfigs(
            ClusterSnapshot.Topic.configKeys, of: listed.map(\.name))
        return listed.map { topic in
            ClusterSnapshot.Topic(
                description: details[topic.name]?.value ?? topic,
                configs: configs[topic.name] ?? [:])
        }
    }

    /// Finds the replicas that a reassignment is adding, and stores them in `snapshot`. The health checks do not report
    /// these new replicas as lagging.
    ///
    /// This method queries the cluster only if some replica is out of sync. If the query fails, `snapshot` stays
    /// unchanged.
    func addReassignments(to snapshot: inout ClusterSnapshot) async {
        // Skip ListPartitionReassignments if DescribeQuorum has failed. Brokers forward both requests to the
        // controller, so this request would fail too.
        guard let source = snapshot.source, !snapshot.isQuorumLost,
            snapshot.quorum.error?.isTimeout != true,
            snapshot.partitions.contains(where: { $1.inSyncReplicas.count < $1.replicas.count })
        else { return }
        let moves = await request(to: source) {
            admin throws(ClientError) in try await admin.listReassignments()
        }
        for move in moves.value ?? [] { snapshot.addingReplicas[move.partition] = Set(move.adding) }
    }

    private func maxTimestamps(in snapshot: ClusterSnapshot) async
        -> [(partition: TopicPartition, time: Timestamp)]
    {
        let led = snapshot.partitions.filter { snapshot.reachability[$1.leader] == .reachable }
            .map { TopicPartition($0.description.name, $1.partition) }
        var connected = client
        connected.bootstrapServers = snapshot.reachableBrokers.map(\.address)
        guard !led.isEmpty else { return [] }
        // A failure is ignored, because other checks report a broker that does not respond.
        let listed = await Result { [connected] () async throws(ClientError) in
            try await withTemporaryAdmin(connected, runtime) { admin throws(ClientError) in
                try await admin.listOffsets(led.map { ($0, .maxTimestamp) })
            }
        }
        return (listed.value ?? []).compactMap { partition, result in
            guard case .success(let offset) = result, offset.timestamp != .none else { return nil }
            return (partition, offset.timestamp)
        }
    }
}

extension Reachability {
    fileprivate init(_ error: ClientError) {
        self =
            error.isTimeout
            ? .unresponsive(reason: error.probeReason) : .down(reason: error.probeReason)
    }
}
