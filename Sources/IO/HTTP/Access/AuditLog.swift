public import Model
internal import Ports
public import Telemetry

/// The audit log of an HTTP service. The name of each event starts with the name of the service, as in `consoleAction`.
///
/// Every action and every failed login is logged. The events that an anonymous client can cause without any limit are
/// rate-limited by the client's address.
public struct AuditLog: Sendable {
    private let log: Log
    private let service: String

    public init(_ log: Log, service: String) { (self.log, self.service) = (log, service) }

    /// The description of a change or of a denied request.
    public struct Action {
        let name: String
        let target: String
        let outcome: String

        public init(name: String, target: String, outcome: String) {
            (self.name, self.target, self.outcome) = (name, target, outcome)
        }
    }

    /// Logs an action.
    ///
    /// - Parameters:
    ///   - user: The authenticated user, or nil if the service has no authentication.
    ///   - details: Appends further fields, which must contain no secrets.
    public func action(
        _ action: Action, by user: Identifier?, in request: HTTPRequest,
        details: (inout LogFields) -> Void = { _ in }
    ) {
        var fields: LogFields = [
            "principal": Self.principal(user), "peer": request.peer, "action": action.name,
            "target": action.target, "outcome": action.outcome,
        ]
        details(&fields)
        log.info(service + "Action", fields)
    }

    /// Logs a request of a REST API as an action. The body is not logged, because it may contain secrets.
    public func action(_ request: HTTPRequest, by user: Identifier?, response: HTTPResponse) {
        // The path is rebuilt from its segments, so that padding cannot push the resource out of the truncated field.
        let path = "/" + request.segments.map(PercentEncoding.encode).joined(separator: "/")
        let outcome = response.status < 400 ? "ok" : String(response.status)
        action(Action(name: request.method, target: path, outcome: outcome), by: user, in: request)
        {
            fields in
            if let created = response.headers.first(where: { $0.name.lowercased() == "location" }) {
                fields.append("created", created.value)
            }
            // The flags are the parameters that change the effect of a request, such as `permanent=true`.
            for flag in Self.flags
            where request.parameters(flag).first?.lowercased() == "true" {
                fields.append("request.\(flag)", true)
            }
        }
    }

    private static let flags = ["permanent", "force", "includeTasks", "onlyFailed"]

    /// Logs the start of a session.
    public func login(of user: Identifier?, in request: HTTPRequest) {
        log.info(service + "Login", ["principal": Self.principal(user), "peer": request.peer])
    }

    /// Logs a login whose credentials were wrong. `LoginThrottle` limits the rate of these lines.
    public func loginFailed(of user: Identifier?, in request: HTTPRequest, cause: String) {
        log.warn(
            service + "LoginFailed", ["user": user ?? "", "peer": request.peer, "cause": cause])
    }

    /// Logs a login that has ended before its credentials were verified.
    public func loginRefused(of user: Identifier?, in request: HTTPRequest, cause: String) {
        log.write(
            .warn, service + "LoginRefused", peer: request.peer,
            ["user": user ?? "", "peer": request.peer, "cause": cause])
    }

    /// Logs a request that `OriginPolicy` has rejected.
    public func requestRejected(_ request: HTTPRequest, _ rejection: HTTPRejection) {
        log.write(
            .warn, service + "ForeignRequest", peer: request.peer,
            [
                "peer": request.peer, "host": request.header("Host") ?? "",
                "origin": request.header("Origin") ?? "", "cause": rejection.message,
            ])
    }

    private static func principal(_ user: Identifier?) -> String {
        "User:\(user?.text ?? "ANONYMOUS")"
    }
}
