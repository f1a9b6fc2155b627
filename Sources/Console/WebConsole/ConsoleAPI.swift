internal import Bytes
internal import ClientRuntime
internal import ClientSetup
internal import Cryptography
internal import HTTP
internal import HTTPClient
internal import Model
internal import Ports
internal import SASL
internal import Synchronization
internal import Telemetry
internal import TextFormats

/// The handler of the requests below `/api`. The handler authenticates each request, applies the checks that its route
/// declares, runs the route, and writes the audit log.
final class ConsoleAPI: Sendable {
    /// The time for which a browser keeps its device token. See `LoginThrottle`.
    private static let deviceCookieSeconds = 90 * 86_400

    private enum CookieKind: String { case session, device, ticket }

    /// The requests that need no session.
    private enum LoginStep: String {
        case submitCredentials = "POST api/login"
        case beginOpenID = "POST api/oidc/begin"
        case completeOpenID = "POST api/oidc/complete"
    }

    private let settings: ConsoleSettings
    private let auditLog: AuditLog
    private let thread: ClientThread
    private let sessions: SessionStore
    private let openID: OpenIDClient?
    private let access: CachedValue<ClusterAccess>
    /// The HTTP client for Connect workers. The client can use one thread per request, so a slow connector validation
    /// does not delay other users.
    private let http = CurlHTTPClient(
        concurrencyMax: RequestLimiter.Kind.ordinary.concurrencyMax,
        pendingMax: RequestLimiter.Kind.ordinary.concurrencyMax)
    private let limiter: Mutex<RequestLimiter>

    init(_ settings: ConsoleSettings, log: Log) throws(ClientSetupError) {
        (self.settings, auditLog) = (settings, AuditLog(log, service: "console"))
        limiter = Mutex(RequestLimiter(scansMax: settings.recordLimits.concurrentScans))
        thread = try ClientThread(name: "console-client") {
            log.write(.warn, "credentialRenewalFailed", peer: "", ["cause": $0])
        }
        let base = thread.runtime
        let runtime = ClientRuntime(
            loop: base.loop,
            transport: LocalTransport(
                base.transport, localAddresses: settings.node?.localAddresses ?? [:]),
            entropy: base.entropy, identityProvider: base.identityProvider)
        sessions = SessionStore(settings, runtime: runtime, log: log)
        openID = settings.openID.map { OpenIDClient($0, tls: settings.serviceTLS) }
        access = CachedValue(maxAge: .seconds(1)) { await settings.access() }
    }

    func response(to request: HTTPRequest) async throws -> HTTPResponse {
        let access =
            await access.value(waitingAtMost: .seconds(2), staleMax: .hours(24))
            ?? .unavailable("The node is not responding. Open the console of another node.")
        let sessionID = cookieValue(of: .session, in: request)
        let session: Session? =
            switch access {
            case .shared(let client): await sessions.sharedSession(client)
            case .login: await sessions.activeSession(sessionID)
            case .loginUnavailable, .unavailable: nil
            }
        let endpoint = "\(request.method) \(request.segments.joined(separator: "/"))"
        if endpoint == "GET api/session" { return sessionResponse(session, access) }
        if let cause = access.unavailableReason { throw APIError(.unavailable, cause) }
        let loginStep = LoginStep(rawValue: endpoint)
        guard session != nil || loginStep != nil else {
            throw APIError(.loginRequired, "Log in with your credentials for the cluster.")
        }
        if request.method == "POST" { try checkCSRFToken(of: request, session) }
        if loginStep == .beginOpenID { return try await beginOpenIDLogin(request, access) }
        guard let session, loginStep == nil else {
            return try await logIn(
                request, access, usesOpenID: loginStep == .completeOpenID, replacing: sessionID)
        }
        guard endpoint != "POST api/logout" else {
            if let sessionID { await sessions.endSession(sessionID) }
            var response = HTTPResponse(json: [:])
            response.headers.append(
                cookieHeader(setting: .session, to: "; Max-Age=0", for: request))
            return response
        }
        do {
            return try await runRoute(request, in: session)
        } catch let error as ClientError {
            guard case .authenticationFailed = error else { throw error }
            guard session.user != nil, let sessionID else {
                throw APIError(.unavailable, "\(error)")
            }
            // End the session, because the user's password has changed or the user's token has expired.
            await sessions.endSession(sessionID)
            throw error
        }
    }

    // MARK: Routes

