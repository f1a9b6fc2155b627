import Bytes
import Configuration
import Model
import Ports
import SASL
import Security
import Telemetry
import Testing
import Wire
import WireMessages

@testable import ServerCore

@Suite("SASL authentication between nodes")
struct PeerLoginTests {
    /// A fake peer that authenticates with `ServerLogin` and records the requests that it receives.
    fileprivate final class Server {
        let loop: VirtualLoop
        var login: ServerLogin
        private(set) var asked: [ApiKey] = []

        init(_ loop: VirtualLoop, password: String) {
            self.loop = loop
            login = ServerLogin(
                LoginTerms(
                    mechanisms: [.plain], passwords: ["node": password],
                    sessionMax: [.plain: .seconds(10)]))
        }

        func answer(_ frame: SharedBytes, _ reply: (SharedBytes) -> Void) {
            do {
                var reader = ByteReader(frame)
                let header = try RequestHeader(request: &reader)
                let body = frame.suffix(from: reader.position)
                asked.append(header.apiKey)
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
                    var shown = ApiVersionsResponse.ApiVersion()
                    shown.apiKey = key.rawValue
                    shown.maxVersion = key == .apiVersions ? 4 : key == .saslAuthenticate ? 2 : 0
                    return shown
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
                return answer(to: request.authBytes)
            default: return AllocateProducerIdsResponse()
            }
        }

        private func answer(to token: SharedBytes) -> SaslAuthenticateResponse {
            let knowledge = LoginKnowledge(
                credential: { _ in preconditionFailure("This test does not use SCRAM.") },
                tokenKeys: WebKeySet(), now: loop.wallTime)
            var response = SaslAuthenticateResponse()
            switch login.received(token, knowledge, at: loop.now) {
            case .proved(_, let lifetime): response.sessionLifetimeMs = lifetime.inMilliseconds
            case .challenge(let answer): response.authBytes = answer
            case .refused(let told, _):
                response.errorCode = .saslAuthenticationFailed
                response.errorMessage = told
            }
            return response
        }
    }

    @Test func `a node authenticates first and re-authenticates before its session expires`() throws
    {
        let play = try Meeting(password: "secret")
        let login = [ApiKey.saslHandshake, .saslAuthenticate]
        #expect(play.ask() == nil)
        #expect(play.ask() == nil)
        let first = [.apiVersions] + login + [.allocateProducerIds, .allocateProducerIds]
        #expect(play.server.asked == first)
        play.loop.run(.seconds(9)) { false }
        #expect(play.ask() == nil)
        #expect(play.server.asked == first + login + [.allocateProducerIds])
    }

    @Test func `a wrong password fails with SASL_AUTHENTICATION_FAILED and disconnects`() throws {
        let play = try Meeting(password: "other")
        guard case .notLoggedIn(let failure)? = play.ask() else {
            Issue.record("A wrong password must fail authentication.")
            return
        }
        #expect(failure.code == .saslAuthenticationFailed)
        #expect(!play.connection.isOpen)
    }
}

/// A fixture in which one node sends requests to another that authenticates it with SASL/PLAIN.
private struct Meeting {
    let loop = VirtualLoop()
    let server: PeerLoginTests.Server
    let connection: PeerConnection

    init(password: String) throws {
        let network = VirtualNetwork(loop)
        let server = PeerLoginTests.Server(loop, password: password)
        self.server = server
        network.servers[9092] = { frame, reply in server.answer(frame, reply) }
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
            security: node.securityAmongBrokers)
    }

    func ask() -> PeerError? {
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
