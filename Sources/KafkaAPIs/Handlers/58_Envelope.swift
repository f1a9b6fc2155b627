internal import Bytes
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for Envelope (v0), which unwraps an admin request that a broker has forwarded (KIP-590). The inner
/// request is authorized as the original client.
enum EnvelopeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: EnvelopeRequest = try scope.request()
        let outer = scope.exchange
        let header: RequestHeader
        let body: SharedBytes
        let principal: Principal
        do throws(DecodeError) {
            var reader = ByteReader(request.requestData)
            header = try RequestHeader(request: &reader)
            body = request.requestData.suffix(from: reader.position)
            principal = try Principal(serialized: request.requestPrincipal ?? .empty)
        } catch {
            answer(outer, .invalidRequest)
            return
        }
        guard header.apiKey.facts?.isForwarded == true else {
            answer(outer, .invalidRequest)
            return
        }
        let inner = Exchange(
            header: header, body: body, frame: request.requestData, listener: outer.listener,
            peer: PeerAddress.text(of: request.clientHostAddress), principal: principal.text,
            isByToken: principal.isByToken, receivedAt: outer.receivedAt,
            origin: .envelope { data in
                guard let data else {
                    answer(outer, .unknownServerError)
                    return
                }
                // An inactive controller sets NOT_CONTROLLER on the Envelope instead (see `redirected`), so the broker
                // retries.
                var response = EnvelopeResponse()
                response.responseData = data
                outer.respond(response)
            },
            redirected: { answer(outer, .notController) },
            responses: scope.shard.context.node.controllerResponseBudget)
        let shard = scope.shard
        do throws(RequestError) {
            try APIDispatcher(listener: outer.listener, shard: shard, table: .served)
                .dispatch(inner, connection: nil)
        } catch {
            answer(outer, .invalidRequest)
        }
    }

    private static func answer(_ outer: Exchange, _ error: ErrorCode) {
        var response = EnvelopeResponse()
        response.errorCode = error
        outer.respond(response)
    }
}
