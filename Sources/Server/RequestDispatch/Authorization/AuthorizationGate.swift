internal import Bytes
internal import Model
internal import RequestPipeline
internal import ServerCore
package import Wire

/// The authorization step that runs before an API's handler if an authorizer is configured. This gate removes the
/// unauthorized entries from the request, and appends their errors to the response.
///
/// A gate never removes anything from a response, and never matches response entries to request entries. Some handlers
/// can return resources that the request did not list. Such a handler must authorize these resources itself
/// (docs/design/security.md).
struct AuthorizationGate: Sendable {
    /// Authorizes a request. Returns the scope for the handler, or nil if the gate has already responded.
    let authorize: @Sendable (RequestScope, RequestAuthorizer) throws(DecodeError) -> RequestScope?

    /// A key path to a field of a message.
    typealias FieldPath<Message, Value> = any WritableKeyPath<Message, Value> & Sendable

    /// An authorization gate that allows every request. The API needs no authorization, or its handler performs the
    /// checks.
    static let passThrough = AuthorizationGate { scope, _ in scope }

    /// The error message for a denied operation on the cluster.
    static let clusterDenial = "Cluster authorization failed."

    /// The result of authorizing a request.
    enum AuthorizationResult<Response: ResponseMessage> {
        /// The handler serves the request, and the response is sent unchanged.
        case allowed
        /// The authorized entries are served, and the closure appends errors for the denied entries to the response.
        case partiallyDenied(@Sendable (inout Response) -> Void)
        case denied(Response)
    }

    /// Returns an authorization gate that decodes the request and runs `check`, which may remove entries from it.
    static func checking<Request: RequestMessage>(
        _ type: Request.Type,
        _ check:
            @escaping @Sendable (inout Request, RequestScope, RequestAuthorizer) ->
            AuthorizationResult<
                Request.Response
            >
    ) -> AuthorizationGate {
        AuthorizationGate { (scope, access) throws(DecodeError) in
            var request: Request = try scope.request()
            switch check(&request, scope, access) {
            case .allowed:
                return scope.restricted(to: request, nil)
            case .partiallyDenied(let modify):
                return scope.restricted(to: request, ResponseFilter(modify: modify))
            case .denied(let response):
                scope.context.respond(response)
                return nil
            }
        }
    }

    /// Returns an authorization gate that runs `next` on the requests that this gate passes.
    func then(_ next: AuthorizationGate) -> AuthorizationGate {
        AuthorizationGate { (scope, access) throws(DecodeError) in
            guard let scope = try authorize(scope, access) else { return nil }
            return try next.authorize(scope, access)
        }
    }

    /// Returns a gate that skips this gate for a request that the handler rejects as a whole.
    ///
    /// - Parameter isRejected: Receives the request and its version.
    func unless<Request: RequestMessage>(
        _ type: Request.Type, _ isRejected: @escaping @Sendable (Request, Int16) -> Bool
    ) -> AuthorizationGate {
        AuthorizationGate { (scope, access) throws(DecodeError) in
            if isRejected(try scope.request(), scope.context.version) { return scope }
            return try authorize(scope, access)
        }
    }

