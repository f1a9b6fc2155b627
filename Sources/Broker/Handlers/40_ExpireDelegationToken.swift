internal import Bytes
internal import Controller
internal import Cryptography
internal import Model
internal import Ports
internal import WireMessages

/// ExpireDelegationToken, v1 and v2 (KIP-48), by the active controller: for the token's owner and whom he has named.
enum ExpireDelegationTokenHandler {
    typealias Request = ExpireDelegationTokenRequest
    typealias Response = ExpireDelegationTokenResponse

    @Sendable static func refusal(of request: Request, _ scope: RequestScope) -> Response? {
        .refusal(of: scope.exchange)
    }

    @Sendable static func handler(for scope: RequestScope) -> ControllerAPIs.Handler<Request> {
        let principal = scope.exchange.principal
        let keys = scope.shard.node.tokenKeys
        return { request, _, driver, answer in
            let period = request.expiryTimePeriodMs
            driver.decide { controller, _ throws(ControllerError) in
                try controller.expireToken(
                    try keys?.shown(request.hmac, to: controller), by: principal,
                    after: period < 0 ? nil : .milliseconds(period), at: driver.loop.wallTime)
            } completion: {
                answer(Response($0))
            }
        }
    }
}

extension TokenKeys {
    /// The id of the token whose signature a client has shown; nil if no token has it.
    func shown(
        _ signature: SharedBytes, to controller: Controller
    ) throws(ControllerError) -> Identifier? {
        do throws(CryptographyError) {
            return try token(signed: signature, in: controller.image)
        } catch {
            throw ControllerError(.unknownServerError, error.description)
        }
    }
}
