@testable import Tools

/// Renders `docs/tools.md` from the tools' tables.
enum ToolsPage {
    static let path = "docs/tools.md"

    static var text: String {
        var lines = [
            "# Tools", "",
            "Generated from the tables in `Sources/Tools`; a test compares. `martlet TOOL --help` says the same.",
            "Installed under Kafka's script names (`make install`), a tool is what it is called as: "
                + "`kafka-topics.sh` is `martlet topics`.",
            "A tool that cannot reach the cluster says so in one sentence and exits 1, as for a wrong command line; "
                + "`doctor` and `status` have codes of their own.",
            "During an outage, every tool prints [the cause and the remedy](operations/README.md) on standard error.",
            "",
            "Without `--bootstrap-server`, a tool uses the `bootstrap.servers` client property, then the environment "
                + "variable `\(BootstrapServers.variable)`, then `\(BootstrapServers.fallback)`.",
            "List and describe commands take `--json`: see [JSON output](json-output.md).",
        ]
        for page in Tools.pages.sorted(by: { $0.name < $1.name }) { lines += section(page) }
        lines += [
            "", "## Programs that need Java", "",
            "These of Kafka's load classes of Java's, which cannot be done here. Under their names stands how Kafka's own "
                + "are started, beside this cluster.", "", "| program | how to start it |",
            "|---|---|",
        ]
        for program in JavaProgram.all {
            lines.append("| `\(program.script)` | `\(program.command)` |")
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func section(_ page: ToolPage) -> [String] {
        var lines = ["", "## \(page.name)", "", page.summary, ""]
        let call = "martlet \(page.name)" + (page.synopsis.isEmpty ? "" : " \(page.synopsis)")
        let scripts = page.scripts.map { "`\($0)`" }.joined(separator: ", ")
        lines.append("`\(call)`" + (scripts.isEmpty ? "" : ", in Kafka \(scripts)"))
        lines += ["", "| flag | meaning |", "|---|---|"]
        for flag in page.shownFlags {
            let older = flag.aliases.map { "`--\($0)`" }.joined(separator: ", ")
            let note = older.isEmpty ? "" : " Older: \(older)."
            lines.append("| `\(cell(flag.usage))` | \(cell(flag.explanation))\(note) |")
        }
        for flag in page.flags {
            switch flag.kind {
            case .gone(let instead):
                lines.append("| `--\(flag.name)` | Gone: use \(cell(instead)). |")
            case .notYet(let missing):
                lines.append("| `--\(flag.name)` | Not served yet: needs \(cell(missing)). |")
            default: break
            }
        }
        return lines
    }

    private static func cell(_ text: String) -> String { text.replacing("|", with: "\\|") }
}
