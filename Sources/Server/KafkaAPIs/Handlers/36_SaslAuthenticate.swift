internal import Bytes
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for SaslAuthenticate (v0 to v2), which processes one token of a SASL exchange (KIP-152).
///
/// - v1: returns the session lifetime for re-authentication (KIP-368).
enum SaslAuthenticateHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: SaslAuthenticateRequest = try scope.request()
        let context = scope.context
        var response = SaslAuthenticateResponse()
        guard let connection = scope.connection, connection.identity.login?.awaitsToken == true
        else {
            response.errorCode = .illegalSaslState
            response.errorMessage =
                "SaslAuthenticate request received after successful authentication"
            context.respond(response)
            return
        }
        connection.process(token: request.authBytes) { outcome in
            switch outcome {
            case .challenge(let token):
                response.authBytes = token
                context.respond(response)
            case .authenticated(let token, let lifetime):
                response.authBytes = token
                response.sessionLifetimeMs = lifetime.inMilliseconds
                context.respond(response)
            case .rejected(let message, _):
                response.errorCode = .saslAuthenticationFailed
                response.errorMessage = message
                connection.closeAfterAuthenticationDelay { context.respond(response) }
            }
        }
    }
}
