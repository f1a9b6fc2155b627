import Bytes
import Model
import Ports
import Synchronization
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClusterMembership
@testable import RequestPipeline
@testable import ServerCore

@Suite("ForwardingManager")
struct ForwardingManagerTests {
    /// A fake controller that records the forwarded requests. The test sends the responses.
    private final class FakeController {
        private(set) var received: [(header: RequestHeader, reply: (SharedBytes) -> Void)] = []

        func handle(_ frame: SharedBytes, _ reply: @escaping (SharedBytes) -> Void) {
            do {
                var reader = ByteReader(frame)
                let header = try RequestHeader(request: &reader)
                guard header.apiKey == .apiVersions else { return received.append((header, reply)) }
                var response = ApiVersionsResponse()
                response.apiKeys = [.init(apiKey: ApiKey.envelope.rawValue)]
                reply(
                    try encodeResponse(
                        response, version: header.requestApiVersion,
                        correlationID: header.correlationID))
            } catch { Issue.record(error) }
        }
    }

    private enum Outcome: Equatable {
        case pending
        case disconnected
        case relayed(SharedBytes)
    }

    private final class Client: Sendable {
        let outcome = Mutex(Outcome.pending)
    }

    private static let port: UInt16 = 9093
    private static let endpoint = Endpoint(listener: "CONTROLLER", host: "localhost", port: port)
    private static let version: Int16 = 3

    private let loop = VirtualLoop()
    private let controller = FakeController()
    private let client = Client()
    private let network: VirtualNetwork
    private let channel: ControllerChannel
    private let forwarder: ForwardingManager

    private var outcome: Outcome { client.outcome.withLock { $0 } }

    init() throws {
        network = VirtualNetwork(loop)
        network.servers[Self.port] = controller.handle
        channel = ControllerChannel(
            clientID: "test", loop: loop, transport: network, security: .none)
        channel.controllerChanged(to: BrokerID(2), Self.endpoint)
        let barrier = MetadataBarrier(
            loop: loop, logEndOffset: { Offset(1) }, appliedOffset: { Offset(0) })
        forwarder = ForwardingManager(node: try Node(on: loop), channel: channel, barrier: barrier)
    }

