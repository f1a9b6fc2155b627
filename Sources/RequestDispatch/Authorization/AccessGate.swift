internal import Bytes
internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire

/// The authorization step that runs before an API's handler if an authorizer is configured. It removes unauthorized
/// entries from the request and adds their errors to the response.
///
/// A gate only removes entries from a request and appends their errors to the response. It never removes anything
/// from a response, and never matches response entries to request entries. A handler that can return resources that
/// the request did not name checks them itself (decision 0076).
struct AccessGate: Sendable {
    /// Authorizes a request. Returns the scope for the handler, or nil if the gate has already responded.
    let pass: @Sendable (RequestScope, Access) throws(DecodeError) -> RequestScope?

    /// A key path to a field of a message.
    typealias Path<Message, Value> = any WritableKeyPath<Message, Value> & Sendable

    /// A gate that passes every request. The API needs no authorization, or its handler performs the checks.
    static let open = AccessGate { scope, _ in scope }

    /// The result of authorizing a request.
    enum Verdict<Response: ResponseMessage> {
        /// The handler serves the request, and the response is sent unchanged.
        case passed
        /// The request is served, and the closure appends the errors of the entries that were removed.
        case amended(@Sendable (inout Response) -> Void)
        case refused(Response)
    }

    /// Returns a gate that decodes the request and runs `check`, which may remove entries from it.
    static func checking<Request: RequestMessage>(
        _ type: Request.Type,
        _ check:
            @escaping @Sendable (inout Request, RequestScope, Access) -> Verdict<
                Request.Response
            >
    ) -> AccessGate {
        AccessGate { (scope, access) throws(DecodeError) in
            var request: Request = try scope.request()
            switch check(&request, scope, access) {
            case .passed:
                return scope.limited(to: request, nil)
            case .amended(let change):
                return scope.limited(to: request, Amendment(change: change))
            case .refused(let response):
                scope.exchange.respond(response)
                return nil
            }
        }
    }

    /// Returns a gate that authorizes each element of a list. It removes the unauthorized elements from the request and
    /// appends an error result for each to the response.
    static func each<Request: RequestMessage, Part: Sendable, Result>(
        _ type: Request.Type, _ parts: Path<Request, [Part]>,
        _ results: Path<Request.Response, [Result]>,
        needs isAllowed: @escaping @Sendable (Part, RequestScope, Access) -> Bool,
        else refusal: @escaping @Sendable (Part) -> Result
    ) -> AccessGate {
        checking(type) { request, scope, access in
            let refused = request[keyPath: parts].takeOut { isAllowed($0, scope, access) }
            guard !refused.isEmpty else { return .passed }
            return .amended { $0[keyPath: results] += refused.map(refusal) }
        }
    }

    /// Returns a gate that requires `operation` on the cluster and reports a denial in the top-level error code.
    static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AccessOperation,
        _ code: Path<Request.Response, ErrorCode>
    ) -> AccessGate {
        cluster(type, operation) { $0[keyPath: code] = .clusterAuthorizationFailed }
    }

    /// Returns a gate that requires `operation` on the cluster and reports a denial with an error code and a message.
    static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AccessOperation,
        _ code: Path<Request.Response, ErrorCode>, _ message: Path<Request.Response, String?>
    ) -> AccessGate {
        cluster(type, operation) {
            $0[keyPath: code] = .clusterAuthorizationFailed
            $0[keyPath: message] = "Cluster authorization failed."
        }
    }

    private static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AccessOperation,
        refusing refuse: @escaping @Sendable (inout Request.Response) -> Void
    ) -> AccessGate {
        AccessGate { scope, access in
            guard !access.may(operation) else { return scope }
            var response = Request.Response()
            refuse(&response)
            scope.exchange.respond(response)
            return nil
        }
    }
}

struct Amendment<Own: ResponseMessage>: AnyAmendment {
    let change: @Sendable (inout Own) -> Void

    func amend<Response: ResponseMessage>(_ response: Response) -> Response {
        guard var own = response as? Own else { return response }
        change(&own)
        return own as? Response ?? response
    }
}

extension RequestScope {
    /// Authorizes the request and returns the scope for its handler, or nil if the request is already complete. A
    /// broker does not authorize requests that it forwards; the controller does.
    var passed: RequestScope? {
        get throws(DecodeError) {
            // Check this first, because every request runs this code and most clusters have no authorizer.
            guard let access else { return self }
            let api = exchange.header.apiKey
            let isForwarded = exchange.listener.kind == .broker && api.facts?.isForwarded == true
            guard !isForwarded else { return self }
            guard access.isKnown || AccessGate.quorum.contains(api) else {
                sendAway()
                return nil
            }
            guard let gate = AccessGate.all[api] else {
                preconditionFailure("\(api) has no authorization gate.")
            }
            return try gate.pass(self, access)
        }
    }

    /// Rejects a request that arrives during startup, before the ACLs are loaded. A forwarding broker receives
    /// NOT_CONTROLLER. Any other client is disconnected, which makes it retry.
    private func sendAway() {
        if exchange.isForwarded { exchange.redirect() } else { exchange.closeConnection() }
    }

    /// Returns a scope that holds the authorized part of the request and applies `amendment` to the response.
    fileprivate func limited(
        to request: any RequestMessage, _ amendment: (any AnyAmendment)?
    ) -> RequestScope {
        var scope = RequestScope(
            exchange: amendment.map { Exchange(exchange, amendedBy: $0) } ?? exchange,
            shard: shard, connection: connection)
        scope.limitedRequest = request
        return scope
    }
}

extension Array {
    /// Removes the elements that fail `isAllowed` and returns them.
    mutating func takeOut(unless isAllowed: (Element) -> Bool) -> [Element] {
        var refused: [Element] = []
        var kept: [Element] = []
        for element in self {
            if isAllowed(element) { kept.append(element) } else { refused.append(element) }
        }
        if !refused.isEmpty { self = kept }
        return refused
    }
}
