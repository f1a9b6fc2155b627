internal import ToolKit

/// The command interpreter of the metadata shell. It maps an input line to output lines and performs no I/O.
struct MetadataShellSession {
    struct CommandResult: Equatable {
        var lines: [String] = []
        /// True if the command failed.
        var isFailure = false
        var shouldExit = false

        static func failure(_ line: String) -> CommandResult {
            CommandResult(lines: [line], isFailure: true)
        }
    }

    /// The maximum number of history entries.
    static let historyMax = 1_000

    private static let manual: [(command: String, usage: String, what: String)] = [
        ("cat", "cat FILE...", "Show files."),
        ("cd", "cd [DIRECTORY]", "Change the directory; without one, to the root."),
        ("exit", "exit", "Leave the shell."),
        ("find", "find [PATH...]", "List paths recursively."),
        ("help", "help", "Show the commands."),
        ("history", "history [NUMBER]", "Show the most recent commands."),
        ("ls", "ls [PATH...]", "List directories."),
        ("man", "man COMMAND", "Show what a command does."),
        ("pwd", "pwd", "Show the current directory."),
        ("tree", "tree [PATH...]", "Show directories and file contents recursively."),
    ]

    let tree: MetadataTree
    private(set) var directory: [String] = []
    private(set) var history: [String] = []

    init(_ tree: MetadataTree) { self.tree = tree }

    mutating func run(_ line: String) -> CommandResult {
        let words = line.split { $0 == " " || $0 == "\t" }.map(String.init)
        guard let command = words.first else { return CommandResult() }
        history.append(line)
        if history.count > Self.historyMax { history.removeFirst() }
        let rest = Array(words.dropFirst())
        switch command {
        case "cat":
            return forEachPath(of: rest, command, defaultsToCurrentDirectory: false) { cat($0) }
        case "cd": return changeDirectory(rest)
        case "exit", "quit": return CommandResult(shouldExit: true)
        case "find": return forEachPath(of: rest, command) { find($0) }
        case "help": return CommandResult(lines: Self.help)
        case "history": return showHistory(rest)
        case "ls": return list(rest)
        case "man": return man(rest)
        case "pwd": return CommandResult(lines: [Self.text(of: directory)])
        case "tree":
            return forEachPath(of: rest, command) { CommandResult(lines: treeLines($0, depth: 0)) }
        default:
            return .failure("\(command): no such command. Try help.")
        }
    }

    // MARK: Commands

    private static var help: [String] {
        manual.map { "\(TextFormatting.padRight($0.usage, 20))\($0.what)" }
    }

    private func man(_ words: [String]) -> CommandResult {
        guard let word = words.first, words.count == 1 else {
            return .failure("man: specify exactly one command name")
        }
        guard let page = Self.manual.first(where: { $0.command == word }) else {
            return .failure("man: no page for \(word)")
        }
        return CommandResult(lines: ["usage: \(page.usage)", page.what])
    }

    private func showHistory(_ words: [String]) -> CommandResult {
        var count = history.count
        if let word = words.first {
            guard let number = Int(word), number >= 0 else {
                return .failure("history: \(word) is not a number")
            }
            count = number
        }
        let first = max(0, history.count - count)
        return CommandResult(lines: (first..<history.count).map { "\($0 + 1)  \(history[$0])" })
    }

    private mutating func changeDirectory(_ words: [String]) -> CommandResult {
        guard words.count <= 1 else { return .failure("cd: more than one directory") }
        let found = tree.matches(MetadataTree.resolve(words.first ?? "/", from: directory))
        guard let path = found.first, found.count == 1 else {
            return .failure(
                "cd: \(words.first ?? ""): "
                    + (found.isEmpty ? "no such file or directory." : "more than one directory."))
        }
        guard tree.node(at: path)?.isDirectory == true else {
            return .failure("cd: \(words.first ?? ""): not a directory.")
        }
        directory = path
        return CommandResult()
    }

    /// Runs `body` on every path that the arguments expand to, and combines the results.
    private func forEachPath(
        of words: [String], _ command: String, defaultsToCurrentDirectory: Bool = true,
        _ body: ([String]) -> CommandResult
    ) -> CommandResult {
        guard defaultsToCurrentDirectory || !words.isEmpty else {
            return .failure("\(command): missing file argument")
        }
        var result = CommandResult()
        for word in words.isEmpty ? ["."] : words {
            let paths = tree.matches(MetadataTree.resolve(word, from: directory))
            if paths.isEmpty {
                result.lines.append("\(command): \(word): no such file or directory.")
                result.isFailure = true
            }
            for path in paths {
                let one = body(path)
                result.lines += one.lines
                result.isFailure = result.isFailure || one.isFailure
            }
        }
        return result
    }

    private func cat(_ path: [String]) -> CommandResult {
        guard let text = tree.node(at: path)?.text else {
            return .failure("cat: \(Self.text(of: path)): is a directory.")
        }
        return CommandResult(lines: [text])
    }

    private func list(_ words: [String]) -> CommandResult {
        let isAlone = words.count <= 1 && !(words.first ?? "").contains { "*?".contains($0) }
        return forEachPath(of: words, "ls") { path in
            guard let node = tree.node(at: path) else { return CommandResult() }
            guard node.isDirectory else { return CommandResult(lines: [Self.text(of: path)]) }
            return CommandResult(lines: (isAlone ? [] : ["\(Self.text(of: path)):"]) + node.names)
        }
    }

    private func find(_ path: [String]) -> CommandResult {
        guard let node = tree.node(at: path) else { return CommandResult() }
        var lines = [Self.text(of: path)]
        for name in node.names { lines += find(path + [name]).lines }
        return CommandResult(lines: lines)
    }

    private func treeLines(_ path: [String], depth: Int) -> [String] {
        guard let node = tree.node(at: path) else { return [] }
        let indent = String(repeating: "  ", count: depth)
        let name = path.last ?? "/"
        if let text = node.text { return ["\(indent)\(name): \(text)"] }
        return ["\(indent)\(name):"]
            + node.names.flatMap { treeLines(path + [$0], depth: depth + 1) }
    }

    static func text(of path: [String]) -> String { "/" + path.joined(separator: "/") }

    // MARK: Completion

    /// Returns the sorted tab completions for the last word of `line`, each as a complete line.
    func completions(of line: String) -> [String] {
        let words = line.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
        guard let last = words.last else { return [] }
        let head = words.dropLast().map { $0 + " " }.joined()
        if words.count == 1 {
            return Self.manual.map(\.command).filter { $0.hasPrefix(last) }.map { $0 + " " }
        }
        if words.first == "man" {
            return Self.manual.map(\.command).filter { $0.hasPrefix(last) }.map { head + $0 }
        }
        let slash = last.lastIndex(of: "/")
        let shown = slash.map { String(last[...$0]) } ?? ""
        let start = slash.map { String(last[last.index(after: $0)...]) } ?? last
        let place = MetadataTree.resolve(shown.isEmpty ? "." : shown, from: directory)
        guard let node = tree.node(at: place) else { return [] }
        return node.names.filter { $0.hasPrefix(start) }.map { name in
            head + shown + name + (node[name]?.isDirectory == true ? "/" : "")
        }
    }
}
