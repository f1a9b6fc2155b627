/// The declaration of a command-line flag, used for parsing and for the help text.
package struct Flag: Sendable {
    package enum Kind: Sendable, Hashable {
        /// A Boolean flag that takes no value.
        case boolean
        /// A flag that takes one value.
        case value(String)
        /// A flag that takes one value and may be repeated.
        case values(String)
        /// A flag whose value is optional.
        case optional(String)
        /// A flag that takes all following words, up to the next flag, as values.
        case list(String)
        /// A flag that has been removed. `replacement` is what the user should use instead.
        case removed(replacement: String)
    }

    /// The long name, without leading dashes.
    package let name: String
    package let kind: Kind
    let help: String
    /// The single-letter short form, which is written with one dash.
    package let letter: Character?
    /// Deprecated names that are still accepted, without leading dashes.
    package let aliases: [String]
    let isRequired: Bool
    /// The actions that accept this flag, as they are typed: `--list` or `describe`. Empty if all actions do.
    private(set) var actions: [String] = []

    package init(
        _ name: String, _ kind: Kind, _ help: String, letter: Character? = nil,
        aliases: [String] = [], isRequired: Bool = false
    ) {
        self.name = name
        self.kind = kind
        self.help = help
        self.letter = letter
        self.aliases = aliases
        self.isRequired = isRequired
    }

    /// Creates a Boolean flag.
    package init(_ name: String, _ help: String, letter: Character? = nil, aliases: [String] = []) {
        self.init(name, .boolean, help, letter: letter, aliases: aliases)
    }

    /// True if the flag accepts multiple values.
    var acceptsMultipleValues: Bool {
        switch kind {
        case .values, .list: true
        case .boolean, .value, .optional, .removed: false
        }
    }

    /// The flag's syntax in the help text, such as `--topic <name>`.
    package var usage: String {
        let names = letter.map { "-\($0), --\(name)" } ?? "--\(name)"
        switch kind {
        case .boolean, .removed: return names
        case .value(let what), .values(let what): return "\(names) <\(what)>"
        case .optional(let what): return "\(names) [\(what)]"
        case .list(let what): return "\(names) <\(what)>..."
        }
    }
}

extension Flag {
    /// Returns the `--json` flag for a tool. `actions` lists the actions that accept the flag; it is empty for a tool
    /// with a single action.
    package static func json(with actions: String...) -> Flag {
        let help =
            actions.isEmpty
            ? "Print one JSON document instead of text."
            : "With \(SpellingSuggestion.alternatives(actions)): print one JSON document instead of text."
        var flag = Flag("json", help)
        flag.actions = actions
        return flag
    }

    /// Returns a copy of this flag that only the subcommands in `actions` accept.
    package func restricted(to actions: String...) -> Flag {
        var flag = self
        flag.actions = actions
        return flag
    }

    /// Returns a `--bootstrap-server` flag with the given short form and aliases. Tools use it if they need a short
    /// form or use `--broker-list` for broker IDs.
    package static func bootstrapServerFlag(letter: Character? = nil, aliases: [String] = [])
        -> Flag
    {
        Flag(
            "bootstrap-server", .value("host:port,..."),
            "Brokers to connect to. Default: $\(BootstrapServers.variable), then "
                + "\(BootstrapServers.fallback).",
            letter: letter, aliases: aliases)
    }

    package static let bootstrapServer = bootstrapServerFlag(aliases: ["broker-list"])
    package static let bootstrapController = Flag(
        "bootstrap-controller", .value("host:port,..."),
        "Controllers to connect to, instead of brokers.")
    package static let commandConfig = Flag(
        "command-config", .value("file"), "A file of client properties.",
        aliases: ["admin.config", "config-file"])
    package static let producerConfig = Flag(
        "command-config", .value("file"), "A file of producer properties.",
        aliases: ["producer.config"])
    package static let consumerConfig = Flag(
        "command-config", .value("file"), "A file of consumer properties.",
        aliases: ["consumer.config"])
    package static let zookeeper = Flag(
        "zookeeper", .removed(replacement: "--bootstrap-server"), "")
    package static let timeout = Flag(
        "timeout-ms", .value("ms"), "How long to wait for the cluster.", aliases: ["timeout"])
}
