internal import Platform

/// The registry and dispatcher of all tools. A tool runs as `martlet topics …`, or as `kafka-topics.sh …` through a
/// link with that name.
public enum Tools {
    /// The tools, grouped by task in the order of `martlet help`. To add a tool, add it to one section.
    static let sections: [(title: String, tools: [any Tool.Type])] = [
        (
            "Run a cluster",
            [Up.self, ServerStart.self, ServerStop.self, Storage.self, ContainerStart.self]
        ),
        (
            "Check a cluster",
            [
                Status.self, Doctor.self, ClusterTool.self, MetadataQuorum.self, LogDirs.self,
                BrokerApiVersions.self, Jmx.self,
            ]
        ),
        (
            "Manage topics and configuration",
            [Topics.self, Configs.self, GetOffsets.self, DeleteRecords.self, ClientMetrics.self]
        ),
        (
            "Produce and consume",
            [ConsoleProducer.self, ConsoleConsumer.self, ConsoleShareConsumer.self]
        ),
        (
            "Manage groups and transactions",
            [
                ConsumerGroups.self, ShareGroups.self, StreamsGroups.self, Groups.self,
                StreamsApplicationReset.self, Transactions.self,
            ]
        ),
        (
            "Move partitions and upgrade",
            [ReassignPartitions.self, LeaderElection.self, Features.self]
        ),
        ("Control access", [Acls.self, DelegationTokens.self]),
        ("Inspect stored data", [DumpLog.self, MetadataShell.self, Verify.self]),
        (
            "Benchmark and test",
            [
                ProducerPerfTest.self, ConsumerPerfTest.self, ShareConsumerPerfTest.self,
                EndToEndLatency.self, VerifiableProducer.self, VerifiableConsumer.self,
                VerifiableShareConsumer.self,
            ]
        ),
        ("Get help", [Reference.self]),
    ]

    static let all: [any Tool.Type] = sections.flatMap { $0.tools }

    /// The flags that every tool accepts.
    static let commonFlags = [
        Flag("help", "Print this text.", letter: "h"), Flag("version", "Print the version."),
    ]

    /// The Apache Kafka version that Martlet is compatible with. `version` is Martlet's own version.
    public static let kafkaVersion = "4.3.1"
    public static let version = "0.1.0"

    /// Returns the arguments after `server-start` if a node must run in this process, and nil otherwise. The executable
    /// starts the node itself, because it must start on the main thread before other threads exist.
    public static func serverWords(_ arguments: [String]) -> [String]? {
        guard let (name, words) = toolName(arguments), name == ServerStart.name,
            ServerStart.isForeground(words)
        else { return nil }
        return words
    }

    /// Sets up signal handling. Call this method first, on the main thread before other threads exist, so that the
    /// signals that the tool handles are blocked in every thread.
    public static func prepare(_ arguments: [String]) {
        Signals.ignoreBrokenPipes()
        guard let name = toolName(arguments)?.name else { return }
        if tool(named: name)?.heedsInterruption == true { Interruption.watch() }
    }

    /// Runs the tool that `arguments` selects and returns its exit code. The first argument is the program name.
    public static func run(_ arguments: [String], on host: ToolHost) async -> Int32 {
        defer { host.output.flush() }
        guard let (name, words) = toolName(arguments) else {
            host.output.error(overview())
            return ExitCode.failure
        }
        switch name {
        case "help", "--help", "-h":
            return help(words, on: host)
        case "version", "--version":
            host.output.line("martlet \(version) (Kafka \(kafkaVersion))")
            return ExitCode.success
        default:
            break
        }
        guard let tool = tool(named: name) else { return unknown(name, on: host) }
        let code = await run(tool, words, on: host)
        host.output.flush()
        await host.health.finish()
        return code
    }

