internal import Bytes
internal import ClientMetrics
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for PushTelemetry (v0), with which a client sends its metrics in OpenTelemetry format (KIP-714). It
/// responds after the payload is decoded, with INVALID_RECORD if that fails.
enum PushTelemetryHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: PushTelemetryRequest = try scope.request()
        let push = TelemetryPush(
            instanceID: request.clientInstanceID, subscriptionID: request.subscriptionID,
            isTerminating: request.terminating, compressionType: request.compressionType,
            size: request.metrics.count)
        let loop = scope.shard.context.loop
        let context = LoopBound(scope.context, on: loop)
        scope.shard.context.node.clientTelemetry.receive(
            push, payload: request.metrics, from: scope.clientAttributes, now: loop.now
        ) { error in
            context.post { context in
                context.respond(PushTelemetryResponse(errorCode: error))
            }
        }
    }
}
