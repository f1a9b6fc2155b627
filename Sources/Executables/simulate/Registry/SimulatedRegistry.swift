internal import Bytes
internal import ClientRuntime
internal import HTTP
internal import Model
internal import Ports
internal import RegistryCore
internal import SimulatedIO
internal import Simulation
internal import Telemetry

/// A simulated host that runs one registry instance at a time.
final class SimulatedRegistry: HTTPTransport, @unchecked Sendable {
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
        let process = SimulatedProcess(host: host, time: cluster.time)
        let runtime = ClientRuntime(
            loop: SimulatedLoop(process, number: 1),
            transport: SimulatedTransport(cluster.network, process),
            entropy: SimulatedEntropy(seed: UInt64(cluster.randomInt(0...Int.max))))
        var election = WriterElection.Configuration(url: url)
        (election.sessionTimeout, election.heartbeatInterval) = (
            Self.sessionTimeout, Self.sessionTimeout / 4
        )
        var configuration = ServiceConfiguration(client: client, election: election)
        configuration.requiresReplicationFactor = true
        configuration.topicSettings = [
            "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "min.insync.replicas": "2",
        ]
        (self.process, loop) = (process, runtime.loop)
        runtime.loop.post { [self, configuration] in
            service = RegistryService(
                configuration, store: SharedStore(), runtime: runtime, http: self,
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

    // MARK: HTTPTransport

    func send(
        _ request: HTTPClientRequest,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        guard let loop else { return }
        var isPending = true
        let finish = LoopBound(
            { if exchange(&isPending, with: false) { completion($0) } }, on: loop)
        loop.scheduleTimer(at: loop.now + request.timeout) {
            finish.take()(.failure(HTTPClientError(.timedOut, "timeout")))
        }
        guard let target = peer(request.url), target.process?.isAlive == true,
            let received = HTTPRequest(
                method: request.method, target: String(request.url.dropFirst(target.url.count)),
                headers: request.headers, body: request.body ?? .empty)
        else { return finish.take()(.failure(HTTPClientError(.failed, "connection refused"))) }
        target.handle(received) { response in
            finish.post {
                $0(
                    .success(
                        HTTPClientResponse(status: response.status, body: response.bytes ?? .empty))
                )
            }
        }
    }
}
