internal import Bytes
internal import Configuration
internal import Model
internal import Ports
package import RequestPipeline
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// The component that forwards admin requests to the active controller in an Envelope (KIP-590) and relays the
/// responses, like Kafka's `ForwardingManager`. Confined to the metadata loop.
///
/// As in Kafka, it retries when the controller changes or the connection breaks, so a request may execute twice. The
/// second attempt then returns an error such as TOPIC_ALREADY_EXISTS.
package final class Forwarder {
    /// The most requests in flight. The broker closes the connection of any further request.
    static let inFlightMax = 1_000
    static let retryPause = Duration.milliseconds(50)

    private let node: Node
    private let loop: any Loop
    private let channel: ControllerChannel
    private let barrier: MetadataBarrier
    private var inFlight = 0

    init(node: Node, channel: ControllerChannel, barrier: MetadataBarrier) {
        self.barrier = barrier
        self.node = node
        self.channel = channel
        loop = node.world.metadataLoop
    }

    package func forward(_ exchange: Exchange) {
        guard inFlight < Self.inFlightMax else {
            node.log.write(.warn, "forwardRejected", peer: "clients", ["inFlight": inFlight])
            exchange.closeConnection()
            return
        }
        inFlight += 1
        let patience = Duration.milliseconds(node.configuration.settings.int("request.timeout.ms"))
        attempt(exchange, until: loop.now + patience)
    }

    private func attempt(_ exchange: Exchange, until deadline: Instant) {
        let left = deadline - loop.now
        guard left > .zero else {
            finish(exchange) { $0.closeConnection() }
            return
        }
        var request = EnvelopeRequest()
        request.requestData = exchange.frame
        let principal = Principal(exchange.principal, isByToken: exchange.isByToken)
        do throws(EncodeError) {
            request.requestPrincipal = try principal.serialized()
        } catch {
            node.log.write(.warn, "forwardFailed", peer: "clients", ["cause": "\(error)"])
            finish(exchange) { $0.closeConnection() }
            return
        }
        request.clientHostAddress = exchange.peerAddress
        channel.send(request, versions: 0...0, timeout: left) { [weak self] result in
            self?.answered(result, exchange, deadline)
        }
    }

    private func answered(
        _ result: Result<EnvelopeResponse, PeerError>, _ exchange: Exchange, _ deadline: Instant
    ) {
        switch result {
        case .success(let response) where response.errorCode == .none:
            guard let data = response.responseData else {
                finish(exchange) { $0.closeConnection() }
                return
            }
            var frame = ByteWriter(capacity: data.count + 4)
            frame.int32(Int32(data.count))
            frame.bytes(data)
            let bytes = frame.finish()
            barrier.wait { [weak self] in
                self?.finish(exchange) { $0.respond(pieces: [.bytes(bytes)]) }
            }
        case .success(let response) where response.errorCode == .notController:
            retry(exchange, deadline)
        case .success(let response):
            node.log.write(
                .warn, "forwardFailed", peer: "controller", ["cause": response.errorCode])
            finish(exchange) { $0.closeConnection() }
        case .failure:
            retry(exchange, deadline)
        }
    }

    private func retry(_ exchange: Exchange, _ deadline: Instant) {
        loop.arm(at: loop.now + Self.retryPause) { [weak self] in
            self?.attempt(exchange, until: deadline)
        }
    }

    private func finish(_ exchange: Exchange, _ answer: (Exchange) -> Void) {
        inFlight -= 1
        answer(exchange)
    }
}
