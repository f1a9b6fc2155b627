internal import Bytes
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import Security
internal import Wire
internal import WireMessages

/// The handler for SaslAuthenticate (v0 to v2), which processes one token of a SASL exchange (KIP-152).
///
/// - v1: returns the session lifetime for re-authentication (KIP-368).
enum SaslAuthenticateHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: SaslAuthenticateRequest = try scope.request()
        let exchange = scope.exchange
        var response = SaslAuthenticateResponse()
        guard let connection = scope.connection, connection.identity.login?.awaitsToken == true
        else {
            response.errorCode = .illegalSaslState
            response.errorMessage =
                "SaslAuthenticate request received after successful authentication"
            exchange.respond(response)
            return
        }
        switch connection.received(token: request.authBytes) {
        case .challenge(let answer):
            response.authBytes = answer
            exchange.respond(response)
        case .proved(let answer, let lifetime):
            response.authBytes = answer
            response.sessionLifetimeMs = lifetime.inMilliseconds
            exchange.respond(response)
        case .refused(let told, _):
            response.errorCode = .saslAuthenticationFailed
            response.errorMessage = told
            connection.endLate { exchange.respond(response) }
        }
    }
}
