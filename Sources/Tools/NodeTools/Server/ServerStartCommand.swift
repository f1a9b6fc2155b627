internal import ClientSetup
internal import Configuration
internal import Networking
internal import Platform
internal import TextFormats
package import ToolKit

/// The `kafka-server-start` tool. This type declares the flags and implements `--daemon`. The executable runs a
/// foreground node itself (see `Tools.serverArguments`).
package enum ServerStartCommand: Tool {
    package static let name = "server-start"
    package static let summary = "Run a node in the foreground, until SIGTERM or Ctrl-C."
    package static let synopsis = "server.properties"
    package static let maxPositionals = 1
    package static let flags = [
        Flag("override", .values("property=value"), "Override a property of the file."),
        Flag(
            "daemon",
            "Run in the background. Output goes to kafkaServer.out in $LOG_DIR, or in the logs "
                + "directory next to bin."),
    ]

    /// Returns true if the arguments start a node in the foreground, in this process.
    package static func isForeground(_ words: [String]) -> Bool {
        !words.contains { word in
            word.hasPrefix("-")
                && ["daemon", "help", "version"].contains(word.drop { $0 == "-" })
        }
    }

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        guard let file = arguments.positionals.first else {
            throw .usage("Missing required argument \"[server.properties]\"")
        }
        let overrides = arguments.values("override")
        // Validate before daemonizing, so that errors appear on the terminal and not only in the log file.
        try check(file, overrides, host)
        guard host.fileSystem.isRegularFile(file) else {
            throw .failed("\(file) is not a regular file, which --daemon requires.")
        }
        try startDaemon(
            [name, file] + overrides.flatMap { ["--override", $0] }, output: "kafkaServer.out",
            on: host)
        return ExitCode.success
    }

    /// Runs this program with `arguments` in the background, and appends its output to a file in the log directory.
    package static func startDaemon(_ arguments: [String], output: String, on host: ToolContext)
        throws(ToolFailure)
    {
        do {
            let program = try HostProcess.executablePath()
            let directory = logDirectory(program)
            try host.makeDirectory(directory)
            // `setsid` starts a new session, so the process keeps running when the terminal closes.
            _ = try ChildProcess(
                path: "/bin/sh",
                arguments: [
                    "sh", "-c", "log=$1; shift; exec setsid \"$@\" >>\"$log\" 2>&1 </dev/null",
                    "martlet", "\(directory)/\(output)", program,
                ] + arguments)
        } catch let failure as ToolFailure {
            throw failure
        } catch {
            throw .failed("the process cannot be started: \(error)")
        }
    }

    private static func check(
        _ file: String, _ overrides: [String], _ host: ToolContext
    ) throws(ToolFailure) {
        var properties = try host.properties(ofFile: file)
        do {
            for setting in overrides { try properties.override(setting) }
            properties = try JavaOptions.applyJAASFile(
                try ConfigVariableResolver.resolve(properties))
            _ = try NodeConfiguration.parse(properties, hostName: LocalHost.canonicalName)
        } catch {
            throw .failed("\(file): \(error)")
        }
    }

    /// Returns the directory for the node's output: `LOG_DIR` if set, otherwise `logs` next to `bin`, as in Kafka's
    /// scripts.
    static func logDirectory(
        _ program: String, environment: [String: String] = HostProcess.environment
    ) -> String {
        if let given = environment["LOG_DIR"], !given.isEmpty { return given }
        return program.split(separator: "/").dropLast(2).map { "/" + $0 }.joined() + "/logs"
    }
}
