import Bytes
import ClientCore
import Model
import SASL
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Client SASL authentication")
struct ClientAuthenticationTests {
    private static let ann: ClientConfiguration = {
        var configuration = ClientTestHarness.configuration
        configuration.credentials = .plain(user: "ann", password: "secret")
        return configuration
    }()

    private func sendCall(_ harness: inout ClientTestHarness) throws -> CallID {
        let id = harness.core.call(
            OutgoingRequest(DescribeClusterRequest()), to: .any, within: .seconds(60),
            now: harness.now)
        try harness.run()
        return id
    }

    /// Responds to the pending DescribeCluster call.
    private func serve(_ harness: inout ClientTestHarness) throws {
        let request = try #require(harness.pendingRequests.last)
        #expect(request.header.apiKey == .describeCluster)
        harness.pendingRequests = []
        harness.respond(to: request, with: DescribeClusterResponse())
        try harness.run()
    }

    /// Responds to the SaslHandshake and SaslAuthenticate requests, granting a session lifetime of `milliseconds`.
    private func completeAuthentication(
        _ harness: inout ClientTestHarness, for milliseconds: Int64 = 0
    ) throws {
        let handshake = try #require(harness.pendingRequests.last)
        #expect(try handshake.request(SaslHandshakeRequest.self).mechanism == "PLAIN")
        harness.pendingRequests = []
        harness.respond(to: handshake, with: SaslHandshakeResponse())
        try harness.run()
        let token = try #require(harness.pendingRequests.last)
        let shown = try token.request(SaslAuthenticateRequest.self).authBytes
        #expect(shown == SharedBytes(utf8: "\0ann\0secret"))
        harness.pendingRequests = []
        var response = SaslAuthenticateResponse()
        response.sessionLifetimeMs = milliseconds
        harness.respond(to: token, with: response)
        try harness.run()
    }

    @Test func `the client sends no requests before authentication completes`() throws {
        var harness = ClientTestHarness(ClientTestHarness.Cluster(), configuration: Self.ann)
        let id = try sendCall(&harness)
        #expect(harness.metadataCount == 0)
        try completeAuthentication(&harness)
        #expect(harness.metadataCount == 1)
        try serve(&harness)
        #expect(harness.callResults[id] == .some(nil))
    }

    @Test func `an authentication failure fails the request immediately and reports the reason`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster(), configuration: Self.ann)
        let id = try sendCall(&harness)
        var rejection = SaslHandshakeResponse()
        rejection.errorCode = .unsupportedSaslMechanism
        rejection.mechanisms = ["SCRAM-SHA-512"]
        harness.respond(to: try #require(harness.pendingRequests.last), with: rejection)
        try harness.run()
        let error = try #require(harness.callResults[id] ?? nil)
        #expect(error.description.contains("enabled mechanisms are [SCRAM-SHA-512]"))
        #expect(!error.isRetriable)
    }

    @Test
    func
        `the client re-authenticates before its SASL session expires and queues requests meanwhile`()
        throws
    {
        var harness = ClientTestHarness(ClientTestHarness.Cluster(), configuration: Self.ann)
        _ = try sendCall(&harness)
        try completeAuthentication(&harness, for: 10_000)
        try serve(&harness)
        try harness.advanceTime(by: .seconds(8))
        _ = try sendCall(&harness)
        try serve(&harness)
        try harness.advanceTime(by: .milliseconds(600))
        _ = try sendCall(&harness)
        #expect(harness.pendingRequests.map(\.header.apiKey) == [.saslHandshake])
        #expect(harness.connectCount == 1)
    }
}
