internal import Bytes
internal import Model
internal import Wire

/// What stands between a request and its handler where there are access rules: the request is passed on without what
/// its client may not do, and the answer gets the refusals.
///
/// A gate only removes entries from a request and appends their errors to the response. It never removes anything
/// from a response, and never matches response entries to request entries. A handler that can return resources that
/// the request did not name checks them itself (decision 0076).
struct AccessGate: Sendable {
    /// What of the request the handler gets to see; nil if it was answered.
    let pass: @Sendable (RequestScope, Access) throws(DecodeError) -> RequestScope?

    /// Where in a message something stands.
    typealias Path<Message, Value> = any WritableKeyPath<Message, Value> & Sendable

    /// Everybody may, or the handler sees to it itself.
    static let open = AccessGate { scope, _ in scope }

    /// What becomes of a request.
    enum Verdict<Response: ResponseMessage> {
        /// As far as it was left, it is served.
        case passed
        /// The request is served, and the closure appends the errors of the entries that were removed.
        case amended(@Sendable (inout Response) -> Void)
        case refused(Response)
    }

    /// A gate that may take parts out of the request.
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

    /// A gate that asks for a right to each element of a list. Those without it are taken out, and the answer gets a
    /// refusal for each.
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

    /// A gate for one right to the cluster as a whole; the answer has one error code.
    static func cluster<Request: RequestMessage>(
        _ type: Request.Type, _ operation: AccessOperation,
        _ code: Path<Request.Response, ErrorCode>
    ) -> AccessGate {
        cluster(type, operation) { $0[keyPath: code] = .clusterAuthorizationFailed }
    }

    /// The same for an answer that also has a message.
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

/// A change of an answer on its way out.
protocol AnyAmendment: Sendable {
    func amend<Response: ResponseMessage>(_ response: Response) -> Response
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
    /// What of the request its client may have served; nil if it was answered. Who forwards a request leaves that to
    /// the controller.
    var passed: RequestScope? {
        get throws(DecodeError) {
            // First of all, as most clusters have no rules and every request comes by.
            guard let access else { return self }
            let api = exchange.header.apiKey
            let isForwarded = exchange.listener.kind == .broker && api.facts?.isForwarded == true
            guard !isForwarded else { return self }
            guard access.isKnown || AccessGate.quorum.contains(api) else {
                sendAway()
                return nil
            }
            guard let gate = AccessGate.all[api] else {
                preconditionFailure("\(api) has no gate")
            }
            return try gate.pass(self, access)
        }
    }

    /// The node is starting and does not know the access rules. To a broker that forwards a request it is as if this
    /// controller were not active yet; others find the connection closed, which clients take for a reason to ask again.
    private func sendAway() {
        if exchange.isForwarded { exchange.redirect() } else { exchange.closeConnection() }
    }

    /// The same request, as far as its client may have it served.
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
    /// Takes out what is not allowed, and answers with it.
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
