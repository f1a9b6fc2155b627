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
        let outer = scope.context
        let header: RequestHeader
        let body: SharedBytes
        let principal: Principal
        do throws(DecodeError) {
            var reader = ByteReader(request.requestData)
            header = try RequestHeader(request: &reader)
            body = request.requestData.suffix(from: reader.position)
            principal = try Principal(serialized: request.requestPrincipal ?? .empty)
        } catch {
            respondWithError(outer, .invalidRequest)
            return
        }
        guard header.apiKey.descriptor?.isForwarded == true else {
            respondWithError(outer, .invalidRequest)
            return
        }
        let inner = RequestContext(
            header: header, body: body, frame: request.requestData, listener: outer.listener,
            peer: PeerAddress.text(of: request.clientHostAddress), principal: principal.text,
            isTokenAuthenticated: principal.isTokenAuthenticated,
            forwardingID: request.forwardingID.map { ForwardingID($0) },
            receivedAt: outer.receivedAt,
            origin: .envelope { data in
                guard let data else {
                    respondWithError(outer, .unknownServerError)
                    return
                }
                // An inactive controller sets NOT_CONTROLLER on the Envelope instead (see `onRedirect`), so the broker
                // retries.
                outer.respond(EnvelopeResponse(responseData: data))
            },
            onRedirect: { data in
                outer.respond(EnvelopeResponse(responseData: data, errorCode: .notController))
            },
            budget: scope.shard.context.node.controllerRequestBudget,
            responseBudget: scope.shard.context.node.controllerResponseBudget)
        let shard = scope.shard
        do throws(RequestError) {
            try APIDispatcher(listener: outer.listener, shard: shard, table: .supported)
                .dispatch(inner, connection: nil)
        } catch {
            respondWithError(outer, .invalidRequest)
        }
    }

    private static func respondWithError(_ outer: RequestContext, _ error: ErrorCode) {
        outer.respond(EnvelopeResponse(errorCode: error))
    }
}