    private func forward(_ request: some RequestMessage, from software: String) throws {
        let frame = try encodeRequest(
            request, version: Self.version, correlationID: 1, clientID: "test"
        ).suffix(from: 4)
        var reader = ByteReader(frame)
        let header = try RequestHeader(request: &reader)
        let context = RequestContext(
            header: header, body: frame.suffix(from: reader.position), frame: frame,
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), peer: "10.0.0.7:4711",
            receivedAt: loop.now,
            origin: .envelope { [client] data in
                client.outcome.withLock { $0 = data.map(Outcome.relayed) ?? .disconnected }
            })
        forwarder.forward(context, from: ClientSoftware(name: software, version: "1"))
        loop.run(.seconds(1))
        try #require(controller.received.count == 1)
    }

    /// Resets the connection to the controller, which has received the request but has not responded.
    private func loseResponse() {
        network.kill(Self.port)
        network.servers[Self.port] = controller.handle
        loop.run(.seconds(5))
    }

    /// Responds to the latest attempt, and returns the bytes that the broker can relay.
    private func respond(_ response: some ResponseMessage, error: ErrorCode = .none) throws
        -> SharedBytes
    {
        let data = try encodeResponse(response, version: Self.version, correlationID: 1)
            .suffix(from: 4)
        var envelope = EnvelopeResponse()
        envelope.responseData = data
        envelope.errorCode = error
        let attempt = controller.received[controller.received.count - 1]
        attempt.reply(
            try encodeResponse(envelope, version: 0, correlationID: attempt.header.correlationID))
        loop.run(.seconds(1))
        return data
    }

    private var conflict: CreateTopicsResponse {
        CreateTopicsResponse(topics: [.init(name: "orders", errorCode: .topicAlreadyExists)])
    }

    @Test
    func
        `a broker disconnects a Martlet client if a resent CreateTopics gets TOPIC_ALREADY_EXISTS`()
        throws
    {
        try forward(CreateTopicsRequest(), from: "martlet")
        loseResponse()
        #expect(controller.received.count == 2)
        #expect(outcome == .pending)
        _ = try respond(conflict)
        #expect(outcome == .disconnected)
    }

    @Test func `a response that arrives after the controller has resigned is relayed`() throws {
        try forward(CreateTopicsRequest(), from: "martlet")
        channel.controllerChanged(to: nil, nil, awaitsResponses: true)
        let response = try respond(CreateTopicsResponse())
        #expect(controller.received.count == 1)
        #expect(outcome == .relayed(response))
    }

    @Test func `a request without a response is resent once the next controller is known`() throws {
        try forward(CreateTopicsRequest(), from: "martlet")
        channel.controllerChanged(to: nil, nil, awaitsResponses: true)
        loop.run(.seconds(1))
        #expect(controller.received.count == 1)
        channel.controllerChanged(to: BrokerID(3), Self.endpoint, awaitsResponses: true)
        loop.run(.seconds(1))
        #expect(controller.received.count == 2)
    }

    @Test(arguments: ["apache-kafka-java", "librdkafka", "unknown"])
    func `TOPIC_ALREADY_EXISTS from a resent request is relayed to non-Martlet clients`(
        software: String
    ) throws {
        try forward(CreateTopicsRequest(), from: software)
        loseResponse()
        #expect(controller.received.count == 2)
        let response = try respond(conflict)
        #expect(outcome == .relayed(response))
    }

    @Test
    func `TOPIC_ALREADY_EXISTS from the first forwarding attempt is relayed to a Martlet client`()
        throws
    {
        try forward(CreateTopicsRequest(), from: "martlet")
        let response = try respond(conflict)
        #expect(outcome == .relayed(response))
    }

    @Test
    func
        `a Martlet client's request is not resent when the controller resigns while processing it`()
        throws
    {
        try forward(CreateDelegationTokenRequest(), from: "martlet")
        let response = try respond(CreateDelegationTokenResponse(), error: .notController)
        #expect(controller.received.count == 1)
        #expect(outcome == .relayed(response))
    }

    @Test(arguments: ["apache-kafka-java", "librdkafka", "unknown"])
    func `a broker resends a non-Martlet client's request instead of relaying NOT_CONTROLLER`(
        software: String
    ) throws {
        try forward(CreateTopicsRequest(), from: software)
        let failure = CreateTopicsResponse(topics: [
            .init(name: "orders", errorCode: .notController)
        ])
        _ = try respond(failure, error: .notController)
        #expect(controller.received.count == 2)
        let response = try respond(conflict)
        #expect(outcome == .relayed(response))
    }

    @Test
    func `a broker resends a non-Martlet client's CreateDelegationToken if the controller resigns`()
        throws
    {
        try forward(CreateDelegationTokenRequest(), from: "librdkafka")
        _ = try respond(CreateDelegationTokenResponse(), error: .notController)
        #expect(controller.received.count == 2)
        #expect(outcome == .pending)
    }

    @Test
    func `a broker does not resend a Martlet client's CreateDelegationToken after a lost response`()
        throws
    {
        try forward(CreateDelegationTokenRequest(), from: "martlet")
        loseResponse()
        #expect(controller.received.count == 1)
        #expect(outcome == .disconnected)
    }

    @Test
    func `a broker resends a non-Martlet client's CreateDelegationToken after a lost response`()
        throws
    {
        try forward(CreateDelegationTokenRequest(), from: "librdkafka")
        loseResponse()
        #expect(controller.received.count == 2)
        let response = try respond(CreateDelegationTokenResponse())
        #expect(outcome == .relayed(response))
    }
}
