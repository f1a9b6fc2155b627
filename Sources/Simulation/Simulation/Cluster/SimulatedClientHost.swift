public import ClientRuntime
internal import Model
internal import Ports
internal import SimulatedIO

/// A simulated host that runs the production client code.
public final class SimulatedClientHost: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    public let host: String
    public let runtime: ClientRuntime
    public let configuration: ClientConfiguration
    let time: VirtualTime
    private let process: SimulatedProcess
    private let network: SimulatedNetwork

    init(
        host: String, number: UInt64, network: SimulatedNetwork, seed: UInt64,
        servers: [(host: String, port: UInt16)]
    ) {
        self.host = host
        self.network = network
        time = network.time
        process = SimulatedProcess(host: host, time: network.time)
        runtime = ClientRuntime(
            loop: SimulatedLoop(process, number: number),
            transport: SimulatedTransport(network, process),
            entropy: SimulatedEntropy(seed: seed))
        var configuration = ClientConfiguration(
            bootstrapServers: servers.map { ServerAddress(host: $0.host, port: $0.port) })
        configuration.clientID = "client-\(number)"
        configuration.requestTimeout = .seconds(5)
        configuration.connectTimeout = .seconds(2)
        self.configuration = configuration
    }

    /// Posts `work` to the client's event loop.
    func run(_ work: @escaping @Sendable () -> Void) { runtime.loop.post(work) }

    /// Cuts the host's power. Peers are not notified.
    package func losePower() {
        network.hostStopped(host)
        process.end()
    }
}

extension SimulatedClientHost {
    /// Creates a consumer for the host's loop. The simulation's checkers find lost records and group departures
    /// independently, so the consumer's notices are ignored.
    package func makeConsumer(_ settings: ConsumerConfiguration) -> LoopConsumer {
        LoopConsumer(configuration, consumer: settings, runtime: runtime) { _ in }
    }
}

extension ConsumerConfiguration {
    /// A configuration that reads from the earliest offset and does not auto-create topics.
    static var fromBeginning: ConsumerConfiguration {
        var configuration = ConsumerConfiguration()
        configuration.offsetReset = .earliest
        configuration.allowsAutoTopicCreation = false
        return configuration
    }
}
