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

    @Sendable static func refusal(of request: Request, _ scope: RequestScope) -> Response? {
        .refusal(of: scope.exchange)
    }

    @Sendable static func handler(for scope: RequestScope) -> ControllerAPIs.Handler<Request> {
        let principal = scope.exchange.principal
        let keys = scope.shard.context.node.tokenKeys
        return { request, _, driver, answer in
            let period = request.renewPeriodMs
            driver.decide { controller, _ throws(ControllerError) in
                try controller.renewToken(
                    try keys?.shown(request.hmac, to: controller), by: principal,
                    for: period > 0 ? .milliseconds(period) : nil, at: driver.loop.wallTime)
            } completion: {
                answer(Response($0))
            }
        }
    }
}
