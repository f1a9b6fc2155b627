/// A table that maps a request's method and path to a route, which is typically a handler or an enum case.
public struct HTTPRouter<Route> {
    /// The result of a lookup.
    public enum Match {
        /// The route, and the decoded segments that matched its `{placeholders}`, in order.
        case found(Route, parameters: [String])
        /// The path exists, but only for the methods listed.
        case methodNotAllowed(allowed: [String])
        case notFound
    }

    fileprivate struct Entry {
        let method: String
        /// The path's segments. Nil is a placeholder.
        let segments: [String?]
        let route: Route
    }

    private var entries: [Entry] = []

    public init() {}

    /// Adds a route for a path such as `/connectors/{name}/status`. If several routes match, the first one wins.
    public mutating func add(_ method: String, _ path: String, _ route: Route) {
        let segments = path.split(separator: "/").map { $0.hasPrefix("{") ? nil : String($0) }
        entries.append(Entry(method: method, segments: segments, route: route))
    }

    /// Looks up the route of a request. A HEAD request matches a GET route.
    public func match(_ request: HTTPRequest) -> Match {
        let candidates = entries.filter { entry in
            entry.segments.elementsEqual(request.segments) { $0 == nil || $0 == $1 }
        }
        let method = request.method == "HEAD" ? "GET" : request.method
        guard let entry = candidates.first(where: { $0.method == method }) else {
            return candidates.isEmpty
                ? .notFound : .methodNotAllowed(allowed: candidates.map(\.method))
        }
        let parameters = zip(entry.segments, request.segments).filter { $0.0 == nil }.map(\.1)
        return .found(entry.route, parameters: parameters)
    }
}

extension HTTPRouter: Sendable where Route: Sendable {}
extension HTTPRouter.Entry: Sendable where Route: Sendable {}
