internal import Diagnostics
internal import ClientRuntime
internal import Health
internal import Model
internal import Platform
internal import WireMessages

/// The state of every unfenced broker, as the console observed it by sending a request (docs/design/health.md).
struct MonitoredBrokers: Sendable {
    enum State: String, Sendable {
        /// The broker responds and reports no problem.
        case up
        /// The broker responds, but reports that it cannot serve.
        case notReady = "not-ready"
        /// The metadata lists the broker as running, but the console's request to the broker has failed, or a different
        /// server has answered at the broker's address.
        case unreachable
        /// The broker's state is unknown, because the console's request has timed out. A timeout alone does not prove
        /// that the broker has failed (docs/design/health.md).
        case unverified
        case down
    }

    /// The reason why each unreachable, unverified or not-ready broker is in that state.
    fileprivate(set) var problems: [Int32: String] = [:]
    fileprivate var states: [Int32: State] = [:]
    /// The age of the topology's metadata, or nil if the broker that supplied the metadata does not report its age.
    fileprivate(set) var metadataAge: Duration?
    /// True if the broker that supplied the topology has lost contact with the controller.
    fileprivate(set) var isMetadataStale = false
    /// True if two brokers have different metadata at the same offset.
    fileprivate(set) var hasDivergedMetadata = false
    /// The number of partitions whose leader reports that it has no usable log.
    fileprivate(set) var unusableLogCount = 0

    func state(of broker: Int32) -> State { states[broker] ?? .down }

    /// Returns the IDs of the unfenced brokers whose state is in `selected`.
    func brokers(in selected: State...) -> Set<Int32> {
        Set(states.filter { selected.contains($0.value) }.keys)
    }
}

/// A monitor that probes each broker directly. The metadata alone does not show whether a broker is running, because
/// without an active controller, a dead broker stays unfenced and in every ISR.
///
/// The monitor sends requests only while the console is in use, and at most two per second to each broker.
actor BrokerMonitor {
    private struct BrokerProbe {
        let address: ServerAddress
        let admin: Admin
        /// The result of the latest DescribeCluster request.
        let response: CachedValue<Result<ClusterDescription, ClientError>>
    }

    /// How long the console waits for a broker's response. After this time, the broker's state is `unverified`.
    private static let timeout = Duration.milliseconds(2_500)
    /// How long the previous response is used while the next request is in flight.
    private static let responseAgeMax = Duration.seconds(4)

    private let configuration: ClientConfiguration
    private let runtime: ClientRuntime
    private var probes: [Int32: BrokerProbe] = [:]

    init(_ configuration: ClientConfiguration, runtime: ClientRuntime) {
        (self.configuration, self.runtime) = (configuration, runtime)
    }

    /// Returns the state of the unfenced brokers of `topology`, and the age of its metadata.
    func observe(_ topology: Topology) async -> MonitoredBrokers {
        let responses = await probeBrokers(of: topology)
        var monitored = MonitoredBrokers()
        var reports: [BrokerHealthReport] = []
        for (id, response) in responses {
            switch response {
            case .failure(let error):
                monitored.states[id] =
                    error.hasCauseOtherThanTimeout ? .unreachable : .unverified
                monitored.problems[id] = "\(error)"
            case .success(let cluster)
            where cluster.clusterID != topology.clusterID
                || cluster.healthReport?.brokerID.rawValue ?? id != id:
                monitored.states[id] = .unreachable
                monitored.problems[id] =
                    "the broker's advertised address leads to another server"
            case .success(let cluster):
                if let report = cluster.healthReport { reports.append(report) }
                monitored.problems[id] = cluster.healthReport?.problem
                monitored.states[id] = monitored.problems[id] == nil ? .up : .notReady
            }
        }
        monitored.unusableLogCount = reports.reduce(0) { $0 + $1.unusableLogCount }
        let servers = reports.map { report in
            var server = ServerHealthData(address: "", clusterID: topology.clusterID)
            server.metadata = (report.brokerID, report.metadataOffset, report.metadataDigest)
            return server
        }
        monitored.hasDivergedMetadata =
            ClusterHealthData.metadataDivergence(among: servers) != nil
        // The console reuses an unchanged topology, so take the metadata age from the latest health report of the
        // broker that supplied the topology.
        if let source = topology.source {
            let latest = reports.first { $0.brokerID == source.report.brokerID }
            let elapsed = latest == nil ? SystemClock.monotonic() - source.receivedAt : .zero
            monitored.metadataAge = (latest ?? source.report).metadataAge.map { $0 + elapsed }
            monitored.isMetadataStale = (latest ?? source.report).isMetadataStale
        }
        return monitored
    }

    private func probeBrokers(of topology: Topology) async -> [(
        Int32, Result<ClusterDescription, ClientError>
    )] {
        var current: [Int32: BrokerProbe] = [:]
        for broker in topology.brokers where broker.isUp {
            guard let address = broker.address else { continue }
            let known =
                probes[broker.id]?.address == address ? probes.removeValue(forKey: broker.id) : nil
            current[broker.id] = known ?? makeProbe(address)
        }
        let obsolete = probes.values
        probes = current
        for probe in obsolete { await probe.admin.close() }
        return await concurrently(Array(current)) { probe throws(ClientError) in
            try await Self.recentClusterDescription(probe.value.response)
        }.map { ($0.key, $1) }
    }

    /// Returns a new DescribeCluster response, or a recent cached response if the broker takes more than 50 ms.
    private static func recentClusterDescription(
        _ cached: CachedValue<Result<ClusterDescription, ClientError>>
    )
        async throws(ClientError) -> ClusterDescription
    {
        let recent = await cached.value(waitingAtMost: .milliseconds(50), staleMax: responseAgeMax)
        if let recent { return try recent.get() }
        return try await cached.value().get()
    }

    private func makeProbe(_ address: ServerAddress) -> BrokerProbe {
        var direct = configuration
        direct.bootstrapServers = [address]
        direct.isDirect = true
        (direct.operationTimeout, direct.requestTimeout) = (Self.timeout, Self.timeout)
        direct.connectTimeout = min(Self.timeout, direct.connectTimeout)
        let admin = Admin(direct, runtime: runtime)
        // A failure is cached as a value, so that callers do not wait for the next attempt to fail too.
        let response = CachedValue<Result<ClusterDescription, ClientError>>(
            maxAge: .milliseconds(500)
        ) {
            await Result(of: { () async throws(ClientError) in try await admin.describeCluster() })
        }
        return BrokerProbe(address: address, admin: admin, response: response)
    }

    func close() async {
        let open = probes.values
        probes = [:]
        for probe in open { await probe.admin.close() }
    }
}
