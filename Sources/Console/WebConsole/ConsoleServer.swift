internal import ClientSetup
internal import HTTPAccess
public import HTTPRouting
public import HTTPServer
internal import Model
public import Ports
internal import Synchronization
public import Telemetry

/// The web console: its pages and its JSON API.
///
/// A console either listens on a port of its own, or takes connections over from a node's HTTP listener. In the second
/// case it starts no thread and loads no library until the first browser connects (decision 0121).
public final class ConsoleServer: Sendable {
    private static let securityHeaders = [
        HTTPHeaderField(
            "Content-Security-Policy",
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
                + "connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; "
                + "require-trusted-types-for 'script'; trusted-types 'none'"),
        HTTPHeaderField("X-Content-Type-Options", "nosniff"),
        HTTPHeaderField("X-Frame-Options", "DENY"),
        HTTPHeaderField("Referrer-Policy", "same-origin"),
        HTTPHeaderField("Cross-Origin-Resource-Policy", "same-origin"),
    ]
    /// The starts of the request targets that belong to the console.
    private static let targets = ["/ ", "/?", "/api/", "/assets/", "/favicon.ico"]
    /// The first byte of a TLS handshake record.
    private static let tlsHandshake: UInt8 = 0x16

    private let settings: ConsoleSettings
    private let log: Log
    private let otherPaths: HTTPHandler?
    private let policy: OriginPolicy
    private let server = Mutex<HTTPServer?>(nil)
    private let api = Mutex<ConsoleAPI?>(nil)

    /// - Parameter otherPaths: Handles the requests for paths that do not belong to the console.
    public init(_ settings: ConsoleSettings, log: Log, otherPaths: HTTPHandler? = nil) {
        (self.settings, self.log, self.otherPaths) = (settings, log, otherPaths)
        policy = OriginPolicy(
            for: .browsers, boundHost: settings.boundHost, allowedHosts: settings.allowedHosts,
            settingName: "console.allowed.hosts (--allowed-host for martlet console)")
    }

    /// Starts the HTTP server unless it is running.
    ///
    /// - Parameter port: The port to listen on, 0 for any free port, or nil to serve only the connections of `handOff`.
    @discardableResult
    public func start(port: UInt16? = nil) throws(HTTPServer.StartError) -> HTTPServer {
        try server.withLock { running throws(HTTPServer.StartError) in
            if let running { return running }
            var limits = HTTPServer.Limits()
            (limits.connectionsMax, limits.headerBytesMax) = (128, 128 << 10)
            (limits.bodyBytesMax, limits.bufferedBytesMax) = (2 << 20, 16 << 20)
            (limits.unsentBytesMax, limits.handlerTimeout) = (64 << 20, .seconds(60))
            let started = try HTTPServer(
                host: port == nil ? nil : settings.boundHost, port: port ?? 0, tls: settings.tls,
                limits: limits,
                onRejected: { [log] in
                    log.write(.warn, "consoleRequestRejected", peer: $0, ["cause": $1])
                },
                handler: { self.handle($0, $1) })
            running = started
            return started
        }
    }

    /// Takes a connection over if it starts with a request for the console. See `SocketOptions.handOff`.
    public func handOff(_ prefix: [UInt8], _ descriptor: Int32) -> HandOffDecision {
        if prefix.first == Self.tlsHandshake {
            guard settings.tls != nil else { return .keep }
        } else {
            guard settings.tls == nil else { return .keep }
            let target = prefix.drop { $0 != UInt8(ascii: " ") }.dropFirst()
            guard Self.targets.contains(where: { target.starts(with: $0.utf8) }) else {
                let isIncomplete = Self.targets.contains { $0.utf8.starts(with: target) }
                return isIncomplete && !prefix.contains(UInt8(ascii: "\n")) ? .needMoreBytes : .keep
            }
        }
        do {
            return try start().adopt(descriptor) ? .handedOff : .keep
        } catch {
            log.write(.warn, "consoleUnavailable", peer: "", ["cause": error.description])
            return .keep
        }
    }

    private func handle(
        _ request: HTTPRequest, _ respond: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        if let otherPaths, let first = request.segments.first, first != "api", first != "assets" {
            return otherPaths(request, respond)
        }
        Task {
            var response: HTTPResponse
            do { response = try await self.response(to: request) } catch {
                if let rejection = error as? HTTPRejection {
                    AuditLog(log, service: "console").requestRejected(request, rejection)
                }
                response = APIError(error).response
            }
            if !response.headers.contains(where: { $0.name == "Cache-Control" }) {
                response.headers.append(HTTPHeaderField("Cache-Control", "no-store"))
            }
            response.headers += Self.securityHeaders
            respond(response)
        }
    }

    private func response(to request: HTTPRequest) async throws -> HTTPResponse {
        try policy.checkHost(of: request)
        guard request.segments.first == "api" else {
            return try StaticFiles(directory: settings.assetDirectory).response(to: request)
        }
        try policy.checkOrigin(of: request)
        let api = try api.withLock { existing in
            let api = try existing ?? ConsoleAPI(settings, log: log)
            existing = api
            return api
        }
        return try await api.response(to: request)
    }
}
