internal import Bytes
internal import Coordinators
internal import Model
package import RequestPipeline
package import ServerCore
internal import Wire

/// Validates and authorizes the requests of one connection, and passes each to its handler in an `APITable`.
package final class APIDispatcher: RequestHandler {
    private let listener: ListenerContext
    private let shard: Shard
    private let table: APITable
    private let metrics: NetworkMetrics

    package init(listener: ListenerContext, shard: Shard, table: APITable) {
        self.listener = listener
        self.shard = shard
        self.table = table
        metrics = shard.context.metrics.network
    }

    /// Passes a request to the handler of its API.
    package func dispatch(_ context: RequestContext, connection: ClientConnection?)
        throws(RequestError)
    {
        let header = context.header
        guard let entry = table.entry(header.apiKey, on: listener.kind) else {
            // ApiVersions gets a response in every version, so only other APIs can fail here.
            throw .unsupportedRequest(header, supported: nil)
        }
        guard entry.versions.contains(header.requestApiVersion) || header.apiKey == .apiVersions
        else {
            throw .unsupportedRequest(header, supported: entry.versions)
        }
        // The Fetch handler counts its own requests, once it knows whether the sender is a follower.
        if header.apiKey != .fetch {
            // ApiVersions can arrive in any version. The metrics count all unsupported versions as -1.
            let isSupported = entry.versions.contains(header.requestApiVersion)
            metrics.requestStarted(
                header.apiKey, version: isSupported ? header.requestApiVersion : -1)
            connection?.completeParkedFetches()
        }
        do throws(DecodeError) {
            let scope = RequestScope(context: context, shard: shard, connection: connection)
            if let allowed = try scope.normalized.authorizedScope,
                try !allowed.rejectIfStateMemoryIsExhausted()
            {
                try entry.handle(allowed)
            }
            if let connection, connection.isFromNode == nil, !header.apiKey.isHandshake {
                if listener.kind == .controller, header.apiKey.isSentByNodesToControllers,
                    scope.access?.isAllowed(.clusterAction) != false
                {
                    connection.admitIfProvisional()
                }
                connection.isFromNode = false
            }
        } catch {
            throw .malformedBody(header.apiKey, error)
        }
    }

    package func shareConnectionClosed(_ connection: UInt64) {
        shard.shares.shareConnectionClosed(connection)
    }
}

extension RequestDispatcher {
    /// Creates a dispatcher that passes requests to the handlers in `table`, which run on `shard`.
    package convenience init(listener: ListenerContext, shard: Shard, table: APITable) {
        self.init(
            listener: listener, connectionManager: shard.connectionManager,
            dispatcher: APIDispatcher(listener: listener, shard: shard, table: table))
    }
}

extension ApiKey {
    /// True for the handshake APIs, with which both nodes and clients begin a connection.
    fileprivate var isHandshake: Bool {
        self == .apiVersions || self == .saslHandshake || self == .saslAuthenticate
    }

    /// True for the APIs with which brokers and controllers can begin their use of a controller listener.
    fileprivate var isSentByNodesToControllers: Bool {
        switch self {
        case .addRaftVoter, .removeRaftVoter, .envelope, .createTopics: true
        default: isInternalControllerRequest
        }
    }
}
