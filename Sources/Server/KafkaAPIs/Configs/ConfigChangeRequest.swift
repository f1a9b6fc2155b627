internal import Bytes
internal import Controller
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import Wire
internal import WireMessages

/// The results of the resources that a node decides without the controller. Nil is the result of a success.
typealias LocalConfigResults = [ConfigResource: ControllerError?]

/// An AlterConfigs or IncrementalAlterConfigs request. Each of its resources succeeds or fails by itself, so the node
/// that receives the request passes only the undecided resources to the controller, like Kafka's `ConfigAdminManager`.
protocol ConfigChangeRequest: RequestMessage {
    associatedtype Resource: ConfigResourceEntry
    associatedtype ResourceResult: ConfigResourceResult

    var resources: [Resource] { get set }
    static var results: WritableKeyPath<Response, [ResourceResult]> { get }
}

/// An entry of a request or a response that names a config resource.
protocol ConfigResourceEntry: Sendable {
    var resourceType: Int8 { get }
    var resourceName: Identifier { get }
}

/// The result of one resource in the response to a `ConfigChangeRequest`.
protocol ConfigResourceResult: ConfigResourceEntry {
    init(_ resource: ConfigResource, _ error: ControllerError?)
}

extension ConfigResourceEntry {
    var resource: ConfigResource {
        ConfigResource(ConfigResourceKind(rawValue: resourceType), resourceName)
    }
}

extension ConfigChangeRequest {
    /// Calls `body` with the resources that `local` does not decide, and with a scope that adds `local` to the
    /// response. If no resource remains, this method responds instead.
    func withRemainder(
        after local: LocalConfigResults, _ scope: RequestScope, _ body: (Self, RequestScope) -> Void
    ) {
        guard !local.isEmpty else { return body(self, scope) }
        var remainder = self
        remainder.resources.removeAll { local[$0.resource] != nil }
        let order = resources.map(\.resource)
        let scope = scope.restricted(to: remainder) { response in
            let decided = order.compactMap { resource in
                local[resource].map { ResourceResult(resource, $0) }
            }
            let positions = Dictionary(zip(order, order.indices)) { first, _ in first }
            response[keyPath: Self.results] = (response[keyPath: Self.results] + decided).sorted {
                positions[$0.resource, default: .max] < positions[$1.resource, default: .max]
            }
        }
        guard !remainder.resources.isEmpty else { return scope.context.respond(Response()) }
        body(remainder, scope)
    }

    /// Forwards the resources that `local` does not decide to the controller, and responds with all results.
    func forward(after local: LocalConfigResults, _ scope: RequestScope) {
        withRemainder(after: local, scope) { remainder, scope in
            let context = scope.context
            // A broker adds a filter to a forwarded request only when it removes resources.
            guard context.hasResponseFilter else { return scope.forward() }
            do throws(EncodeError) {
                let frame = try encodeRequest(
                    remainder, version: context.version,
                    correlationID: context.header.correlationID, clientID: context.header.clientID)
                scope.forward(as: frame.suffix(from: 4))
            } catch {
                context.encodingFailed(error)
            }
        }
    }
}

extension AlterConfigsRequest: ConfigChangeRequest {
    typealias ResourceResult = AlterConfigsResponse.AlterConfigsResourceResponse

    static var results: WritableKeyPath<AlterConfigsResponse, [ResourceResult]> { \.responses }
}

extension IncrementalAlterConfigsRequest: ConfigChangeRequest {
    typealias ResourceResult = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse

    static var results: WritableKeyPath<IncrementalAlterConfigsResponse, [ResourceResult]> {
        \.responses
    }
}

extension AlterConfigsRequest.AlterConfigsResource: ConfigResourceEntry {}

extension IncrementalAlterConfigsRequest.AlterConfigsResource: ConfigResourceEntry {}

extension AlterConfigsResponse.AlterConfigsResourceResponse: ConfigResourceResult {
    init(_ resource: ConfigResource, _ error: ControllerError?) {
        self.init(
            errorCode: error?.code ?? .none, errorMessage: error?.message,
            resourceType: resource.kind.rawValue, resourceName: resource.name)
    }
}

extension IncrementalAlterConfigsResponse.AlterConfigsResourceResponse: ConfigResourceResult {
    init(_ resource: ConfigResource, _ error: ControllerError?) {
        self.init(
            errorCode: error?.code ?? .none, errorMessage: error?.message,
            resourceType: resource.kind.rawValue, resourceName: resource.name)
    }
}
