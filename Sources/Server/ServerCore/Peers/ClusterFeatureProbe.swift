package import Configuration
internal import Model
package import Ports
internal import Wire
internal import WireMessages

/// A query for the finalized feature levels of a running cluster (KIP-584), which a node makes before it joins. It
/// sends ApiVersions to all given controllers in parallel and uses the first response that has feature levels.
/// ApiVersions precedes SASL authentication, so the query needs no credentials. Confined to one event loop.
package final class ClusterFeatureProbe {
    /// The result of the query.
    package enum Report: Sendable {
        /// The finalized feature levels that a controller reported.
        case levels([String: Int16], of: HostAndPort)
        /// This controller runs Kafka 3, and no controller with a newer release has reported feature levels.
        case kafka3(HostAndPort)
    }

    /// The version of Vote that Kafka 4.0 added for pre-vote (KIP-996). Martlet sends no older version.
    private static let preVoteVersion: Int16 = 2

    private let loop: any EventLoop
    private var connections: [PeerConnection] = []
    private var pendingCount = 0
    /// The report that applies if no newer controller responds.
    private var fallback: Report?
    private var timer: TimerID?
    private var completion: ((Report?) -> Void)?

    /// Runs the query. Call this on `loop`.
    ///
    /// - Parameter completion: Called once, after all connections are closed. Its argument is nil if no controller
    ///   gave a result within `timeout`. If all connections fail, it is called without further waiting.
    package static func run(
        _ controllers: [HostAndPort], tls: (any TLSContext)?, timeout: Duration,
        on loop: any EventLoop, transport: any Transport, completion: @escaping (Report?) -> Void
    ) {
        guard !controllers.isEmpty else { return completion(nil) }
        let probe = ClusterFeatureProbe(loop: loop, completion: completion)
        probe.pendingCount = controllers.count
        probe.timer = loop.scheduleTimer(at: loop.now + timeout) {
            probe.timer = nil
            probe.finish(probe.fallback)
        }
        for controller in controllers where probe.completion != nil {
            probe.query(
                controller,
                on: PeerConnection(
                    host: controller.host, port: controller.port, clientID: "feature-probe",
                    loop: loop, transport: transport, security: PeerSecurity(tls: tls)))
        }
    }

    private init(loop: any EventLoop, completion: @escaping (Report?) -> Void) {
        self.loop = loop
        self.completion = completion
    }

    private func query(_ controller: HostAndPort, on connection: PeerConnection) {
        connections.append(connection)
        // The connection's own handshake returns the levels. The request below only opens the connection, and must not
        // be sent, because a SASL listener accepts one ApiVersions request before authentication.
        connection.negotiated = { [weak self, weak connection] versions in
            if let vote = versions[.vote], vote.upperBound < Self.preVoteVersion {
                self?.fallback = .kafka3(controller)
            } else if !versions.finalizedFeatures.isEmpty {
                self?.finish(.levels(versions.finalizedFeatures, of: controller))
            }
            connection?.close()
        }
        connection.send(ApiVersionsRequest(), versions: 0...0, timeout: PeerConnection.setupTimeout)
        {
            [weak self] _ in
            self?.connectionEnded()
        }
    }

    private func connectionEnded() {
        pendingCount -= 1
        if pendingCount == 0 { finish(fallback) }
    }

    private func finish(_ report: Report?) {
        guard let completion else { return }
        self.completion = nil
        for connection in connections { connection.close() }
        if let timer { loop.cancelTimer(timer) }
        completion(report)
    }
}
