internal import ConnectCore
internal import Platform
internal import TextFormats
package import ToolKit

/// The `martlet connect` tool, a command line for the REST API of Martlet's and Kafka's Connect workers.
package struct ConnectCommand: Tool {
    package static let name = "connect"
    package static let summary =
        "List, check, apply, pause, inspect and verify connectors, and replay dead letters."
    package static let synopsis =
        "(list | status NAME | apply FILE... | dry-run FILE | pause NAME | resume NAME | stop NAME | restart NAME | "
        + "delete NAME | offsets get/alter/reset NAME [FILE] | plugins [CLASS] | replay NAME | "
        + "verify NAME | clear-warnings NAME | convert-slot FILE | check [URL] [PATH...])"
    package static let scripts: [String] = []
    package static let maxPositionals = Int.max
    package static let helpExitCode = ExitCode.success
    package static let handlesInterrupts = true
    package static let flags = [
        Flag(
            "url", .value("url"),
            "Any worker of the cluster. Default: $\(ConnectRESTClient.urlVariable), then "
                + "\(ConnectRESTClient.defaultURL)."),
        Flag(
            "user", .value("user:password"),
            "Credentials for the REST API. Default: $\(ConnectRESTClient.userVariable)."),
        Flag(
            "rest-config", .value("file"),
            "A file with ssl.* settings and basic.auth.user.info for the REST API."),
        Flag.json(
            with: "list", "status", "apply", "dry-run", "offsets", "plugins", "replay", "verify",
            "check"),
        Flag("task", .value("id"), "With restart: restart only this task."),
        Flag("only-failed", "With restart: restart only the failed connector and tasks."),
        Flag(
            "record", .value("file"),
            "With dry-run: a sample record in JSON, with at least a value."),
        Flag(
            "topic", .value("topic"),
            "With dry-run: use a recent record of this topic as the sample. With replay: the dead-letter topic."
        ),
        Flag(
            "to", .value("topic"),
            "With replay: write to this topic instead of each record's original one."),
        Flag(
            "table", .values("name"),
            "With verify: compare only this table. The option may be repeated."),
        Flag(
            "repair",
            "With verify: write the events that make the topics equal to the tables."),
        Flag("yes", "With verify --repair: confirm a repair that changes many rows."),
        Flag(
            "worker-config", .value("file"),
            "With check: the properties of the worker that would run the connectors."),
        Flag.bootstrapServer, Flag.commandConfig, Flag.timeout,
    ]

    /// The flags that only some subcommands accept, each with the names of those subcommands.
    private static let subcommandsOfFlags = [
        ("task", ["restart"]), ("only-failed", ["restart"]), ("record", ["dry-run"]),
        ("topic", ["dry-run", "replay"]), ("to", ["replay"]), ("table", ["verify"]),
        ("repair", ["verify"]), ("yes", ["verify"]), ("worker-config", ["check"]),
        ("bootstrap-server", ["dry-run", "replay"]),
        ("command-config", ["dry-run", "replay"]),
    ]

    let arguments: Arguments
    let host: ToolContext
    let worker: ConnectRESTClient

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        guard let word = arguments.positionals.first, subcommands.contains(word) else {
            throw invalidSubcommand(arguments.positionals.first)
        }
        for (flag, accepted) in subcommandsOfFlags
        where arguments.has(flag) && !accepted.contains(word) {
            throw .usage(
                "Option --\(flag) can only be used with \(accepted.joined(separator: " or ")).")
        }
        guard !arguments.has("yes") || arguments.has("repair") else {
            throw .usage("Option --yes can only be used with --repair.")
        }
        // The first signal lets a dead-letter replay finish its current transaction, and a verification send its
        // cancellation, before the tool exits.
        InterruptHandler.onSignal {
            if !["replay", "verify"].contains(word) || InterruptHandler.count > 1 {
                HostProcess.exit(ExitCode.interrupted)
            }
        }
        let command = ConnectCommand(
            arguments: arguments, host: host, worker: try ConnectRESTClient(arguments, on: host))
        return try await command.run(word, Array(arguments.positionals.dropFirst()))
    }

    private func run(_ word: String, _ operands: [String]) async throws(ToolFailure) -> Int32 {
        switch (word, operands.count) {
        case ("list", 0): try await list()
        case ("status", 1):
            let status = ConnectorStatus(
                try await worker.send("GET", ["connectors", operands[0], "status"]))
            print(status.json, or: status.details)
        case ("apply", 1...): return try await apply(files: operands)
        case ("dry-run", 1): return try await dryRun(file: operands[0])
        case ("pause", 1), ("resume", 1), ("stop", 1):
            try await worker.send("PUT", ["connectors", operands[0], word])
            host.output.line("Requested connector \(operands[0]) to \(word).")
        case ("restart", 1): try await restart(operands[0])
        case ("delete", 1):
            try await worker.send("DELETE", ["connectors", operands[0]])
            host.output.line("Deleted connector \(operands[0]). Its offsets remain.")
        case ("offsets", 2...3):
            try await offsets(operands[0], of: operands[1], file: operands.dropFirst(2).first)
        case ("plugins", 0): try await listPlugins()
        case ("plugins", 1): try await describePlugin(operands[0])
        case ("convert-slot", 1): try await convertSlot(file: operands[0])
        case ("check", _): return try await check(operands)
        case ("verify", 1): return try await verify(operands[0])
        case ("clear-warnings", 1):
            try await worker.send("DELETE", ["connectors", operands[0], "warnings"])
            host.output.line("Requested connector \(operands[0]) to clear its warnings.")
        case ("replay", 1): return try await replay(operands[0])
        default:
            let form = Self.synopsis.dropFirst().dropLast().split(separator: " | ").first {
                $0.hasPrefix(word)
            }
            throw .usage("usage: martlet connect \(form ?? "")")
        }
        return ExitCode.success
    }

    /// Prints `document` with `--json`, and `lines` otherwise.
    func print(_ document: JSONValue, or lines: [String]) {
        for line in arguments.isJSON ? [document.text()] : lines { host.output.line(line) }
    }

    func json(inFile path: String) throws(ToolFailure) -> JSONValue {
        let text = try host.text(ofFile: path)
        do { return try JSONValue(parsing: text) } catch { throw .failed("\(path) is \(error).") }
    }

    private func list() async throws(ToolFailure) {
        let members =
            try await worker.send("GET", ["connectors"], query: "expand=status").members ?? []
        let statuses = members.sorted { $0.name < $1.name }.compactMap { $0.value["status"] }.map(
            ConnectorStatus.init)
        print(
            JSONValue(fields: ["connectors": .array(statuses.map(\.json))]),
            or: ConnectorStatus.overview(statuses))
    }

    private func restart(_ name: String) async throws(ToolFailure) {
        try arguments.checkMutuallyExclusive("task", "only-failed")
        if let task = try arguments.number("task", in: 0...Int64(Int32.max)) {
            try await worker.send("POST", ["connectors", name, "tasks", "\(task)", "restart"])
            return host.output.line("Requested task \(task) of connector \(name) to restart.")
        }
        let query = "includeTasks=true&onlyFailed=\(arguments.has("only-failed"))"
        let status = try await worker.send("POST", ["connectors", name, "restart"], query: query)
        for line in ConnectorStatus(status).details { host.output.line(line) }
    }

    private func offsets(_ action: String, of name: String, file: String?) async throws(ToolFailure)
    {
        let path = ["connectors", name, "offsets"]
        let response: JSONValue
        switch (action, file) {
        case ("get", nil):
            let document = try await worker.send("GET", path)
            let rows = (document["offsets"]?.array ?? []).map { entry in
                ["partition", "offset"].map { (entry[$0] ?? .null).text() }
            }
            return print(document, or: TextTable.aligned([["PARTITION", "OFFSET"]] + rows))
        case ("alter", let file?):
            response = try await worker.send("PATCH", path, body: try json(inFile: file))
        case ("reset", nil): response = try await worker.send("DELETE", path)
        default:
            throw .usage("usage: martlet connect offsets (get NAME | alter NAME FILE | reset NAME)")
        }
        print(response, or: [response["message"]?.string ?? ""])
    }

    private func listPlugins() async throws(ToolFailure) {
        let plugins = try await worker.send(
            "GET", ["connector-plugins"], query: "connectorsOnly=false")
        let rows = (plugins.array ?? []).map { plugin in
            ["type", "class", "version"].map { plugin[$0]?.string ?? "" }
        }
        let sorted = rows.sorted { $0.lexicographicallyPrecedes($1) }
        print(
            JSONValue(fields: ["plugins": plugins]),
            or: TextTable.aligned([["TYPE", "CLASS", "VERSION"]] + sorted))
    }

    private func describePlugin(_ name: String) async throws(ToolFailure) {
        let entries =
            try await worker.send("GET", ["connector-plugins", name, "config"]).array ?? []
        let settings = entries.map { entry in
            JSONValue(fields: [
                "name": entry["name"], "type": entry["type"], "isRequired": entry["required"],
                "defaultValue": entry["default_value"] ?? .null,
                "documentation": entry["documentation"],
            ])
        }
        let lines = entries.map { entry in
            let note =
                entry["required"]?.bool == true
                ? ", required" : entry["default_value"]?.string.map { ", default '\($0)'" }
            return
                "\(entry["name"]?.string ?? "") (\(entry["type"]?.string?.lowercased() ?? "")\(note ?? ""))\n"
                + "    \(entry["documentation"]?.string ?? "")"
        }
        print(JSONValue(fields: ["settings": .array(settings)]), or: lines)
    }

    private func replay(_ name: String) async throws(ToolFailure) -> Int32 {
        var topic = arguments.value("topic")
        if topic == nil {
            let settings = try await worker.send("GET", ["connectors", name, "config"])
            topic = settings["errors.deadletterqueue.topic.name"]?.string
        }
        guard let topic, !topic.isEmpty else {
            throw .failed(
                "Connector \(name) has no errors.deadletterqueue.topic.name. Name the topic with --topic."
            )
        }
        let replay = try DeadLetterReplay(connector: name, topic: topic, arguments, on: host)
        let totals = try await replay.run()
        let document = JSONValue(fields: [
            "replayed": .integer(totals.replayed), "skipped": .integer(totals.skipped),
            "isComplete": .bool(totals.isComplete),
        ])
        var lines = ["Replayed \(totals.replayed) records from \(topic)."]
        if totals.skipped > 0 {
            lines.append("Skipped \(totals.skipped) records of other connectors.")
        }
        if !totals.isComplete {
            lines.append("The replay was interrupted. Repeat the command to continue.")
        }
        print(document, or: lines)
        return totals.isComplete ? ExitCode.success : ExitCode.interrupted
    }
}
