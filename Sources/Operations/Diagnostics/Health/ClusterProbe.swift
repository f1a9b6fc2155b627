package import ClientRuntime
internal import Health
internal import Model
internal import Platform

/// A health check of a cluster. The check finishes within seconds if any server responds quickly.
///
/// One run of the check is called a round, and callers run one round at a time. A round sends DescribeCluster and then
/// DescribeQuorum to the bootstrap servers and to every unfenced broker, in parallel. These are standard requests, so
/// the check also works against Apache Kafka.
///
/// The check uses its own connections, because a shared connection could be blocked. While the controller quorum is
/// down, any request that a broker must forward to the controller blocks its connection.
///
/// A round waits up to the configuration's `operationTimeout` for its first response. `ProbeTimeouts` limits the wait
/// for the other responses.
package actor ClusterProbe {
    /// The result of probing the cluster once.
    package enum Outcome: Sendable {
        case snapshot(ClusterSnapshot)
        /// No server responded.
        case unreachable([ProbeRound.Failure])
        /// The servers cannot be inspected: authentication failed, or they are too old.
        case rejected(ClientError)

        /// An additional delay before the next probe round, which limits the Metadata traffic on a large cluster.
        package var extraDelay: Duration {
            guard case .snapshot(let snapshot) = self else { return .zero }
            let partitions = snapshot.topics.reduce(0) { $0 + $1.description.partitions.count }
            return .microseconds(50) * partitions
        }
    }

    private enum ProbeResponse: Sendable {
        case cluster(ServerAddress, Result<ClusterDescription, ClientError>)
        case quorum(ServerAddress, Result<QuorumDescription, ClientError>)
        /// The time limit for the DescribeCluster responses of this probe round has expired.
        case overdue
    }

    /// The `operationTimeout` for a probe whose user has not chosen a timeout.
    package static let defaultTimeout = Duration.seconds(10)
    /// A shorter timeout for DescribeQuorum requests. The probe uses this timeout if the broker has already reported
    /// that it cannot reach the controller.
    private static let staleBrokerTimeout = Duration.seconds(1)
    /// The maximum age of a DescribeCluster response that still counts as current. If a probe round lasts longer, its
    /// first responses may be outdated.
    private static let responseAgeMax = Duration.seconds(1)
    /// How long a cluster failure must last before the tool reports it. A normal failover completes within this time.
    package static let confirmationTime = Duration.seconds(2)
    /// The interval between probe rounds while a suspected failure is not confirmed yet.
    package static let confirmationInterval = Duration.milliseconds(200)

    let topics: WatchedTopics
    private let configuration: ClientConfiguration
    private let runtime: ClientRuntime
    private var connections: [ServerAddress: Admin] = [:]
    /// The brokers that the previous probe round discovered. These addresses keep the probe working when the bootstrap
    /// servers fail.
    private var knownBrokers: [ServerAddress] = []
    private var timeouts = ProbeTimeouts()
    private var failingSince: [ServerAddress: Instant] = [:]
    /// The authorization error of DescribeQuorum, if any. The probe does not repeat a denied request, because that
    /// would fill the broker's authorizer log.
    private var quorumDenial: ClientError?
    /// The topics that the client is not authorized to describe, which later probe rounds skip so that they do not fill
    /// the broker's authorizer log.
    var deniedTopics: Set<Identifier> = []

    package init(
        _ configuration: ClientConfiguration, runtime: ClientRuntime, topics: WatchedTopics
    ) {
        self.configuration = configuration
        self.runtime = runtime
        self.topics = topics
    }

    /// Probes the cluster. If connection errors or timeouts suggest a failure, the method repeats the probe to find out
    /// whether the failure persists. Returns the outcome of the last probe that ran to completion.
    ///
    /// The method normally repeats the probe for up to `confirmationTime`. If a timeout is the only evidence for a
    /// suspected failure, the method repeats the probe for up to two thirds of `operationTimeout` instead.
    package func probeUntilConfirmed() async -> Outcome {
        let start = SystemClock.monotonic()
        var outcome = await run(awaitsAllServers: true)
        while true {
            let assessment = HealthAssessment(outcome)
            let limit =
                assessment.hasTimeouts
                ? configuration.operationTimeout * 2 / 3 : Self.confirmationTime
            guard !assessment.suspected.isEmpty, SystemClock.monotonic() - start < limit else {
                return outcome
            }
            do { try await Task.sleep(for: Self.confirmationInterval) } catch { return outcome }
            let next = await run(awaitsAllServers: true)
            // If the task was cancelled, the latest probe round is incomplete, so return the previous round's outcome.
            guard !Task.isCancelled else { return outcome }
            outcome = next
        }
    }

    /// Probes the cluster once.
    ///
    /// - Parameters:
    ///   - isQuick: if true, the round skips the listing of all topics while every broker is healthy.
    ///   - awaitsAllServers: if true, the round also waits for the bootstrap servers that the cluster does not list,
    ///     because they may belong to another cluster.
    package func run(isQuick: Bool = false, awaitsAllServers: Bool = false) async -> Outcome {
        let start = SystemClock.monotonic()
        let outcome = await runRound(
            from: start, isQuick: isQuick, awaitsAllServers: awaitsAllServers)
        timeouts.roundEnded(
            after: SystemClock.monotonic() - start,
            hasTimeouts: HealthAssessment(outcome).hasTimeouts)
        return outcome
    }

    private func runRound(from start: Instant, isQuick: Bool, awaitsAllServers: Bool) async
        -> Outcome
    {
        var round = ProbeRound(isControllers: configuration.endpointType == .controllers)
        round.awaitsAllServers = awaitsAllServers
        round = await queryServers(
            configuration.bootstrapServers + knownBrokers, extending: round, isRetry: false)
        if round.hasFailures, SystemClock.monotonic() - start > Self.responseAgeMax {
            // Query the servers again, because an election or a fencing may have completed since they responded.
            let repeated = await queryServers(
                round.responsive.map(\.address), extending: round, isRetry: true)
            if !Task.isCancelled { round = repeated }
        }
        let now = SystemClock.monotonic()
        // Record the start of this round as the time of each new failure, even if the failure was a timeout.
        failingSince = Dictionary(
            uniqueKeysWithValues: round.failures.map {
                ($0.address, failingSince[$0.address] ?? start)
            })
        guard let source = round.source,
            var snapshot = round.snapshot(
                failingFor: failingSince.mapValues { now - $0 }, now: SystemClock.wall())
        else {
            let rejection = round.failures.first { !$0.error.isRetriable && !$0.error.isTimeout }
            return rejection.map { .rejected($0.error) } ?? .unreachable(round.failures)
        }
        knownBrokers = round.requiredAddresses
        guard !round.isControllers else {
            // An unreachable controller is not a problem for clients as long as the quorum has a leader.
            if !snapshot.isQuorumLost { snapshot.reachability = [:] }
            return .snapshot(snapshot)
        }
        await checkSharedAddresses(&snapshot)
        let isHealthy =
            !round.hasFailures && snapshot.unfencedBrokers.count == snapshot.cluster.nodes.count
        await addTopics(to: &snapshot, from: source.address, skipsListing: isQuick && isHealthy)
        return .snapshot(snapshot)
    }

    package func close() async {
        for address in Array(connections.keys) { await disconnect(address) }
    }

    // MARK: Requests

    /// Sends requests to one server. After a timeout the connection is closed, because later responses would queue
    /// behind the missing response.
    package func request<R: Sendable>(
        to address: ServerAddress, _ body: @Sendable (Admin) async throws(ClientError) -> R
    ) async -> Result<R, ClientError> {
        await send(over: connection(to: address), to: address, body)
    }

    private func send<R: Sendable>(
        over admin: Admin, to address: ServerAddress,
        _ body: @Sendable (Admin) async throws(ClientError) -> R
    ) async -> Result<R, ClientError> {
        do {
            return .success(try await body(admin))
        } catch {
            if case .rejected = error { return .failure(error) }
            if case .unsupportedVersion = error { return .failure(error) }
            if connections[address] === admin { await disconnect(address) }
            return .failure(error)
        }
    }

    private func connection(to address: ServerAddress) -> Admin {
        if let admin = connections[address] { return admin }
        var direct = configuration.direct(to: address)
        direct.retryBackoff = .milliseconds(10)
        let admin = Admin(direct, runtime: runtime)
        connections[address] = admin
        return admin
    }

    private func disconnect(_ address: ServerAddress) async {
        await connections.removeValue(forKey: address)?.close()
    }

    /// Queries the `seeds` servers, and every broker that their responses list, until the probe round is complete.
    private func queryServers(
        _ seeds: [ServerAddress], extending previous: ProbeRound, isRetry: Bool
    )
        async -> ProbeRound
    {
        let start = SystemClock.monotonic()
        return await withTaskGroup(of: ProbeResponse.self) { group in
            var round = previous
            var outstanding: Set<ServerAddress> = []
            var (next, hasResponse) = (seeds, false)
            for address in seeds { (round.clusters[address], round.quorums[address]) = (nil, nil) }
            while true {
                for address in next where round.clusters[address] == nil {
                    guard outstanding.insert(address).inserted else { continue }
                    if !round.addresses.contains(address) { round.addresses.append(address) }
                    let admin = connection(to: address)
                    group.addTask { await self.describeCluster(admin, at: address) }
                }
                guard !round.isComplete, let response = await group.next() else { break }
                switch response {
                case .cluster(let address, _) where round.clusters[address] != nil:
                    // Ignore a late response, because a timeout error is already stored for this server.
                    break
                case .cluster(let address, .success(let cluster)):
                    round.clusters[address] = .success(cluster)
                    if !hasResponse {
                        hasResponse = true
                        timeouts.firstResponseArrived(after: SystemClock.monotonic() - start)
                        group.addTask { [limit = timeouts.response] in await Self.wait(limit) }
                    }
                    let admin = connection(to: address)
                    let limit = quorumTimeout(for: cluster, isRetry: isRetry)
                    group.addTask { await self.describeQuorum(admin, at: address, limit) }
                case .cluster(let address, let failure):
                    round.clusters[address] = failure
                    outstanding.remove(address)
                case .quorum(let address, let result):
                    round.quorums[address] = result
                    outstanding.remove(address)
                case .overdue:
                    // The time limit has expired, so store a timeout error for each server that has not responded. If
                    // the task was cancelled, the requests report their own cancellation errors instead.
                    for address in outstanding
                    where round.clusters[address] == nil && !Task.isCancelled {
                        round.clusters[address] = .failure(
                            .unresponsive(servers: [address.description], limit: timeouts.response))
                    }
                }
                next = round.requiredAddresses
            }
            // Closing a connection fails its request, which lets the task group finish.
            for address in outstanding { await disconnect(address) }
            group.cancelAll()
            return round
        }
    }

    /// Sleeps for `limit`, and then returns `.overdue` to signal a timeout. Cancelling the task ends the sleep early,
    /// with the same result.
    private static func wait(_ limit: Duration) async -> ProbeResponse {
        do { try await Task.sleep(for: limit) } catch { return .overdue }
        return .overdue
    }

    private func quorumTimeout(for cluster: ClusterDescription, isRetry: Bool) -> Duration {
        if cluster.reportsLostContact { return Self.staleBrokerTimeout }
        return isRetry ? timeouts.quorumRetry : timeouts.quorum
    }

    private func describeCluster(_ admin: Admin, at address: ServerAddress) async -> ProbeResponse {
        let includesFenced = configuration.endpointType == .brokers
        let result = await send(over: admin, to: address) { admin throws(ClientError) in
            includesFenced
                ? try await admin.describeClusterWithFencedBrokers()
                : try await admin.describeCluster()
        }
        return .cluster(address, result)
    }

    private func describeQuorum(
        _ admin: Admin, at address: ServerAddress, _ timeout: Duration
    ) async -> ProbeResponse {
        // Do not repeat a denied request while all brokers respond. If a broker is failing, send the request anyway,
        // because a timeout reveals a lost quorum even to a client that lacks the permission.
        if let quorumDenial, !knownBrokers.contains(where: { failingSince[$0] != nil }) {
            return .quorum(address, .failure(quorumDenial))
        }
        let result = await send(over: admin, to: address) { admin throws(ClientError) in
            try await admin.describeQuorum(within: timeout)
        }
        if case .failure(let error) = result, case .rejected(.clusterAuthorizationFailed, _) = error
        {
            quorumDenial = error
        }
        return .quorum(address, result)
    }

    /// Finds out which broker really listens at an address that several brokers advertise.
    private func checkSharedAddresses(_ snapshot: inout ClusterSnapshot) async {
        let responding = snapshot.unfencedBrokers.filter {
            snapshot.reachability[$0.id] == .reachable
        }
        for node in responding where responding.count(where: { $0.address == node.address }) > 1 {
            let limit = timeouts.response
            let result = await request(to: node.address) { admin throws(ClientError) in
                try await admin.probe(for: node.id, within: limit)
            }
            guard case .success(let identity) = result else { return }
            if !identity.isExpected { snapshot.reachability[node.id] = .otherNode }
        }
    }
}
