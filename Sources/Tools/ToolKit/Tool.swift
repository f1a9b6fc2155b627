/// A command-line tool. It declares its flags and prints its results in the format of Kafka's equivalent tool.
package protocol Tool: Sendable {
    /// Kafka's script name without `kafka-` and `.sh`.
    static var name: String { get }
    /// Alternative names of the tool.
    static var aliases: [String] { get }
    /// The one-line description in `martlet help`.
    static var summary: String { get }
    /// The subcommands or positional arguments, which the usage line shows after the tool's name.
    static var synopsis: String { get }
    /// The names of the equivalent Kafka scripts.
    static var scripts: [String] { get }
    static var flags: [Flag] { get }
    /// The maximum number of positional arguments.
    static var maxPositionals: Int { get }
    /// If true, the last value wins when a single-valued flag is repeated, as in Kafka's tools that use its newer
    /// argument parser. If false, the repetition is a usage error.
    static var lastValueWins: Bool { get }
    /// The exit code after `--help`. Kafka's older tools exit with 1, and those with subcommands exit with 0.
    static var helpExitCode: Int32 { get }
    /// True if the tool handles Ctrl-C and SIGTERM through `InterruptHandler`.
    static var handlesInterrupts: Bool { get }

    /// Runs the tool and returns its exit code.
    static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure) -> Int32
}

extension Tool {
    package static var aliases: [String] { [] }
    package static var scripts: [String] { ["kafka-\(name).sh"] }
    package static var synopsis: String { "" }
    package static var maxPositionals: Int { 0 }
    package static var lastValueWins: Bool { false }
    package static var helpExitCode: Int32 { ExitCode.failure }
    package static var handlesInterrupts: Bool { false }

    /// The subcommands that the synopsis lists.
    package static var subcommands: [String] {
        ToolDescription(name: name, summary: summary, synopsis: synopsis, flags: [], scripts: [])
            .subcommands
    }

    /// The error for a subcommand that is missing (nil) or unknown.
    package static func invalidSubcommand(_ word: String?) -> ToolFailure {
        let choices = "(choose from \(subcommands.map { "'\($0)'" }.joined(separator: ", ")))"
        guard let word else {
            return .usage("too few arguments: a subcommand is required \(choices)")
        }
        return .usage(
            "invalid choice: '\(word)' \(choices)"
                + SpellingSuggestion.line(for: word, among: subcommands))
    }

    /// Throws a usage error if a flag such as `--json` is given without one of the actions that accept it.
    static func checkActions(_ arguments: Arguments) throws(ToolFailure) {
        let subcommand = arguments.positionals.first
        // The tool rejects an unknown subcommand itself, with a more useful message.
        if let subcommand, !subcommands.isEmpty, !subcommands.contains(subcommand) { return }
        let given = arguments.order.map { "--\($0)" } + arguments.positionals.prefix(1)
        for flag in flags where arguments.has(flag.name) && !flag.actions.isEmpty {
            guard flag.actions.contains(where: { given.contains($0) }) else {
                if subcommand == nil, flag.actions.allSatisfy(subcommands.contains) {
                    throw invalidSubcommand(nil)
                }
                throw .usage(
                    "Option --\(flag.name) can only be used with "
                        + "\(SpellingSuggestion.alternatives(flag.actions)).")
            }
        }
    }

    /// Returns the text of `--help`.
    package static func help() -> String {
        var lines = [
            summary, "", "usage: martlet \(name)\(synopsis.isEmpty ? "" : " " + synopsis)",
        ]
        let shown = (flags + Flag.common).filter { !$0.isUnavailable }
        let width = min(shown.map(\.usage.count).max() ?? 0, 42)
        lines.append("")
        for flag in shown {
            let needed = flag.isRequired ? "REQUIRED: " : ""
            lines.append("  \(TextFormatting.padRight(flag.usage, width))  \(needed)\(flag.help)")
        }
        return lines.joined(separator: "\n")
    }
}