    private func runRoute(_ request: HTTPRequest, in session: Session) async throws -> HTTPResponse
    {
        let route: Route
        switch Route.all.match(request) {
        case .found(let found, _): route = found
        case .notFound: throw APIError(.notFound, "The console's API has no such route.")
        case .methodNotAllowed(let allowed):
            throw APIError(.methodNotAllowed, "This route requires \(allowed[0]).")
        }
        let call = APICall(
            parameters: try Parameters(request), identity: session.identity, settings: settings,
            http: http, cancellation: request.cancellation)
        switch route.effect {
        case .read:
            return try await withConcurrencyLimit(.ordinary, session) { try await route.run(call) }
        case .scan:
            return try await withConcurrencyLimit(.scan, session) { try await route.run(call) }
        case .export:
            return try await withConcurrencyLimit(.export, session) { try await route.run(call) }
        case .write, .destructive: break
        }
        if let reason = settings.readOnlyReason(requiresLogin: session.user != nil) {
            throw APIError(.readOnly, reason)
        }
        if case .destructive(let confirmation) = route.effect,
            let expected = try confirmation(call.parameters),
            try call.parameters.optionalName("confirm") != Identifier(expected)
        {
            throw APIError(
                .confirmationRequired,
                "This action cannot be undone. To confirm, enter \(expected).",
                expected: expected)
        }
        return try await withConcurrencyLimit(.ordinary, session) {
            do {
                let response = try await route.run(call)
                writeAuditEntry(request, call, session, failure: nil)
                return response
            } catch {
                writeAuditEntry(request, call, session, failure: APIError(error))
                throw error
            }
        }
    }

    private func withConcurrencyLimit(
        _ kind: RequestLimiter.Kind, _ session: Session, _ body: () async throws -> HTTPResponse
    ) async throws -> HTTPResponse {
        guard limiter.withLock({ $0.begin(kind, by: session.user) }) else {
            throw APIError(
                .rateLimited, "The console is handling too many requests. Try again.",
                retryAfter: .seconds(1))
        }
        defer { limiter.withLock { $0.end(kind, by: session.user) } }
        return try await body()
    }

    private func writeAuditEntry(
        _ request: HTTPRequest, _ call: APICall, _ session: Session, failure: APIError?
    ) {
        let action = AuditLog.Action(
            name: request.segments.dropFirst().joined(separator: "/"),
            target: call.parameters.auditTarget(hasSucceeded: failure == nil),
            outcome: failure?.code.rawValue ?? "ok")
        auditLog.action(action, by: session.user, in: request) {
            call.parameters.appendAuditFields(to: &$0)
        }
    }

    // MARK: Sessions

    private func sessionResponse(_ session: Session?, _ access: ClusterAccess) -> HTTPResponse {
        let requiresLogin = access.requiresLogin
        let readOnlyReason = settings.readOnlyReason(requiresLogin: requiresLogin)
        var notice: String?
        if let cause = access.unavailableReason {
            notice = cause
        } else if session == nil, openID != nil, access.subjectClaim == nil {
            notice = ConsoleSettings.openIDNeedsOAuthBearer
        } else if requiresLogin, session == nil, settings.tls == nil, !settings.isBoundToLoopback,
            settings.openID?.redirectURL.hasPrefix("https://") != true
        {
            notice =
                "This console does not use TLS. Unless a proxy adds TLS, your credentials are sent unencrypted."
        }
        return HTTPResponse(json: [
            "version": settings.version,
            "node": settings.node.map { object(["id": $0.id, "roles": $0.roles]) },
            "loginRequired": requiresLogin, "mechanisms": access.loginMethods.map(\.name),
            "oidc": openID != nil && access.subjectClaim != nil, "user": session?.user,
            "csrfToken": session?.csrfToken ?? sessions.anonymousToken,
            "readOnly": readOnlyReason != nil,
            "readOnlyReason": readOnlyReason, "notice": notice,
            "features": object([
                "connect": !settings.connectURLs.isEmpty,
                "schemas": settings.schemaRegistryURL != nil,
            ]),
        ])
    }

    private func checkCSRFToken(of request: HTTPRequest, _ session: Session?) throws(APIError) {
        let expected = SharedBytes(utf8: session?.csrfToken ?? sessions.anonymousToken)
        guard request.header("Content-Type")?.lowercased().hasPrefix("application/json") == true,
            SharedBytes(utf8: request.header("X-CSRF-Token") ?? "").constantTimeEquals(expected)
        else {
            throw APIError(
                .csrf, "The request has no valid CSRF token, or is not JSON. Reload the page.")
        }
    }