    /// Returns a gate that authorizes each element of a list. It removes the unauthorized elements from
    /// the request and appends an error result for each to the response.
    ///
    /// - Parameter hasFailed: Returns true if the whole request has failed. The gate then appends no results.
    static func perEntry<Request: RequestMessage, Part: Sendable, Result>(
        _ type: Request.Type, _ parts: FieldPath<Request, [Part]>,
        _ results: FieldPath<Request.Response, [Result]>,
        unless hasFailed: @escaping @Sendable (Request.Response) -> Bool = { _ in false },
        allowIf isAllowed: @escaping @Sendable (Part, RequestScope, RequestAuthorizer) -> Bool,
        else errorResult: @escaping @Sendable (Part) -> Result
    ) -> AuthorizationGate {
        checking(type) { request, scope, access in
            let denied = request[keyPath: parts].extractDenied { isAllowed($0, scope, access) }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                guard !hasFailed(response) else { return }
                response[keyPath: results] += denied.map(errorResult)
            }
        }
    }

    /// Returns an authorization gate that requires `operation` on the cluster and reports a denial in the top-level
    /// error code.
    static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AclOperation,
        _ code: FieldPath<Request.Response, ErrorCode>
    ) -> AuthorizationGate {
        cluster(type, operation) { $0[keyPath: code] = .clusterAuthorizationFailed }
    }

    /// Returns an authorization gate that requires `operation` on the cluster and reports a denial with an error code
    /// and a message.
    static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AclOperation,
        _ code: FieldPath<Request.Response, ErrorCode>,
        _ message: FieldPath<Request.Response, String?>
    ) -> AuthorizationGate {
        cluster(type, operation) {
            $0[keyPath: code] = .clusterAuthorizationFailed
            $0[keyPath: message] = clusterDenial
        }
    }

    private static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AclOperation,
        onDenial setError: @escaping @Sendable (inout Request.Response) -> Void
    ) -> AuthorizationGate {
        AuthorizationGate { scope, access in
            guard !access.authorize(operation) else { return scope }
            var response = Request.Response()
            setError(&response)
            scope.context.respond(response)
            return nil
        }
    }
}

struct ResponseFilter<Target: ResponseMessage>: AnyResponseFilter {
    let modify: @Sendable (inout Target) -> Void

    func apply<Response: ResponseMessage>(_ response: Response) -> Response {
        guard var target = response as? Target else { return response }
        modify(&target)
        return target as? Response ?? response
    }
}

extension RequestScope {
    /// Authorizes the request and returns the scope for its handler, or nil if the request is already complete. A
    /// broker does not authorize requests that it forwards; the controller does.
    var authorizedScope: RequestScope? {
        get throws(DecodeError) {
            // Check this first, because every request runs this code and most clusters have no authorizer.
            guard let access else { return self }
            let api = context.header.apiKey
            let isForwarded =
                context.listener.kind == .broker && api.descriptor?.isForwarded == true
            guard !isForwarded else { return self }
            guard access.isReady || AuthorizationGate.servedBeforeAclsLoad.contains(api) else {
                rejectDuringStartup()
                return nil
            }
            guard let gate = AuthorizationGate.all[api] else {
                preconditionFailure("\(api) has no authorization gate.")
            }
            return try gate.authorize(self, access)
        }
    }

    /// Rejects a request that arrives during startup, before the ACLs are loaded. A forwarding broker receives
    /// NOT_CONTROLLER. Any other client is disconnected, which makes it retry.
    private func rejectDuringStartup() {
        if context.isForwarded { context.redirect() } else { context.closeConnection() }
    }

    /// Returns a scope for a part of the request. `complete` adds the results of the other parts to the response.
    package func restricted<Request: RequestMessage>(
        to part: Request, complete: @escaping @Sendable (inout Request.Response) -> Void
    ) -> RequestScope {
        restricted(to: part, ResponseFilter(modify: complete))
    }

    /// Returns a scope that holds the authorized part of the request and applies `filter` to the response.
    fileprivate func restricted(
        to request: any RequestMessage, _ filter: (any AnyResponseFilter)?
    ) -> RequestScope {
        var scope = RequestScope(
            context: filter.map { RequestContext(context, filteredBy: $0) } ?? context,
            shard: shard, connection: connection)
        scope.authorizedRequest = request
        return scope
    }
}

extension Array {
    /// Removes the elements that fail `isAllowed` and returns them.
    mutating func extractDenied(unless isAllowed: (Element) -> Bool) -> [Element] {
        var denied: [Element] = []
        var allowed: [Element] = []
        for element in self {
            if isAllowed(element) { allowed.append(element) } else { denied.append(element) }
        }
        if !denied.isEmpty { self = allowed }
        return denied
    }
}
