internal import ClientRuntime
internal import HTTP
internal import Model
internal import Ports
internal import RegistryCore
internal import SimulatedIO
internal import Simulation
internal import Telemetry

/// A simulated host that runs one registry instance at a time.
final class SimulatedRegistry: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    static let sessionTimeout = Duration.seconds(2)

    let host: String
    /// Returns the instance that has a URL.
    var peer: (String) -> SimulatedRegistry? = { _ in nil }
    private(set) var process: SimulatedProcess?
    private let cluster: SimulatedCluster
    private let client: ClientConfiguration
    private let logging: Logging
    private var service: RegistryService?
    private var loop: (any EventLoop)?

    init(in cluster: SimulatedCluster, logging: Logging) {
        let machine = cluster.makeClient()
        (self.cluster, self.logging, host, client) = (
            cluster, logging, machine.host, machine.configuration
        )
    }

    var url: String { "http://\(host):8081" }

    /// Starts a process without state, and ends the previous one.
    func restart() {
        process?.end()
        let (process, runtime) = cluster.startClientProcess(on: host)
        var election = WriterElection.Configuration(url: url)
        (election.sessionTimeout, election.heartbeatInterval) = (
            Self.sessionTimeout, Self.sessionTimeout / 4
        )
        var configuration = RegistryServiceConfiguration(client: client, election: election)
        configuration.requiresReplicationFactor = true
        configuration.topicSettings = [
            "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "min.insync.replicas": "2",
        ]
        (self.process, loop) = (process, runtime.loop)
        let http = SimulatedHTTPClient(on: runtime.loop) { [unowned self] url in
            guard let target = peer(url), target.process?.isAlive == true else { return nil }
            return (target.url, target.handle)
        }
        runtime.loop.post { [self, configuration] in
            service = RegistryService(
                configuration, store: SharedSchemaStore(), runtime: runtime, http: http,
                telemetry: (logging.log(host), Metrics())
            ) { [cluster] work in
                // The store can change while another thread decides a request.
                runtime.loop.scheduleTimer(
                    at: runtime.loop.now + cluster.time.microseconds(10...5_000), work)
                return true
            }
        }
    }

    /// Passes a request to the instance. There is no response if the process ends first.
    func handle(_ request: HTTPRequest, respond: @escaping @Sendable (HTTPResponse) -> Void) {
        loop?.post { [self] in service?.handle(request, respond: respond) }
    }
}