    /// Returns the OpenID Connect client, and the name of the access token claim that contains the user's name. Throws
    /// if the console does not offer single sign-on.
    private func offeredOpenID(_ access: ClusterAccess) throws(APIError) -> (
        client: OpenIDClient, subjectClaim: String
    ) {
        guard let openID, let claim = access.subjectClaim else {
            throw APIError(.notConfigured, "This console does not offer single sign-on.")
        }
        return (openID, claim)
    }

    private func beginOpenIDLogin(_ request: HTTPRequest, _ access: ClusterAccess) async throws
        -> HTTPResponse
    {
        let (url, ticket) = try await loggingRefusal(of: request) {
            try await offeredOpenID(access).client.begin()
        }
        var response = HTTPResponse(json: ["url": url])
        let cookie = "\(ticket); Max-Age=\(OpenIDAttempts.lifetime.inMilliseconds / 1000)"
        response.headers.append(cookieHeader(setting: .ticket, to: cookie, for: request))
        return response
    }

    /// Exchanges the provider's authorization code for the user's tokens.
    private func completeOpenIDLogin(_ request: HTTPRequest, _ access: ClusterAccess) async throws
        -> LoginRequest
    {
        try await loggingRefusal(of: request) {
            let (client, claim) = try offeredOpenID(access)
            let tokens = try await client.complete(
                try Parameters(request), ticket: cookieValue(of: .ticket, in: request))
            let grant = OpenIDGrant(tokens, from: client, subjectClaim: claim)
            try grant.checkName(superUsers: settings.node?.superUsers ?? [])
            return LoginRequest(grant)
        }
    }

    private func loggingRefusal<Output>(of request: HTTPRequest, _ step: () async throws -> Output)
        async throws -> Output
    {
        do { return try await step() } catch {
            auditLog.loginRefused(of: nil, in: request, cause: APIError(error).message)
            throw error
        }
    }

    private func logIn(
        _ request: HTTPRequest, _ access: ClusterAccess, usesOpenID: Bool,
        replacing previous: String?
    ) async throws -> HTTPResponse {
        guard case .login(let client, let methods) = access else {
            throw APIError(
                .invalidRequest, "The cluster has no authentication, so no login is needed.")
        }
        // Limit the size of the body, because unauthenticated clients can send login requests.
        guard request.body.count <= LoginRequest.bodyBytesMax else {
            throw APIError(.invalidRequest, "The login request is larger than 64 KiB.")
        }
        let login =
            usesOpenID
            ? try await completeOpenIDLogin(request, access)
            : try LoginRequest(try Parameters(request), offered: methods)
        let attempt = LoginThrottle.Attempt(
            user: login.passwordUser, address: request.peer,
            deviceToken: cookieValue(of: .device, in: request))
        do {
            let started = try await sessions.logIn(login, to: client, attempt: attempt)
            if let previous { await sessions.endSession(previous) }
            auditLog.login(of: started.session.user, in: request)
            var response = sessionResponse(started.session, access)
            let device = "\(started.deviceToken); Max-Age=\(Self.deviceCookieSeconds)"
            response.headers += [
                cookieHeader(setting: .session, to: started.id, for: request),
                cookieHeader(setting: .device, to: device, for: request),
            ]
            return response
        } catch {
            let failure = APIError(error)
            if failure.code == .loginFailed {
                auditLog.loginFailed(of: login.passwordUser, in: request, cause: failure.message)
            } else {
                auditLog.loginRefused(of: login.passwordUser, in: request, cause: failure.message)
            }
            throw error
        }
    }

    // MARK: Cookies

    /// Returns the name of a cookie. The name contains the port, because browsers share cookies between the ports of a
    /// host and several nodes may run on one host.
    private func cookieName(of cookie: CookieKind, for request: HTTPRequest) -> String {
        let port = request.header("Host")?.split(separator: ":").last.flatMap { UInt16($0) }
        return "\(settings.tls == nil ? "" : "__Host-")martlet_\(cookie.rawValue)_\(port ?? 0)"
    }

    private func cookieHeader(
        setting cookie: CookieKind, to value: String, for request: HTTPRequest
    )
        -> HTTPHeaderField
    {
        let isSecure =
            settings.tls != nil || request.header("Origin")?.hasPrefix("https://") == true
        let attributes = "Path=/; HttpOnly; SameSite=Strict" + (isSecure ? "; Secure" : "")
        return HTTPHeaderField(
            "Set-Cookie", "\(cookieName(of: cookie, for: request))=\(value); \(attributes)")
    }

    private func cookieValue(of cookie: CookieKind, in request: HTTPRequest) -> String? {
        let prefix = cookieName(of: cookie, for: request) + "="
        let pairs = request.header("Cookie")?.split { $0 == ";" || $0 == " " } ?? []
        return pairs.first { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
    }
}
