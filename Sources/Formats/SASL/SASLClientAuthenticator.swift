public import Bytes
public import Model
internal import Wire
internal import WireMessages

/// The client's SASL authentication state machine for one connection, like Kafka's `SaslClientAuthenticator`. It
/// produces a SaslHandshake request, then SaslAuthenticate requests until the exchange completes (KIP-43, 152, 368).
/// The connection's owner sends the frames and passes in the responses.
///
/// Re-authentication repeats the same exchange on the open connection before the session expires.
public struct SASLClientAuthenticator: Sendable {
    public enum Step: Hashable, Sendable {
        case send(SharedBytes)
        /// The owner must get the next token from the identity provider and pass it to `resume`.
        case requestToken(SASLTokenRequest)
        /// The client is authenticated and must re-authenticate after `reauthenticateAfter`. Nil means that the session
        /// never expires.
        case authenticated(reauthenticateAfter: Duration?)
    }

    private enum State: Sendable {
        case handshaking
        /// The owner is getting a token for an external login.
        case awaitingToken
        /// An external token is in flight, and another will follow.
        case awaitingChallenge(ExternalLogin)
        case authenticating
    }

    /// The SaslHandshake version. From version 1, SASL tokens are carried in SaslAuthenticate requests.
    private static let handshakeVersion: Int16 = 1
    /// The percentage of the session lifetime after which the client re-authenticates, as in Kafka's client.
    private static let reauthenticationPercent = 85

    private let mechanism: SASLMechanism
    private let externalLogin: ExternalLogin?
    private let clientID: Identifier
    /// The SaslAuthenticate version.
    private let version: Int16
    private var exchange: SASLClientExchange
    private var state = State.handshaking
    /// The correlation id of the request in flight.
    public private(set) var correlationID: Int32 = 0

    /// - Parameters:
    ///   - offered: The SaslAuthenticate versions that the server supports, or nil if it supports none.
    ///   - nonce: A unique, unpredictable string of printable characters without commas.
    public init(
        _ credentials: ClientCredentials, clientID: Identifier, offered: ClosedRange<Int16>?,
        nonce: String, now: Timestamp
    ) throws(ClientAuthenticationError) {
        let known = SaslAuthenticateRequest.validVersions
        guard let offered, offered.overlaps(known) else {
            throw ClientAuthenticationError(
                "The server does not support SASL. Check security.protocol.")
        }
        version = min(offered.upperBound, known.upperBound)
        mechanism = credentials.mechanism
        externalLogin = if case .external(let login) = credentials { login } else { nil }
        self.clientID = clientID
        exchange = SASLClientExchange(credentials, nonce: nonce, now: now)
    }

    /// Returns the SaslHandshake request, which is the first frame to send.
    public mutating func begin(correlationID: Int32) throws(ClientAuthenticationError)
        -> SharedBytes
    {
        let request = SaslHandshakeRequest(mechanism: mechanism.name)
        return try frame(of: request, Self.handshakeVersion, correlationID)
    }

    /// Handles the response to the last request. `frame` excludes the length prefix, and `correlationID` is used for
    /// the next request.
    public mutating func received(
        _ frame: SharedBytes, next correlationID: Int32
    ) throws(ClientAuthenticationError) -> Step {
        switch state {
        case .handshaking:
            try check(handshake: Self.decode(frame, Self.handshakeVersion))
            if let externalLogin {
                state = .awaitingToken
                return .requestToken(SASLTokenRequest(login: externalLogin, challenge: nil))
            }
            state = .authenticating
            return .send(try tokenFrame(exchange.initialResponse, correlationID))
        case .awaitingToken: throw .malformed
        case .awaitingChallenge(let login):
            let challenge = try successfulResponse(in: frame).authBytes
            state = .awaitingToken
            return .requestToken(SASLTokenRequest(login: login, challenge: challenge))
        case .authenticating:
            let response = try successfulResponse(in: frame)
            if let token = try exchange.received(response.authBytes) {
                return .send(try tokenFrame(token, correlationID))
            }
            return .authenticated(
                reauthenticateAfter: Self.reauthenticationDelay(
                    ofSession: response.sessionLifetimeMs))
        }
    }