    private static func run(
        _ tool: any Tool.Type, _ words: [String], on host: ToolHost
    ) async -> Int32 {
        do throws(ToolFailure) {
            let arguments = try Arguments(
                words, flags: tool.flags + commonFlags, positionalsMax: tool.positionalsMax,
                lastValueCounts: tool.lastValueCounts)
            if arguments.isHelpWanted {
                host.output.line(tool.help())
                return tool.helpCode
            }
            if arguments.has("version") {
                host.output.line(kafkaVersion)
                return ExitCode.success
            }
            try tool.checkActions(arguments)
            for (old, new) in arguments.outdated {
                host.output.error("Option \(old) is deprecated. Use \(new) instead.")
            }
            return try await tool.run(arguments, on: host)
        } catch {
            switch error {
            case .usage(let reason):
                host.output.error(reason)
                host.output.error("Run 'martlet help \(tool.name)' to list the flags.")
                return ExitCode.failure
            case .failed(let sentence):
                host.output.error(sentence)
                return ExitCode.failure
            case .exit(let code):
                return code
            }
        }
    }

    // MARK: Names

    private static func tool(named name: String) -> (any Tool.Type)? {
        all.first { $0.name == name || $0.aliases.contains(name) }
    }

    /// Returns the tool's name and its arguments. The program name selects the tool if it is a Kafka script name.
    /// Otherwise the first argument does.
    static func toolName(_ arguments: [String]) -> (name: String, words: [String])? {
        guard let program = arguments.first else { return nil }
        var base = program.split(separator: "/").last.map(String.init) ?? program
        if base.hasSuffix(".sh") { base.removeLast(3) }
        if base == "kafka-run-class" { return JavaClassName.tool(Array(arguments.dropFirst())) }
        if base.hasPrefix("kafka-") {
            return (String(base.dropFirst(6)), Array(arguments.dropFirst()))
        }
        if JavaProgram.named(base) != nil { return (base, Array(arguments.dropFirst())) }
        guard arguments.count > 1 else { return nil }
        return (arguments[1], Array(arguments.dropFirst(2)))
    }

    private static func unknown(_ name: String, on host: ToolHost) -> Int32 {
        host.output.error(
            JavaProgram.named(name)?.answer ?? "'\(name)' is not a tool." + suggestion(for: name)
                + "\nRun 'martlet help' to list the tools.")
        return ExitCode.failure
    }

    private static func help(_ words: [String], on host: ToolHost) -> Int32 {
        guard let name = words.first else {
            host.output.line(overview())
            return ExitCode.success
        }
        guard let tool = tool(named: name) else { return unknown(name, on: host) }
        host.output.line(tool.help())
        return ExitCode.success
    }

    /// The text of `martlet help`. Only the lines of tools are indented: `make install` reads the names from them.
    static func overview() -> String {
        let width = (all.map { $0.name.count }.max() ?? 0) + 2
        func row(_ name: String, _ summary: String) -> String {
            "  \(Format.left(name, width))\(summary)"
        }
        var lines = [
            "martlet \(version): a broker and tools compatible with Apache Kafka \(kafkaVersion).",
            "", "usage: martlet TOOL [flags]",
        ]
        for section in sections {
            lines += ["", "\(section.title):"] + section.tools.map { row($0.name, $0.summary) }
        }
        lines += [
            row("version", "Print the version."),
            row("help", "Print this text. 'martlet help TOOL' lists the flags of a tool."), "",
            "Without --bootstrap-server, tools connect to $\(BootstrapServers.variable), then "
                + "\(BootstrapServers.fallback).",
            "List and describe commands take --json.",
        ]
        return lines.joined(separator: "\n")
    }

    /// All recognized Kafka script names, including those that only print how to run Kafka's own program.
    static var scripts: [String] {
        all.flatMap { $0.scripts } + JavaProgram.all.map(\.script) + ["kafka-run-class.sh"]
    }

    /// Suggests similar tool names. `name` may be written like a Kafka script or like a flag.
    static func suggestion(for name: String) -> String {
        var word = name.drop { $0 == "-" }
        if word.hasPrefix("kafka-") { word = word.dropFirst("kafka-".count) }
        if word.hasSuffix(".sh") { word = word.dropLast(".sh".count) }
        let known = all.flatMap { [$0.name] + $0.aliases } + ["version", "help"]
        return Suggestion.line(for: String(word), among: known)
    }
}
