internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import TextFormats
package import ToolKit

/// `martlet migrate`, which supports replacing the nodes of an Apache Kafka cluster in place. It changes nothing.
package enum MigrateCommand: Tool {
    package static let name = "migrate"
    package static let summary =
        "Check whether Martlet can replace a Kafka cluster, and when a node is safe to stop."
    package static let synopsis = "(check | status) [options]"
    package static let scripts: [String] = []
    package static let maxPositionals = 1
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag(
            "controller-config", .value("file"),
            "Client properties for the controller listener. Defaults to --command-config."),
        Flag(
            "config", .value("file"),
            "check: also check this node's server.properties, key stores and log directories.",
            letter: "c"),
        Flag("node", .value("id"), "status: the node to stop. Defaults to every node."),
        Flag(
            "wait", .optional("seconds"),
            "status: wait until stopping is safe, by default for at most 1800 seconds."),
        Flag(
            "accept-downtime",
            "status: ignore a quorum or partitions that have too few replicas to lose the node."),
        Flag(
            "lost-node", .value("id"),
            "status: do not wait for this node, because it will not return. May be repeated."),
        Flag("json", "Print one JSON object instead of text."),
        Flag.timeout,
    ]

    /// Runs a subcommand. Both exit with 0 if the migration can proceed and with 1 if they could not inspect the
    /// cluster. `check` exits with 2 for warnings and 3 for errors, and `status` with a `MigrationStatus.Verdict`.
    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let subcommand = arguments.positionals.first
        guard let subcommand, subcommands.contains(subcommand) else {
            throw invalidSubcommand(subcommand)
        }
        let isCheck = subcommand == "check"
        let foreign = isCheck ? ["node", "wait", "accept-downtime", "lost-node"] : ["config"]
        if let flag = foreign.first(where: arguments.has) {
            throw .usage("Option --\(flag) cannot be used with \(subcommand).")
        }
        guard !isCheck else { return try await check(arguments, host) }
        return try await SafeToStopCommand.run(
            arguments, on: host, using: try observer(arguments, host), namesImplementations: true)
    }

    private static func observer(
        _ arguments: Arguments, _ host: ToolContext
    ) throws(ToolFailure) -> MigrationObserver {
        let controllerArguments =
            arguments.has("controller-config")
            ? arguments.without("command-config").renaming(
                "controller-config", to: "command-config")
            : arguments
        let client = try host.probeConfiguration(arguments)
        return MigrationObserver(
            client: client,
            controllerClient: try host.clientConfiguration(controllerArguments),
            runtime: try host.runtime(),
            inspectionTimeout: host.inspectionTimeout(client, arguments))
    }

    // MARK: check

    private static func check(
        _ arguments: Arguments, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let path = arguments.value("config")
        var report = DoctorReport(findings: [], examined: [("files", 1)])
        var clusterID: String?
        if path == nil || arguments.has("bootstrap-server") || arguments.has("command-config") {
            let observer = try observer(arguments, host)
            let admin = try await host.diagnosticAdmin(
                try host.clientConfiguration(arguments), arguments)
            let inspected = try await MigrationInspector(
                admin: admin, observer: observer, output: host.output
            ).inspect()
            await admin.close()
            await observer.probe.close()
            (report, clusterID) = (inspected.report, inspected.status?.clusterID)
        }
        if let path {
            let local = try NodeFileInspector(host: host, path: path).findings(clusterID: clusterID)
            // The broker reports the settings of its file too.
            let reported = Set(report.findings.map(\.problem))
            report.findings += local.filter { !reported.contains($0.problem) }
        } else {
            report.findings.append(
                HealthFinding(
                    .note, "not-checked",
                    "Key stores, log directories and controller settings were not checked.",
                    evidence: "they cannot be read over the network",
                    remedy: .checkEveryNode))
        }
        report.findings += MigrationChecks.generalNotes
        for line in arguments.isJSON ? [report.json] : report.lines { host.output.line(line) }
        return report.exitCode
    }
}