    /// Returns the request that carries the token for the last `requestToken` step.
    ///
    /// - Parameter isLast: Whether the mechanism has no further token to send.
    public mutating func resume(
        with token: SharedBytes, isLast: Bool, next correlationID: Int32
    ) throws(ClientAuthenticationError) -> SharedBytes {
        guard case .awaitingToken = state, let externalLogin else {
            preconditionFailure("a SASL token was supplied without a request")
        }
        state = isLast ? .authenticating : .awaitingChallenge(externalLogin)
        return try tokenFrame(token, correlationID)
    }

    private func successfulResponse(
        in frame: SharedBytes
    ) throws(ClientAuthenticationError) -> SaslAuthenticateResponse {
        let response: SaslAuthenticateResponse = try Self.decode(frame, version)
        guard response.errorCode == .none else {
            let message = response.errorMessage ?? ""
            throw ClientAuthenticationError(
                response.errorCode,
                message.isEmpty ? "Authentication failed: \(response.errorCode.name)" : message)
        }
        return response
    }

    private static func reauthenticationDelay(ofSession milliseconds: Int64) -> Duration? {
        guard milliseconds > 0 else { return nil }
        return .milliseconds(milliseconds) / 100 * reauthenticationPercent
    }

    private func check(handshake response: SaslHandshakeResponse) throws(ClientAuthenticationError)
    {
        switch response.errorCode {
        case .none: break
        case .unsupportedSaslMechanism:
            throw ClientAuthenticationError(
                response.errorCode,
                "Client SASL mechanism '\(mechanism.name)' not enabled in the server, enabled "
                    + "mechanisms are [\(response.mechanisms.joined(separator: ", "))]")
        case .illegalSaslState:
            throw ClientAuthenticationError(
                response.errorCode,
                "The listener does not use SASL. Set security.protocol to match the listener.")
        default:
            throw ClientAuthenticationError(
                response.errorCode,
                "the server rejected the SASL handshake: \(response.errorCode.name)")
        }
    }

    private mutating func tokenFrame(
        _ token: SharedBytes, _ correlationID: Int32
    ) throws(ClientAuthenticationError) -> SharedBytes {
        let request = SaslAuthenticateRequest(authBytes: token)
        return try frame(of: request, version, correlationID)
    }

    private mutating func frame(
        of request: some RequestMessage, _ version: Int16, _ correlationID: Int32
    ) throws(ClientAuthenticationError) -> SharedBytes {
        self.correlationID = correlationID
        do throws(EncodeError) {
            return try encodeRequest(
                request, version: version, correlationID: correlationID, clientID: clientID)
        } catch {
            throw ClientAuthenticationError("the SASL request cannot be encoded: \(error)")
        }
    }

    private static func decode<Response: ResponseMessage>(
        _ frame: SharedBytes, _ version: Int16
    ) throws(ClientAuthenticationError) -> Response {
        do throws(DecodeError) {
            return try decodeResponse(Response.self, version: version, from: frame).message
        } catch {
            throw .malformed
        }
    }
}

/// A request for the next token of an external login.
public struct SASLTokenRequest: Hashable, Sendable {
    public let login: ExternalLogin
    /// The server's challenge, or nil for the first token of an exchange.
    public let challenge: SharedBytes?
}

/// The generator of nonces for SASL exchanges.
public enum SASLNonce {
    /// Returns a nonce of 192 random bits, encoded as text.
    public static func make(_ random: () -> UInt64) -> String {
        var writer = ByteWriter(capacity: 24)
        for _ in 0..<3 { writer.uint64(random()) }
        return writer.finish().base64URL
    }
}
