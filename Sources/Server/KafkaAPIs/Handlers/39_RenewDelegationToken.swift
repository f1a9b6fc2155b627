internal import Controller
internal import KRaftServer
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for RenewDelegationToken (v1 and v2), with which a token's owner or renewers extend its expiry time
/// (KIP-48). It runs on the active controller.
enum RenewDelegationTokenHandler {
    typealias Request = RenewDelegationTokenRequest
    typealias Response = RenewDelegationTokenResponse

    @Sendable static func errorResponse(of request: Request, _ scope: RequestScope) -> Response? {
        .errorResponse(of: scope.context)
    }

    @Sendable static func handler(for scope: RequestScope) -> ControllerAPIs.Handler<Request> {
        let principal = scope.context.principal
        let keys = scope.shard.context.node.tokenKeys
        return { request, _, driver, completion in
            let period = request.renewPeriodMs
            driver.execute { controller, _ throws(ControllerError) in
                try controller.renewToken(
                    try keys?.tokenID(request.hmac, to: controller), by: principal,
                    for: period > 0 ? .milliseconds(period) : nil, at: driver.loop.wallTime)
            } completion: {
                completion(Response($0))
            }
        }
    }
}
