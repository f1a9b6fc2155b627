import Configuration
import Model
import Ports
import Telemetry
import TestSupport
import TextFormats

@testable import ServerCore

extension Node {
    /// Creates a broker with an empty in-memory disk that uses `loop` for both data and metadata.
    ///
    /// - Parameter errors: Receives the log lines at the error level.
    convenience init(
        on loop: any EventLoop, _ settings: [String] = [],
        errors: @escaping @Sendable (String) -> Void = { print($0) }
    ) throws {
        let lines = [
            "process.roles=broker", "node.id=1", "listeners=PLAINTEXT://localhost:9092",
            "controller.listener.names=CONTROLLER", "controller.quorum.voters=2@localhost:9093",
            "log.dirs=/data",
        ]
        let configuration = try NodeConfiguration.parse(
            try Properties(parsing: (lines + settings).joined(separator: "\n")),
            hostName: "localhost")
        let world = NodeEnvironment(
            fileSystem: MemoryFileSystem(), transport: VirtualNetwork(VirtualLoop()),
            entropy: VirtualEntropy(seed: 1), dataLoops: [loop], metadataLoop: loop)
        let logging = Logging(level: .error, clock: { Timestamp.none }, sink: { errors($0) })
        self.init(
            configuration: configuration, world: world, clusterID: "test", logging: logging,
            metrics: Metrics(),
            security: try NodeSecurity(
                configuration, world.transport, log: logging.log("security")))
    }
}
