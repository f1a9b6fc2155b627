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
/// second attempt then returns an error such as TOPIC_ALREADY_EXISTS. The client could not distinguish that error from
/// a real conflict, so the broker closes the connection instead, which reports an unknown outcome. It does the same
/// instead of resending CreateDelegationToken, which would create a second token.
package final class ForwardingManager {
    /// The maximum number of forwarded requests in flight. The broker closes the connection of any further request.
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

    package func forward(_ context: RequestContext) {
        guard inFlight < Self.inFlightMax else {
            node.log.write(.warn, "forwardRejected", peer: "clients", ["inFlight": inFlight])
            context.closeConnection()
            return
        }
        inFlight += 1
        let timeout = Duration.milliseconds(node.configuration.settings.int("request.timeout.ms"))
        attempt(context, until: loop.now + timeout, mayHaveExecuted: false)
    }

    private func attempt(_ context: RequestContext, until deadline: Instant, mayHaveExecuted: Bool)
    {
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
            self?.handleResponse(result, context, deadline, mayHaveExecuted: mayHaveExecuted)
        }
    }

    private func handleResponse(
        _ result: Result<EnvelopeResponse, PeerError>, _ context: RequestContext,
        _ deadline: Instant, mayHaveExecuted: Bool
    ) {
        switch result {
        case .success(let response) where response.errorCode == .none:
            guard let data = response.responseData,
                !(mayHaveExecuted && Self.reportsConflict(data, to: context.header))
            else {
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
            retry(context, deadline, mayHaveExecuted: mayHaveExecuted)
        case .success(let response):
            node.log.write(
                .warn, "forwardFailed", peer: "controller", ["cause": response.errorCode])
            finish(context) { $0.closeConnection() }
        case .failure(let error):
            let mayHaveExecuted = mayHaveExecuted || Self.mayHaveBeenSent(error)
            if mayHaveExecuted, context.header.apiKey == .createDelegationToken {
                finish(context) { $0.closeConnection() }
            } else {
                retry(context, deadline, mayHaveExecuted: mayHaveExecuted)
            }
        }
    }

    private static func mayHaveBeenSent(_ error: PeerError) -> Bool {
        switch error {
        case .disconnected(.failed(let cause)):
            cause.kind != .refused && cause.kind != .unresolvable
        case .disconnected, .timedOut, .undecodable: true
        case .unencodable, .unsupportedVersion, .authenticationFailed, .wrongPeer, .tooManyRequests:
            false
        }
    }

    /// Returns true if the response has an error that an earlier execution of the same topic change would cause.
    private static func reportsConflict(_ data: SharedBytes, to header: RequestHeader) -> Bool {
        let version = header.requestApiVersion
        do throws(DecodeError) {
            switch header.apiKey {
            case .createTopics:
                return try decodeResponse(CreateTopicsResponse.self, version: version, from: data)
                    .message.topics.contains { $0.errorCode == .topicAlreadyExists }
            case .deleteTopics:
                return try decodeResponse(DeleteTopicsResponse.self, version: version, from: data)
                    .message.responses.contains {
                        $0.errorCode == .unknownTopicOrPartition || $0.errorCode == .unknownTopicId
                    }
            case .createPartitions:
                return try decodeResponse(
                    CreatePartitionsResponse.self, version: version, from: data
                )
                .message.results.contains { $0.errorCode == .invalidPartitions }
            default: return false
            }
        } catch {
            // The client reports the malformed response.
            return false
        }
    }

    private func retry(_ context: RequestContext, _ deadline: Instant, mayHaveExecuted: Bool) {
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [weak self] in
            self?.attempt(context, until: deadline, mayHaveExecuted: mayHaveExecuted)
        }
    }

    private func finish(_ context: RequestContext, _ action: (RequestContext) -> Void) {
        inFlight -= 1
        action(context)
    }
}
