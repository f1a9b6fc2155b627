internal import Bytes
internal import ClientMetrics
internal import Compression
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for GetTelemetrySubscriptions (v0), which returns the metrics that a client should push (KIP-714). A
/// client without an instance ID receives a new one.
enum GetTelemetrySubscriptionsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: GetTelemetrySubscriptionsRequest = try scope.request()
        let node = scope.shard.context.node
        let id =
            request.clientInstanceID.isZero
            ? UUID.random { node.world.entropy.next() } : request.clientInstanceID
        var response = GetTelemetrySubscriptionsResponse()
        do throws(ClientMetricsManager.Rejection) {
            let subscription = try node.clientTelemetry.subscription(
                of: id, scope.clientAttributes, now: scope.shard.context.loop.now)
            response.clientInstanceID = id
            response.subscriptionID = subscription.id
            response.requestedMetrics = subscription.metrics
            response.pushIntervalMs = subscription.pushIntervalMs
            response.acceptedCompressionTypes = ClientMetricsManager.acceptedCodecs.map {
                Int8($0.rawValue)
            }
            response.telemetryMaxBytes = Int32(clamping: node.clientTelemetry.bytesMax)
            // Prometheus expects cumulative values, and they stay correct if a push is lost.
            response.deltaTemporality = false
        } catch {
            response.errorCode = error.code
        }
        scope.context.respond(response)
    }
}

extension RequestScope {
    /// The attributes by which client metrics subscriptions match the sender of this request.
    var clientAttributes: ClientAttributes {
        let software = connection?.identity.software
        return ClientAttributes(
            clientID: context.header.clientID?.text, softwareName: software?.name ?? "unknown",
            softwareVersion: software?.version ?? "unknown",
            address: PeerAddress.aclHost(of: context.peer).text,
            port: String(context.peer.split(separator: ":").last ?? ""), connection: context.peer)
    }
}
