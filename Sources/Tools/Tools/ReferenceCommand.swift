internal import ToolKit

/// The `martlet reference` tool, which generates completions, manual pages and script names from the tool declarations,
/// for `make install` and the documentation.
enum ReferenceCommand: Tool {
    static let name = "reference"
    static let summary = "Generate shell completions, manual pages or the list of script names."
    static let synopsis = "(names | completion SHELL | man [TOOL])"
    static let maxPositionals = 2
    static let helpExitCode = ExitCode.success
    static let scripts: [String] = []
    static let flags: [Flag] = []

    static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let words = arguments.positionals
        switch (words.first, words.dropFirst().first) {
        case ("names", nil):
            for name in names { host.output.line(name) }
        case ("completion", let shell?):
            guard let shell = ShellCompletion(rawValue: shell) else {
                throw .usage("completion: the shells are bash, zsh and fish")
            }
            host.output.text(shell.script(Tools.pages))
        case ("completion", nil): throw .usage("completion: specify bash, zsh or fish")
        case ("man", nil): host.output.text(ManualPage.overview(Tools.pages))
        case ("man", let tool?):
            guard let page = Tools.pages.first(where: { $0.name == tool }) else {
                throw .usage("man: '\(tool)' is not a tool" + Tools.suggestion(for: tool))
            }
            host.output.text(ManualPage.text(page))
        case ("names", _?): throw .usage("names takes no argument")
        default: throw invalidSubcommand(words.first)
        }
        return ExitCode.success
    }

    /// The Kafka script names under which this executable can be invoked.
    static var names: [String] { Tools.scripts }
}

extension Tools {
    /// The descriptions of all tools.
    static var pages: [ToolDescription] {
        all.map { tool in
            ToolDescription(
                name: tool.name, summary: tool.summary, synopsis: tool.synopsis,
                flags: tool.flags + Flag.common,
                scripts: tool.scripts)
        }
    }
}
