import Bytes
import Configuration
import Model
import Ports
import SASL
import Telemetry
import Testing
import Wire
import WireMessages

@testable import ServerCore

@Suite("SASL authentication between nodes")
struct PeerAuthenticationTests {
    /// A fake peer that authenticates with `SASLServerAuthenticator` and records the requests that it receives.
    fileprivate final class Server {
        let loop: VirtualLoop
        var login: SASLServerAuthenticator
        private(set) var receivedRequests: [ApiKey] = []

        init(_ loop: VirtualLoop, password: String) {
            self.loop = loop
            login = SASLServerAuthenticator(
                SASLListenerConfig(
                    mechanisms: [.plain], passwords: ["node": password],
                    sessionLifetimeMax: [.plain: .seconds(10)]))
        }

        func handle(_ frame: SharedBytes, _ reply: (SharedBytes) -> Void) {
            do {
                var reader = ByteReader(frame)
                let header = try RequestHeader(request: &reader)
                let body = frame.suffix(from: reader.position)
                receivedRequests.append(header.apiKey)
                reply(
                    try encodeResponse(
                        try response(header, body), version: header.requestApiVersion,
                        correlationID: header.correlationID))
            } catch { Issue.record(error) }
        }

        private func response(
            _ header: RequestHeader, _ body: SharedBytes
        ) throws -> any ResponseMessage {
            var reader = ByteReader(body)
            switch header.apiKey {
            case .apiVersions:
                var response = ApiVersionsResponse()
                response.apiKeys = [
                    .apiVersions, .saslHandshake, .saslAuthenticate, .allocateProducerIds,
                ].map { (key: ApiKey) in
                    var entry = ApiVersionsResponse.ApiVersion()
                    entry.apiKey = key.rawValue
                    entry.maxVersion = key == .apiVersions ? 4 : key == .saslAuthenticate ? 2 : 0
                    return entry
                }
                return response
            case .saslHandshake:
                let request = try SaslHandshakeRequest(
                    from: &reader, version: header.requestApiVersion)
                var response = SaslHandshakeResponse()
                response.errorCode = login.handshake(
                    request.mechanism, isFramed: true, nonce: "n", at: loop.now)
                return response
            case .saslAuthenticate:
                let request = try SaslAuthenticateRequest(
                    from: &reader, version: header.requestApiVersion)
                return authenticate(token: request.authBytes)
            default: return AllocateProducerIdsResponse()
            }
        }

        private func authenticate(token: SharedBytes) -> SaslAuthenticateResponse {
            let context = SASLServerContext(
                credential: { _ in preconditionFailure("This test does not use SCRAM.") },
                tokenKeys: JWKS(), now: loop.wallTime)
            var response = SaslAuthenticateResponse()
            switch login.received(token, context, at: loop.now) {
            case .authenticated(_, let lifetime):
                response.sessionLifetimeMs = lifetime.inMilliseconds
            case .challenge(let challenge): response.authBytes = challenge
            case .rejected(let message, _):
                response.errorCode = .saslAuthenticationFailed
                response.errorMessage = message
            }
            return response
        }
    }

    @Test
    func
        `a peer connection authenticates first and re-authenticates before its SASL session expires`()
        throws
    {
        let fixture = try PeerAuthenticationFixture(password: "secret")
        let login = [ApiKey.saslHandshake, .saslAuthenticate]
        #expect(fixture.sendRequest() == nil)
        #expect(fixture.sendRequest() == nil)
        let first = [.apiVersions] + login + [.allocateProducerIds, .allocateProducerIds]
        #expect(fixture.server.receivedRequests == first)
        fixture.loop.run(.seconds(9)) { false }
        #expect(fixture.sendRequest() == nil)
        #expect(fixture.server.receivedRequests == first + login + [.allocateProducerIds])
    }

    @Test func `a wrong password fails with SASL_AUTHENTICATION_FAILED and disconnects`() throws {
        let fixture = try PeerAuthenticationFixture(password: "other")
        guard case .authenticationFailed(let failure)? = fixture.sendRequest() else {
            Issue.record("A wrong password must fail authentication.")
            return
        }
        #expect(failure.code == .saslAuthenticationFailed)
        #expect(!fixture.connection.isOpen)
    }
}

/// A fixture in which one node sends requests to another that authenticates it with SASL/PLAIN.
private struct PeerAuthenticationFixture {
    let loop = VirtualLoop()
    let server: PeerAuthenticationTests.Server
    let connection: PeerConnection

    init(password: String) throws {
        let network = VirtualNetwork(loop)
        let server = PeerAuthenticationTests.Server(loop, password: password)
        self.server = server
        network.servers[9092] = { frame, reply in server.handle(frame, reply) }
        let node = try Node(
            on: loop,
            [
                "listeners=SASL://localhost:9092", "inter.broker.listener.name=SASL",
                "listener.security.protocol.map=SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
                "listener.name.sasl.plain.sasl.jaas.config="
                    + "Plain required username=node password=secret user_node=secret;",
            ])
        connection = PeerConnection(
            host: "localhost", port: 9092, clientID: "test", loop: loop, transport: network,
            security: node.interBrokerSecurity)
    }

    func sendRequest() -> PeerError? {
        var outcome: Result<AllocateProducerIdsResponse, PeerError>?
        connection.send(AllocateProducerIdsRequest(), versions: 0...0, timeout: .seconds(1)) {
            outcome = $0
        }
        loop.run(.seconds(2)) { outcome != nil }
        switch outcome {
        case .success: return nil
        case .failure(let error): return error
        case nil: return .timedOut
        }
    }
}
