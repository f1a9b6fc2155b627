internal import Bytes
internal import Configuration
internal import Model
internal import Ports
internal import Telemetry
internal import Wire
internal import WireMessages

/// The component that forwards admin requests to the active controller in an Envelope (KIP-590) and relays the
/// responses, like Kafka's `ForwardingManager`. Confined to the metadata loop.
///
/// As in Kafka, it retries when the controller changes or the connection breaks, so a request may execute twice. The
/// second attempt then returns an error such as TOPIC_ALREADY_EXISTS.
final class ForwardingManager {
    /// The most requests in flight. The broker closes the connection of any further request.
    static let inFlightMax = 1_000
    static let retryBackoff = Duration.milliseconds(50)

    private let node: Node
    private let loop: any EventLoop
    private let channel: ControllerChannel
    private let barrier: MetadataBarrier
    private var inFlight = 0

    init(node: Node, channel: ControllerChannel, barrier: MetadataBarrier) {
        self.barrier = barrier
        self.node = node
        self.channel = channel
        loop = node.world.metadataLoop
    }

    func forward(_ context: RequestContext) {
        guard inFlight < Self.inFlightMax else {
            node.log.write(.warn, "forwardRejected", peer: "clients", ["inFlight": inFlight])
            context.closeConnection()
            return
        }
        inFlight += 1
        let timeout = Duration.milliseconds(node.configuration.settings.int("request.timeout.ms"))
        attempt(context, until: loop.now + timeout)
    }

    private func attempt(_ context: RequestContext, until deadline: Instant) {
        let left = deadline - loop.now
        guard left > .zero else {
            finish(context) { $0.closeConnection() }
            return
        }
        var request = EnvelopeRequest()
        request.requestData = context.frame
        let principal = Principal(
            context.principal, isTokenAuthenticated: context.isTokenAuthenticated)
        do throws(EncodeError) {
            request.requestPrincipal = try principal.serialized()
        } catch {
            node.log.write(.warn, "forwardFailed", peer: "clients", ["cause": "\(error)"])
            finish(context) { $0.closeConnection() }
            return
        }
        request.clientHostAddress = context.peerAddress
        channel.send(request, versions: 0...0, timeout: left) { [weak self] result in
            self?.handleResponse(result, context, deadline)
        }
    }

    private func handleResponse(
        _ result: Result<EnvelopeResponse, PeerError>, _ context: RequestContext,
        _ deadline: Instant
    ) {
        switch result {
        case .success(let response) where response.errorCode == .none:
            guard let data = response.responseData else {
                finish(context) { $0.closeConnection() }
                return
            }
            var frame = ByteWriter(capacity: data.count + 4)
            frame.int32(Int32(data.count))
            frame.bytes(data)
            let bytes = frame.finish()
            barrier.wait { [weak self] in
                self?.finish(context) { $0.respond(pieces: [.bytes(bytes)]) }
            }
        case .success(let response) where response.errorCode == .notController:
            retry(context, deadline)
        case .success(let response):
            node.log.write(
                .warn, "forwardFailed", peer: "controller", ["cause": response.errorCode])
            finish(context) { $0.closeConnection() }
        case .failure:
            retry(context, deadline)
        }
    }

    private func retry(_ context: RequestContext, _ deadline: Instant) {
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [weak self] in
            self?.attempt(context, until: deadline)
        }
    }

    private func finish(_ context: RequestContext, _ action: (RequestContext) -> Void) {
        inFlight -= 1
        action(context)
    }
}
