/// One command-line tool: flags in, Kafka's own output out.
protocol Tool: Sendable {
    /// Kafka's script name without `kafka-` and `.sh`.
    static var name: String { get }
    /// Other names under which it is called.
    static var aliases: [String] { get }
    /// One line for `martlet help`.
    static var summary: String { get }
    /// Shown in the usage between the name and the flags: subcommands.
    static var synopsis: String { get }
    /// Names of Kafka's scripts that do the same.
    static var scripts: [String] { get }
    static var flags: [Flag] { get }
    /// How many words that are no flags it takes.
    static var positionalsMax: Int { get }
    /// Of a flag for one value that is given again, the last counts: so with those of Kafka's tools that name
    /// their arguments in its newer way. The others refuse it.
    static var lastValueCounts: Bool { get }
    /// Kafka's older tools exit 1 after help, those with subcommands 0.
    static var helpCode: Int32 { get }
    /// Whether Ctrl-C and SIGTERM reach the tool as an `Interruption`.
    static var heedsInterruption: Bool { get }

    /// Does the work and answers with the exit code.
    static func run(_ arguments: Arguments, on host: ToolHost) async throws(ToolFailure) -> Int32
}

extension Tool {
    static var aliases: [String] { [] }
    static var scripts: [String] { ["kafka-\(name).sh"] }
    static var synopsis: String { "" }
    static var positionalsMax: Int { 0 }
    static var lastValueCounts: Bool { false }
    static var helpCode: Int32 { ExitCode.failure }
    static var heedsInterruption: Bool { false }

    /// The subcommands that the synopsis lists.
    static var subcommands: [String] {
        ToolPage(name: name, summary: summary, synopsis: synopsis, flags: [], scripts: [])
            .subcommands
    }

    /// The error for a subcommand that is missing (nil) or unknown.
    static func invalidSubcommand(_ word: String?) -> ToolFailure {
        let choices = "(choose from \(subcommands.map { "'\($0)'" }.joined(separator: ", ")))"
        guard let word else {
            return .usage("too few arguments: a subcommand is required \(choices)")
        }
        return .usage(
            "invalid choice: '\(word)' \(choices)" + Suggestion.line(for: word, among: subcommands))
    }

    /// Throws a usage error if a flag such as `--json` is given without one of the actions that accept it.
    static func checkActions(_ arguments: Arguments) throws(ToolFailure) {
        let subcommand = arguments.positionals.first
        // The tool rejects an unknown subcommand itself, with a more useful message.
        if let subcommand, !subcommands.isEmpty, !subcommands.contains(subcommand) { return }
        let given = arguments.order.map { "--\($0)" } + arguments.positionals.prefix(1)
        for flag in flags where arguments.has(flag.name) && !flag.actions.isEmpty {
            guard flag.actions.contains(where: { given.contains($0) }) else {
                throw .usage(
                    "Option --\(flag.name) can only be used with "
                        + "\(Suggestion.alternatives(flag.actions)).")
            }
        }
    }

    /// What `--help` prints.
    static func help() -> String {
        var lines = [
            summary, "", "usage: martlet \(name)\(synopsis.isEmpty ? "" : " " + synopsis)",
        ]
        let shown = (flags + Tools.commonFlags).filter { !$0.isGone }
        let width = min(shown.map(\.usage.count).max() ?? 0, 42)
        lines.append("")
        for flag in shown {
            let needed = flag.isRequired ? "REQUIRED: " : ""
            lines.append("  \(Format.left(flag.usage, width))  \(needed)\(flag.help)")
        }
        return lines.joined(separator: "\n")
    }
}
