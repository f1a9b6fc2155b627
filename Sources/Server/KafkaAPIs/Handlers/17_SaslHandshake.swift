internal import Bytes
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for SaslHandshake (v0 and v1), with which a client selects its SASL mechanism (KIP-43).
///
/// - v0: the SASL tokens that follow have no Kafka header.
/// - v1: the SASL tokens follow in SaslAuthenticate requests (KIP-152).
enum SaslHandshakeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: SaslHandshakeRequest = try scope.request()
        let context = scope.context
        var response = SaslHandshakeResponse()
        guard let connection = scope.connection, let login = connection.identity.login else {
            response.errorCode = .illegalSaslState
            context.respond(response)
            return
        }
        response.errorCode = connection.beginAuthentication(
            request.mechanism, isFramed: context.version >= 1)
        if response.errorCode != .illegalSaslState {
            response.mechanisms = connection.identity.login?.mechanismNames ?? []
        }
        // A failed handshake closes the connection only if the client is not already authenticated.
        guard response.errorCode != .none, login.identity == nil else {
            context.respond(response)
            return
        }
        connection.closeAfterAuthenticationDelay { context.respond(response) }
    }
}
