internal import ConnectAPI
internal import Platform
internal import Ports
package import ToolKit

/// `martlet copy`: keeps the tables of a database as Iceberg tables (docs/copy.md).
package enum CopyCommand: Tool {
    package static let name = "copy"
    package static let summary =
        "Keep a copy of a PostgreSQL, MySQL or MariaDB database as Iceberg tables."
    package static let synopsis = "SOURCE DESTINATION"
    package static let scripts: [String] = []
    /// `CopyPlan` counts the operands, because the parser's error would quote a URL with its password.
    package static let maxPositionals = Int.max
    package static let handlesInterrupts = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags = [
        Flag(
            "dir", .value("directory"),
            "The state directory. Default: a directory in ~/.local/state/martlet."),
        Flag(
            "interval", .value("duration"),
            "The time between commits, such as 500ms, 1s or 5m. Default: 5s, or 1s with --once."),
        Flag("once", "Exit when the copy has caught up with the database."),
        Flag("verify", "Compare the copy with the database. Exit with 0 only if they are equal."),
        Flag(
            "remove",
            "Remove the copy's objects from the database, and its state. The copied tables stay."
        ),
        Flag(
            "table", .values("[schema.]table"),
            "Copy only these tables, separated by commas. A * matches any text."),
        Flag("exclude-table", .values("[schema.]table"), "Omit these tables."),
        Flag("exclude-column", .values("[schema.]table.column"), "Omit these columns."),
        Flag(
            "mask-column", .values("[schema.]table.column"),
            "Replace the values of these text columns with asterisks."),
        Flag("catalog", .value("url"), "Register the tables in this REST catalog."),
        Flag(
            "catalog-config", .value("file"),
            "A file of catalog properties, such as warehouse, credential or s3.endpoint."),
        Flag("catalog-property", .values("name=value"), "Set one catalog property."),
        Flag(
            "bootstrap-server", .value("host:port,..."),
            "Keep the topics in this cluster instead of an embedded node."),
        Flag.commandConfig,
    ]

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        for (one, other) in [("once", "remove"), ("once", "verify"), ("remove", "verify")] {
            try arguments.checkMutuallyExclusive(one, other)
        }
        let plan = try CopyPlan(arguments, on: host)
        let interruption = Interruption()
        InterruptHandler.onSignal {
            if InterruptHandler.count > 1 { HostProcess.exit(ExitCode.interrupted) }
            interruption.request()
        }
        let context = CopyContext(plan, interruption: interruption)
        return await onOwnThread(named: "copy", output: host.output) {
            do {
                if arguments.has("verify") {
                    return try CopyVerification(context: context, output: host.output).run()
                }
                let session = CopySession(context: context, host: host)
                return try arguments.has("remove") ? session.remove() : session.run()
            } catch  where InterruptHandler.isInterrupted {
                return plan.exitsWhenCaughtUp || arguments.has("remove") || arguments.has("verify")
                    ? ExitCode.interrupted : ExitCode.success
            } catch {
                host.output.error(plan.message(of: error))
                return ExitCode.failure
            }
        }
    }
}
