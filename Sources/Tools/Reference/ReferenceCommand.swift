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
        case ("completion", nil): throw .usage("completion: a shell is needed")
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

/// The description of a tool's command line, from which completions and manual pages are generated.
struct ToolDescription: Sendable {
    let name: String
    let summary: String
    let synopsis: String
    let flags: [Flag]
    /// The names of Kafka's scripts for the tool. Empty if Kafka has no such tool.
    let scripts: [String]

    /// The flags, excluding removed and unimplemented ones.
    var shownFlags: [Flag] { flags.filter { !$0.isUnavailable } }

    /// The subcommand names, parsed from a synopsis such as `(a | b X | c)`.
    var subcommands: [String] {
        guard let open = synopsis.firstIndex(of: "("), let close = synopsis.firstIndex(of: ")")
        else { return [] }
        return synopsis[synopsis.index(after: open)..<close].split(separator: "|").compactMap {
            $0.split(separator: " ").first.map(String.init)
        }
    }
}

extension Flag {
    /// True if the flag is removed or unimplemented, and is declared only to produce an explanatory error.
    var isUnavailable: Bool {
        switch kind {
        case .removed, .unimplemented: true
        case .boolean, .value, .values, .optional, .list: false
        }
    }

    /// The long and short spellings of the flag, including dashes.
    var words: [String] { ["--\(name)"] + (letter.map { ["-\($0)"] } ?? []) }

    /// The flag's description in the help text.
    var explanation: String { (isRequired ? "Required. " : "") + help }
}

extension Tools {
    /// The descriptions of all tools.
    static var pages: [ToolDescription] {
        all.map { tool in
            ToolDescription(
                name: tool.name, summary: tool.summary, synopsis: tool.synopsis,
                flags: tool.flags + commonFlags,
                scripts: tool.scripts)
        }
    }
}
