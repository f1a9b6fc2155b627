internal import ClientRuntime
internal import ClientSetup
internal import Configuration
internal import HTTPServer
internal import Model
internal import Platform
internal import SASL
internal import Telemetry
internal import TextFormats
internal import ToolKit
internal import WebConsole

/// The `martlet console` tool, which serves the web console for any Kafka cluster.
enum ConsoleCommand: Tool {
    static let name = "console"
    static let summary = "Serve the web console for any Kafka cluster."
    static let scripts: [String] = []
    static let helpExitCode = ExitCode.success
    static let handlesInterrupts = true
    static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag(
            "listener", .value("host:port"),
            "Address to serve the console on. The default is \(defaultListener)."),
        Flag(
            "allow-writes",
            "Allow changes even if other machines can use the console without logging in."),
        Flag("read-only", "Reject all changes."),
        Flag("allowed-host", .values("name"), "Host name by which browsers may reach the console."),
        Flag("connect-url", .values("url"), "REST URL of a worker, one for each Connect cluster."),
        Flag("backup-url", .value("url"), "URL of the --http-listener of `martlet backup run`."),
        Flag("schema-registry-url", .value("url"), "URL of the schema registry."),
        Flag(
            "assets", .value("directory"), "For development: serve the pages from this directory."),
    ]

    private static let defaultListener = "127.0.0.1:9640"

    static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure) -> Int32
    {
        guard
            let address = HostAndPort(
                arguments.value("listener") ?? defaultListener, mayBeBlank: true)
        else {
            throw .usage("--listener must have the form host:port.")
        }
        let settings = try settings(arguments, boundTo: address.host, on: host)
        let logging = Logging(
            clock: { SystemClock.wall() }, sink: { HostProcess.writeError($0 + "\n") })
        let server: HTTPServer
        do {
            server = try ConsoleServer(settings, log: logging.log("console")).start(
                port: address.port)
        } catch {
            throw .failed(error.description)
        }
        host.output.line("The console is at \(settings.url(port: server.port))")
        host.output.flush()
        while !InterruptHandler.isInterrupted, await pause(for: .milliseconds(200)) {}
        return ExitCode.success
    }

    private static func settings(
        _ arguments: Arguments, boundTo boundHost: String, on host: ToolContext
    ) throws(ToolFailure) -> ConsoleSettings {
        try arguments.checkMutuallyExclusive("allow-writes", "read-only")
        let properties = try host.clientProperties(arguments)
        let access = try access(arguments, properties, on: host)
        var settings = ConsoleSettings(boundHost: boundHost) { access }
        if case .shared(let client) = access,
            client.credentials != nil || client.tls?.keyStore != nil,
            !settings.isBoundToLoopback
        {
            throw .usage(
                "Every visitor would act with the certificate or Kerberos login in --command-config. "
                    + "Use a loopback address for --listener, or a cluster listener with passwords."
            )
        }
        do {
            (settings.tls, settings.serviceTLS) = try ConsoleSettings.stores { properties[$0] }
            settings.openID = try OpenIDSettings { properties[$0] }
        } catch {
            throw .failed(error.description)
        }
        // Returns the values of a command-line flag. If the flag is absent, returns the values of the equivalent
        // `console.*` setting in the client properties.
        //
        // The web console can run inside a node or as this standalone command. In both cases, its messages advise the
        // user to change `console.*` settings, so this command must accept these settings too.
        func values(_ flag: String, or setting: String) -> [String] {
            let listed = (properties[setting] ?? "").split { $0 == "," || $0 == " " }
            return arguments.has(flag) ? arguments.values(flag) : listed.map(String.init)
        }
        settings.allowsWrites =
            arguments.has("read-only")
            ? false
            : arguments.has("allow-writes")
                ? true : properties["console.allow.writes"].flatMap(Bool.init)
        settings.allowedHosts = values("allowed-host", or: "console.allowed.hosts")
        settings.connectURLs = values("connect-url", or: "console.connect.urls")
        settings.backupURL = values("backup-url", or: "console.backup.url").last
        settings.schemaRegistryURL =
            values("schema-registry-url", or: "console.schema.registry.url").last
        (settings.assetDirectory, settings.version) = (
            arguments.value("assets"), ProductVersion.martlet
        )
        return settings
    }

    /// With a SASL listener, each user logs in, and the password in the client properties is not used.
    private static func access(
        _ arguments: Arguments, _ properties: Properties, on host: ToolContext
    ) throws(ToolFailure) -> ClusterAccess {
        let security = properties["security.protocol"]?.uppercased() ?? ""
        let mechanisms = ClusterAccess.loginMechanisms.filter {
            $0.name == properties["sasl.mechanism"] ?? $0.name
        }
        guard security == "SASL_SSL" || security == "SASL_PLAINTEXT", !mechanisms.isEmpty else {
            return .shared(try host.clientConfiguration(arguments))
        }
        var client = ClientConfiguration(
            bootstrapServers: try BootstrapServers.resolve(
                flag: arguments.value("bootstrap-server"), properties: properties))
        var transportOnly = properties
        transportOnly["security.protocol"] = String(security.dropFirst("SASL_".count))
        do {
            try client.update(from: properties)
            try client.updateSecurity(from: transportOnly) { host.output.error("Warning: \($0)") }
        } catch {
            throw ToolFailure(error)
        }
        let claim = properties["sasl.oauthbearer.sub.claim.name"]
        return .login(client, methods: mechanisms.map { LoginMethod($0, subjectClaim: claim) })
    }
}
