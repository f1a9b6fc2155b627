import Bytes
import Model
import Ports
import SASL
import Synchronization
import Telemetry
import Testing

@testable import ServerCore

@Suite("JWKS endpoints")
struct JWKSEndpointTests {
    /// An identity provider that publishes one RSA key, or fails while `keyID` is nil.
    private final class Provider: HTTPTransport {
        let keyID = Mutex<String?>("one")
        let requests = Mutex(0)

        func send(
            _ request: HTTPClientRequest,
            completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
        ) {
            requests.withLock { $0 += 1 }
            guard let id = keyID.withLock({ $0 }) else {
                return completion(.success(HTTPClientResponse(status: 503)))
            }
            let modulus = SharedBytes([UInt8](repeating: 0xC3, count: 256)).base64URL
            let keys = #"{"keys":[{"kty":"RSA","kid":"\#(id)","n":"\#(modulus)","e":"AQAB"}]}"#
            completion(.success(HTTPClientResponse(status: 200, body: SharedBytes(utf8: keys))))
        }
    }

    private let loop = VirtualLoop()
    private let provider = Provider()
    private let endpoint: JWKSEndpoint
    private var requests: Int { provider.requests.withLock { $0 } }

    init() {
        let logging = Logging(level: .error, clock: { Timestamp.none }, sink: { _ in })
        endpoint = JWKSEndpoint(
            HTTPClientRequest(url: "https://id.example/keys"),
            JWKSEndpoint.Schedule(
                refreshInterval: .seconds(100), retryBackoff: .seconds(1),
                retryBackoffMax: .seconds(4)),
            http: provider, loop: loop, log: logging.log("security"))
        loop.run(.milliseconds(1))
    }

    private func message(_ keyID: String) -> SharedBytes {
        let header = SharedBytes(utf8: #"{"alg":"RS256","kid":"\#(keyID)"}"#).base64URL
        return SharedBytes(utf8: "n,,\u{1}auth=Bearer \(header).e30.AAAA\u{1}\u{1}")
    }

    private func hasKey(_ id: String) -> Bool {
        !endpoint.keys(at: loop.now).lacksKey(forClientMessage: message(id))
    }

    private func waits(for id: String) -> Bool {
        endpoint.refreshIfKeyIsUnknown(in: message(id), at: loop.now) {}
    }

    @Test func `a failed periodic refresh keeps the keys and is retried with backoff`() {
        provider.keyID.withLock { $0 = nil }
        // The attempts are at 100, 101, 103, 107 and 111 seconds.
        loop.run(.seconds(112))
        #expect(requests == 6)
        #expect(hasKey("one"))
        provider.keyID.withLock { $0 = "two" }
        loop.run(.seconds(50))
        #expect(requests == 7)
        #expect(hasKey("two") && !hasKey("one"))
    }

    @Test func `unknown key IDs share one fetch and are rate limited`() {
        #expect(!waits(for: "one"))
        provider.keyID.withLock { $0 = "two" }
        #expect(waits(for: "two") && waits(for: "other"))
        loop.run(.seconds(1))
        #expect(hasKey("two"))
        #expect(!waits(for: "other"))
        #expect(requests == 2)
        loop.run(JWKSEndpoint.unknownKeyInterval)
        #expect(waits(for: "other"))
    }

    @Test func `the number of authentications that wait for a fetch is limited`() {
        #expect((0..<JWKSEndpoint.waitersMax).allSatisfy { _ in waits(for: "two") })
        #expect(!waits(for: "two"))
    }
}
