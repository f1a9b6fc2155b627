internal import ClientSetup
internal import Model
internal import Platform
internal import RegistryServer
internal import Telemetry
internal import TextFormats
package import ToolKit

/// `martlet schema-registry-start FILE`. It runs a schema registry instance until SIGTERM or Ctrl-C.
package enum SchemaRegistryStartCommand: Tool {
    package static let name = "schema-registry-start"
    package static let summary = "Run a schema registry with Confluent's REST API."
    package static let scripts: [String] = []
    package static let synopsis = "schema-registry.properties"
    package static let maxPositionals = 1
    package static let handlesInterrupts = true
    package static let flags = [
        Flag(
            "daemon",
            "Run in the background. Output goes to schema-registry.out in $LOG_DIR, or in the logs "
                + "directory next to bin.")
    ]

    private enum Event {
        case connected(failure: String?)
        case interrupted
    }

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        guard let path = arguments.positionals.first else {
            throw .usage("Missing required argument \"[schema-registry.properties]\"")
        }
        let properties = try host.properties(ofFile: path)
        let configuration: RegistryConfiguration
        do {
            configuration = try RegistryConfiguration(ConfigVariableResolver.resolve(properties))
        } catch {
            throw .failed("\(path): \(error)")
        }
        guard !arguments.has("daemon") else {
            try ServerStartCommand.startDaemon(
                [name, path], output: "schema-registry.out", on: host)
            return ExitCode.success
        }
        defer { LogWriter.flush() }
        do { return try await serve(configuration) } catch {
            throw .failed("The schema registry cannot start. \(error)")
        }
    }

    private static func serve(_ configuration: RegistryConfiguration) async throws -> Int32 {
        HostProcess.keepFreedMemory()
        _ = try HostProcess.raiseDescriptorLimit()
        let writer = try LogWriter(
            lineDropped: {},
            gapLine: { "\(SystemClock.wall().iso8601) WARN logLinesDropped count=\($0)" })
        LogWriter.flushOnCrash()
        let log = Logging(clock: { SystemClock.wall() }, sink: { writer.write($0) }).log(
            "schemaRegistry")
        let (events, feed) = AsyncStream.makeStream(of: Event.self)
        InterruptHandler.onSignal { feed.yield(.interrupted) }
        let instance = try RegistryInstance(
            configuration, log: log, metrics: Metrics(), servesMetrics: true)
        instance.connect { feed.yield(.connected(failure: $0)) }
        var code = ExitCode.success
        for await event in events {
            guard case .connected(let failure) = event else { break }
            if let failure {
                log.error("startFailed", ["cause": failure])
                code = ExitCode.failure
                break
            }
            log.info("started", ["urls": instance.urls.joined(separator: ",")])
        }
        await instance.stop()
        log.info("stopped")
        return code
    }
}

extension RegistryInstance {
    func stop() async {
        await withCheckedContinuation { continuation in stop { continuation.resume() } }
        withExtendedLifetime(self) {}
    }
}
