public import Bytes
public import Model
internal import Wire
internal import WireMessages

/// A client's login on a connection, by Kafka's own requests: SaslHandshake, then SaslAuthenticate until both sides are
/// content (KIP-43, 152, 368). Whoever has the connection sends the frames, and hands in the answers.
///
/// The same is said again on a connection that stands, before the session ends that the server has granted.
public struct ClientLogin: Sendable {
    public enum Step: Hashable, Sendable {
        case send(SharedBytes)
        /// The client is let in. Nil: for as long as the connection lives.
        case proved(renewalAfter: Duration?)
    }

    private enum State: Sendable {
        case handshaking
        case authenticating
    }

    /// Of SaslHandshake: since version 1 tokens travel in SaslAuthenticate.
    private static let handshakeVersion: Int16 = 1
    /// After this share of its length a session is renewed, as with Kafka's client.
    private static let renewalShare = 85

    private let mechanism: SASLMechanism
    private let clientID: Identifier
    /// Of SaslAuthenticate.
    private let version: Int16
    private var exchange: ClientExchange
    private var state = State.handshaking
    /// Of the request whose answer is awaited.
    public private(set) var correlationID: Int32 = 0

    /// - Parameters:
    ///   - offered: the versions that the server speaks of SaslAuthenticate; nil for none.
    ///   - nonce: what makes this login like no other: printable, without commas, and nobody can guess it.
    public init(
        _ credentials: ClientCredentials, clientID: Identifier, offered: ClosedRange<Int16>?,
        nonce: String, now: Timestamp
    ) throws(LoginFailure) {
        let known = SaslAuthenticateRequest.validVersions
        guard let offered, offered.overlaps(known) else {
            throw LoginFailure("the server takes no logins: security.protocol is not the server's")
        }
        version = min(offered.upperBound, known.upperBound)
        mechanism = credentials.mechanism
        self.clientID = clientID
        exchange = ClientExchange(credentials, nonce: nonce, now: now)
    }

    /// The first frame to send.
    public mutating func begin(correlationID: Int32) throws(LoginFailure) -> SharedBytes {
        var request = SaslHandshakeRequest()
        request.mechanism = mechanism.name
        return try frame(of: request, Self.handshakeVersion, correlationID)
    }

    /// Takes the answer to the last frame, without its length. What is sent next has the given number.
    public mutating func received(
        _ frame: SharedBytes, next correlationID: Int32
    ) throws(LoginFailure) -> Step {
        switch state {
        case .handshaking:
            try check(handshake: Self.decode(frame, Self.handshakeVersion))
            state = .authenticating
            return .send(try tokenFrame(exchange.opening, correlationID))
        case .authenticating:
            let answer: SaslAuthenticateResponse = try Self.decode(frame, version)
            guard answer.errorCode == .none else {
                let message = answer.errorMessage ?? ""
                throw LoginFailure(
                    answer.errorCode,
                    message.isEmpty ? "Authentication failed: \(answer.errorCode.name)" : message)
            }
            if let token = try exchange.received(answer.authBytes) {
                return .send(try tokenFrame(token, correlationID))
            }
            return .proved(renewalAfter: Self.renewal(ofSession: answer.sessionLifetimeMs))
        }
    }

    private static func renewal(ofSession milliseconds: Int64) -> Duration? {
        guard milliseconds > 0 else { return nil }
        return .milliseconds(milliseconds) / 100 * renewalShare
    }

    private func check(handshake answer: SaslHandshakeResponse) throws(LoginFailure) {
        switch answer.errorCode {
        case .none: break
        case .unsupportedSaslMechanism:
            throw LoginFailure(
                answer.errorCode,
                "Client SASL mechanism '\(mechanism.name)' not enabled in the server, enabled "
                    + "mechanisms are [\(answer.mechanisms.joined(separator: ", "))]")
        case .illegalSaslState:
            throw LoginFailure(
                answer.errorCode,
                "the server takes no logins here: security.protocol is not the listener's")
        default:
            throw LoginFailure(
                answer.errorCode, "the server refuses a login: \(answer.errorCode.name)")
        }
    }

    private mutating func tokenFrame(
        _ token: SharedBytes, _ correlationID: Int32
    ) throws(LoginFailure) -> SharedBytes {
        var request = SaslAuthenticateRequest()
        request.authBytes = token
        return try frame(of: request, version, correlationID)
    }

    private mutating func frame(
        of request: some RequestMessage, _ version: Int16, _ correlationID: Int32
    ) throws(LoginFailure) -> SharedBytes {
        self.correlationID = correlationID
        do throws(EncodeError) {
            return try encodeRequest(
                request, version: version, correlationID: correlationID, clientID: clientID)
        } catch {
            throw LoginFailure("the login cannot be sent: \(error)")
        }
    }

    private static func decode<Response: ResponseMessage>(
        _ frame: SharedBytes, _ version: Int16
    ) throws(LoginFailure) -> Response {
        do throws(DecodeError) {
            return try decodeResponse(Response.self, version: version, from: frame).message
        } catch {
            throw .malformed
        }
    }
}

/// What makes a login like no other.
public enum LoginNonce {
    /// 192 random bits as text.
    public static func make(_ random: () -> UInt64) -> String {
        var writer = ByteWriter(capacity: 24)
        for _ in 0..<3 { writer.uint64(random()) }
        return writer.finish().base64URL
    }
}
