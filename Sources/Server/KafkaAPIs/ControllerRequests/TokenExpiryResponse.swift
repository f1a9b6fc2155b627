internal import Controller
internal import Model
internal import RequestPipeline
package import WireMessages

/// The fields that the RenewDelegationToken and ExpireDelegationToken responses have in common.
protocol TokenExpiryResponse {
    var errorCode: ErrorCode { get set }
    /// The token's new expiry time, in milliseconds since the Unix epoch.
    var expiryTimestampMs: Int64 { get set }
    init()
}

extension RenewDelegationTokenResponse: TokenExpiryResponse {}
extension ExpireDelegationTokenResponse: TokenExpiryResponse {}

extension TokenExpiryResponse {
    init(_ outcome: Result<Timestamp, ControllerError>) {
        self.init()
        errorCode = outcome.rejection?.code ?? .none
        expiryTimestampMs = outcome.value?.rawValue ?? 0
    }

    /// Returns an error response if the client may not use the delegation token APIs, and nil otherwise.
    static func errorResponse(of context: RequestContext) -> Self? {
        guard !context.mayHandleTokens else { return nil }
        var response = Self()
        response.errorCode = .delegationTokenRequestNotAllowed
        response.expiryTimestampMs = Timestamp.none.rawValue
        return response
    }
}
