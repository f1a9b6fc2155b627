import Bytes
import Client
import Model
import SASL
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Client SASL authentication")
struct LoginTests {
    private static let ann: ClientConfiguration = {
        var configuration = Play.configuration
        configuration.credentials = .plain(user: "ann", password: "secret")
        return configuration
    }()

    private func ask(_ play: inout Play) throws -> CallID {
        let id = play.core.call(
            OutgoingRequest(DescribeClusterRequest()), to: .any, within: .seconds(60),
            now: play.now)
        try play.run()
        return id
    }

    /// Responds to the pending DescribeCluster call.
    private func serve(_ play: inout Play) throws {
        let question = try #require(play.asked.last)
        #expect(question.header.apiKey == .describeCluster)
        play.asked = []
        play.answer(question, with: DescribeClusterResponse())
        try play.run()
    }

    /// Responds to the SaslHandshake and SaslAuthenticate requests, granting a session lifetime of `milliseconds`.
    private func letIn(_ play: inout Play, for milliseconds: Int64 = 0) throws {
        let handshake = try #require(play.asked.last)
        #expect(try handshake.request(SaslHandshakeRequest.self).mechanism == "PLAIN")
        play.asked = []
        play.answer(handshake, with: SaslHandshakeResponse())
        try play.run()
        let token = try #require(play.asked.last)
        let shown = try token.request(SaslAuthenticateRequest.self).authBytes
        #expect(shown == SharedBytes(utf8: "\0ann\0secret"))
        play.asked = []
        var response = SaslAuthenticateResponse()
        response.sessionLifetimeMs = milliseconds
        play.answer(token, with: response)
        try play.run()
    }

    @Test func `the client sends no requests before authentication completes`() throws {
        var play = Play(Play.Cluster(), configuration: Self.ann)
        let id = try ask(&play)
        #expect(play.metadataCount == 0)
        try letIn(&play)
        #expect(play.metadataCount == 1)
        try serve(&play)
        #expect(play.answers[id] == .some(nil))
    }

    @Test func `an authentication failure fails the call immediately with the reason`() throws {
        var play = Play(Play.Cluster(), configuration: Self.ann)
        let id = try ask(&play)
        var refusal = SaslHandshakeResponse()
        refusal.errorCode = .unsupportedSaslMechanism
        refusal.mechanisms = ["SCRAM-SHA-512"]
        play.answer(try #require(play.asked.last), with: refusal)
        try play.run()
        let error = try #require(play.answers[id] ?? nil)
        #expect(error.description.contains("enabled mechanisms are [SCRAM-SHA-512]"))
        #expect(!error.isRetriable)
    }

    @Test func `the client re-authenticates before its session expires and holds new requests`()
        throws
    {
        var play = Play(Play.Cluster(), configuration: Self.ann)
        _ = try ask(&play)
        try letIn(&play, for: 10_000)
        try serve(&play)
        try play.pass(.seconds(8))
        _ = try ask(&play)
        try serve(&play)
        try play.pass(.milliseconds(600))
        _ = try ask(&play)
        #expect(play.asked.map(\.header.apiKey) == [.saslHandshake])
        #expect(play.connectCount == 1)
    }
}
