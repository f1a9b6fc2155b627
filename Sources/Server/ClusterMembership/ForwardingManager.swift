package import Bytes
internal import Configuration
internal import Model
internal import Ports
internal import PrivateMessages
package import RequestPipeline
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// The component that forwards admin requests to the active controller in an Envelope (KIP-590) and relays the
/// responses, like Kafka's `ForwardingManager`. Confined to the metadata loop.
///
/// It resends a request when the controller changes or the connection breaks, so a request may execute twice. The
/// second attempt then returns an error such as TOPIC_ALREADY_EXISTS, which looks like a real conflict. The handling
/// depends on the software name that the client reported in ApiVersions (KIP-511):
///
/// - Martlet's own client resolves unknown outcomes itself. The broker reports one by closing the connection instead of
///   relaying the conflict. It also closes the connection instead of resending CreateDelegationToken, which would
///   create a second token if the controller is Kafka's.
/// - Every other client gets Kafka's behaviour: the broker resends every request and relays the response. Applications
///   commonly treat "already exists" as success, but a disconnect as failure.
///
/// CreateDelegationToken carries a `ForwardingID`, from which a Martlet controller recognizes a resent request.
package final class ForwardingManager {
    /// The maximum number of forwarded requests in flight. The broker closes the connection of any further request.
    static let inFlightMax = 1_000
    static let retryBackoff = Duration.milliseconds(50)

    /// The state of one forwarded request across its attempts.
    private struct ForwardedRequest {
        let context: RequestContext
        let frame: SharedBytes
        let deadline: Instant
        let isFromMartletClient: Bool
        /// The ID of a request that must not execute twice, or nil for all other requests.
        let id: ForwardingID?
        /// True if an earlier attempt may have reached the controller.
        var mayHaveExecuted = false

        /// True if the broker must not hide from the client that an earlier attempt may have executed.
        var reportsUnknownOutcome: Bool { isFromMartletClient && mayHaveExecuted }
    }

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

    /// Forwards a request and completes `context`. `software` is nil if the request has no client connection.
    ///
    /// - Parameter frame: The header and the body to send instead of the client's request.
    package func forward(
        _ context: RequestContext, as frame: SharedBytes? = nil, from software: ClientSoftware?
    ) {
        guard inFlight < Self.inFlightMax else {
            node.log.write(.warn, "forwardRejected", peer: "clients", ["inFlight": inFlight])
            context.closeConnection()
            return
        }
        inFlight += 1
        let timeout = Duration.milliseconds(node.configuration.settings.int("request.timeout.ms"))
        let id =
            context.header.apiKey == .createDelegationToken
            ? ForwardingID(UUID.random { node.world.entropy.next() }) : nil
        attempt(
            ForwardedRequest(
                context: context, frame: frame ?? context.frame, deadline: loop.now + timeout,
                isFromMartletClient: software?.name == PeerAPIVersions.softwareName, id: id))
    }

    private func attempt(_ forwarded: ForwardedRequest) {
        let context = forwarded.context
        let left = forwarded.deadline - loop.now
        guard left > .zero else {
            finish(context) { $0.closeConnection() }
            return
        }
        var request = EnvelopeRequest()
        request.requestData = forwarded.frame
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
        request.forwardingID = forwarded.id?.uuid
        channel.send(request, versions: 0...0, timeout: left) { [weak self] result in
            self?.handleResponse(result, to: forwarded)
        }
    }

    private func handleResponse(
        _ result: Result<EnvelopeResponse, PeerError>, to forwarded: ForwardedRequest
    ) {
        let context = forwarded.context
        switch result {
        case .success(let response)
        where response.errorCode == .notController && !forwarded.isFromMartletClient:
            // Retry instead of relaying NOT_CONTROLLER to the client. Kafka's brokers never relay that error, and
            // librdkafka would pass it on to the application.
            retry(forwarded)
        case .success(let response) where Self.hasResponseToRelay(response):
            guard let data = response.responseData,
                !(forwarded.reportsUnknownOutcome && Self.reportsConflict(data, to: context.header))
            else {
                finish(context) { $0.closeConnection() }
                return
            }
            var frame = ByteWriter(capacity: data.count + 4)
            frame.int32(Int32(data.count))
            frame.bytes(data)
            let bytes = frame.finish()
            barrier.wait { [weak self] in
                self?.finish(context) { Self.relay(bytes, to: $0) }
            }
        case .success(let response) where response.errorCode == .notController:
            retry(forwarded)
        case .success(let response):
            node.log.write(
                .warn, "forwardFailed", peer: "controller", ["cause": response.errorCode])
            finish(context) { $0.closeConnection() }
        case .failure(let error):
            var forwarded = forwarded
            if Self.mayHaveBeenSent(error) { forwarded.mayHaveExecuted = true }
            if forwarded.reportsUnknownOutcome, context.header.apiKey == .createDelegationToken {
                finish(context) { $0.closeConnection() }
            } else {
                retry(forwarded)
            }
        }
    }

    /// Sends the controller's response frame to the client. The frame is unchanged, unless the response must report
    /// the throttle time of this broker's request quota, or results that this broker has decided.
    private static func relay(_ frame: SharedBytes, to context: RequestContext) {
        let api = context.header.apiKey
        let types = api.isPrivate ? PrivateMessageCatalogue.responses : MessageCatalogue.responses
        let type = types.first { $0.apiKey == api }
        guard let type, let response = decode(type, frame, version: context.version) else {
            context.recordOutcome(errors: nil)
            return context.respond(pieces: [.bytes(frame)])
        }
        guard context.requestThrottleTime == .zero, !context.hasResponseFilter else {
            return context.respond(response)
        }
        context.recordOutcome(response)
        context.respond(pieces: [.bytes(frame)])
    }

    private static func decode<Response: ResponseMessage>(
        _ type: Response.Type, _ frame: SharedBytes, version: Int16
    ) -> (any ResponseMessage)? {
        do throws(DecodeError) {
            return try decodeResponse(type, version: version, from: frame.suffix(from: 4)).message
        } catch {
            // The client reports the malformed response.
            return nil
        }
    }

    /// Returns true if the Envelope response has an embedded response that the broker must relay to the client.
    ///
    /// This is normally the case only if the Envelope response has no error. However, a Martlet controller that resigns
    /// while it handles a request returns NOT_CONTROLLER and also embeds an error response. The broker must not retry
    /// that request, because it may have been executed. The broker relays the embedded response instead, and Martlet's
    /// client decides whether to retry.
    private static func hasResponseToRelay(_ response: EnvelopeResponse) -> Bool {
        response.errorCode == .none
            || (response.errorCode == .notController && response.responseData?.isEmpty == false)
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

    /// Returns true if the response has an error, such as TOPIC_ALREADY_EXISTS, that an earlier attempt of the same
    /// request could have caused.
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

    private func retry(_ forwarded: ForwardedRequest) {
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [weak self] in
            self?.attempt(forwarded)
        }
    }

    private func finish(_ context: RequestContext, _ action: (RequestContext) -> Void) {
        inFlight -= 1
        action(context)
    }
}
