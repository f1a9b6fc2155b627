/// The description of a tool's command line, from which completions and manual pages are generated.
package struct ToolDescription: Sendable {
    package let name: String
    package let summary: String
    package let synopsis: String
    package let flags: [Flag]
    /// The names of Kafka's scripts for the tool. Empty if Kafka has no such tool.
    package let scripts: [String]

    package init(name: String, summary: String, synopsis: String, flags: [Flag], scripts: [String])
    {
        self.name = name
        self.summary = summary
        self.synopsis = synopsis
        self.flags = flags
        self.scripts = scripts
    }

    /// The flags, excluding removed flags.
    package var shownFlags: [Flag] { flags.filter { !$0.isUnavailable } }

    /// The subcommand names, parsed from a synopsis such as `(a | b X | c)`.
    package var subcommands: [String] {
        guard let open = synopsis.firstIndex(of: "("), let close = synopsis.firstIndex(of: ")")
        else { return [] }
        return synopsis[synopsis.index(after: open)..<close].split(separator: "|").compactMap {
            $0.split(separator: " ").first.map(String.init)
        }
    }
}

extension Flag {
    /// The flags that every tool accepts.
    package static let common = [
        Flag("help", "Print this text.", letter: "h"), Flag("version", "Print the version."),
    ]

    /// True if the flag has been removed, and is declared only to produce an explanatory error.
    var isUnavailable: Bool {
        switch kind {
        case .removed: true
        case .boolean, .value, .values, .optional, .list: false
        }
    }

    /// The long and short spellings of the flag, including dashes.
    package var words: [String] { ["--\(name)"] + (letter.map { ["-\($0)"] } ?? []) }

    /// The flag's description in the help text.
    package var explanation: String { (isRequired ? "Required. " : "") + help }
}
