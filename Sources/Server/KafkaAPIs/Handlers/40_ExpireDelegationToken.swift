internal import Bytes
internal import Controller
internal import Cryptography
internal import KRaftServer
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ExpireDelegationToken (v1 and v2), with which a token's owner or renewers expire it (KIP-48). It
/// runs on the active controller.
enum ExpireDelegationTokenHandler {
    typealias Request = ExpireDelegationTokenRequest
    typealias Response = ExpireDelegationTokenResponse

    @Sendable static func errorResponse(of request: Request, _ scope: RequestScope) -> Response? {
        .errorResponse(of: scope.context)
    }

    @Sendable static func handler(for scope: RequestScope) -> ControllerAPIs.Handler<Request> {
        let principal = scope.context.principal
        let keys = scope.shard.context.node.tokenKeys
        return { request, _, driver, completion in
            let period = request.expiryTimePeriodMs
            driver.execute { controller, _ throws(ControllerError) in
                try controller.expireToken(
                    try keys?.tokenID(request.hmac, to: controller), by: principal,
                    after: period < 0 ? nil : .milliseconds(period), at: driver.loop.wallTime)
            } completion: {
                completion(Response($0))
            }
        }
    }
}

extension DelegationTokenKeyCache {
    /// Returns the ID of the token with the HMAC from a request, or nil if there is no such token.
    func tokenID(
        _ signature: SharedBytes, to controller: Controller
    ) throws(ControllerError) -> Identifier? {
        do throws(CryptographyError) {
            return try token(signed: signature, in: controller.image)
        } catch {
            throw ControllerError(.unknownServerError, error.description)
        }
    }
}
