internal import ClientRuntime
internal import Model

/// The cluster connections and the cached cluster data for one set of user credentials.
///
/// Views share no data, so the brokers' authorizer decides on every value that a user sees (decision 0122). A broker
/// handles the requests of one connection in order, so slow and frequent requests use separate clients.
final class ClusterView: Sendable {
    let configuration: ClientConfiguration
    let runtime: ClientRuntime
    /// The admin client for the operations that the user requests.
    let admin: Admin
    /// The admin client that reads offsets and records. These requests succeed even without an active controller.
    let reader: Admin
    let topology: CachedValue<Topology>
    let quorum: CachedValue<QuorumDescription>
    let groups: CachedValue<GroupList>
    /// The `min.insync.replicas` of each under-replicated topic whose configuration the user may describe.
    let minInSync: CachedValue<[Identifier: Int]>
    let sampler: UsageSampler
    /// The cluster changes that this view has detected by polling. A console that runs in a node reads the metadata log
    /// instead.
    let changes = ClusterChangeDetector()
    let deletedTopics: DeletedTopicAccessCache
    private let clients: [Admin]
    private let monitor: BrokerMonitor

    /// Creates a view. `lastModified` returns the time of the latest metadata change on the node that serves the
    /// console, and is nil for a standalone console.
    init(
        _ configuration: ClientConfiguration, runtime: ClientRuntime, recordLimits: RecordLimits,
        lastModified: (@Sendable () async -> Instant)?
    ) {
        func makeAdminClient(timeout: Duration) -> Admin {
            var limited = configuration
            (limited.operationTimeout, limited.requestTimeout) = (timeout, timeout)
            limited.connectTimeout = min(timeout, limited.connectTimeout)
            return Admin(limited, runtime: runtime)
        }
        (self.configuration, self.runtime) = (configuration, runtime)
        monitor = BrokerMonitor(configuration, runtime: runtime)
        admin = makeAdminClient(timeout: .seconds(15))
        reader = makeAdminClient(timeout: brokerTimeout)
        deletedTopics = DeletedTopicAccessCache(reader)
        let metadata = makeAdminClient(timeout: .seconds(5))
        let (forwarded, background) = (
            makeAdminClient(timeout: brokerTimeout), makeAdminClient(timeout: .seconds(5))
        )
        clients = [admin, reader, metadata, forwarded, background]
        let (changes, reader) = (lastModified == nil ? changes : nil, reader)
        let watcher = lastModified.map(TopologyFreshnessCheck.init)
        let isCurrent: @Sendable (Topology, Instant) async -> Bool = {
            await watcher?.isCurrent($0, loaded: $1) == true
        }
        let topology = CachedValue(maxAge: .milliseconds(500), isCurrent: isCurrent) {
            () throws(ClientError) in
            let topology = try await Topology.load(metadata)
            await changes?.observe(topology)
            return topology
        }
        self.topology = topology
        quorum = CachedValue(maxAge: .milliseconds(500)) { () throws(ClientError) in
            let quorum = try await forwarded.describeQuorum()
            await changes?.observe(quorum)
            return quorum
        }
        groups = CachedValue(maxAge: .seconds(1)) { () throws(ClientError) in
            try await GroupList.load(try await topology.value(), using: reader)
        }
        minInSync = CachedValue(maxAge: .seconds(2)) { () throws(ClientError) in
            let topics = try await topology.value().topics.filter {
                $0.problemCounts.underReplicated > 0
            }
            return try await reader.topicConfig("min.insync.replicas", of: topics.map(\.name))
                .compactMapValues { Int($0) }
        }
        sampler = UsageSampler(
            background, ages: RecordTimestampCache(reader, limits: recordLimits),
            topology: topology,
            groups: groups)
    }

    /// Returns the topology to show, and the observed state of its brokers.
    ///
    /// If the metadata is stale, this method removes the unreachable brokers from the ISRs and no longer lists them as
    /// leaders, as an active controller would do. Otherwise the console's pages would show the replicas on these
    /// brokers as healthy.
    func observedTopology() async throws(ClientError) -> (
        topology: Topology, brokers: MonitoredBrokers
    ) {
        let topology = try await topology.value()
        let brokers = await monitor.observe(topology)
        return (
            brokers.isMetadataStale
                ? topology.excludingFailedBrokers(brokers.brokers(in: .unreachable)) : topology,
            brokers
        )
    }

    /// Discards the cached topics and groups, after the user has changed them.
    func invalidate() async {
        await topology.invalidate()
        await groups.invalidate()
    }

    /// Stops sampling and closes all connections.
    func close() async {
        await sampler.close()
        await monitor.close()
        for client in clients { await client.close() }
    }
}
