internal import ToolKit

/// The generator of manual pages in roff format.
enum ManualPage {
    /// Returns the `martlet-TOOL(1)` page of one tool.
    static func text(_ page: ToolDescription) -> String {
        let title = "martlet-\(page.name)"
        var lines = head(title, page.summary)
        lines += [".SH SYNOPSIS", ".B martlet \(escaped(page.name))"]
        if !page.synopsis.isEmpty { lines.append(escaped(page.synopsis)) }
        lines.append("[flags]")
        if let script = page.scripts.first {
            lines += [
                ".SH DESCRIPTION", "Also available as", ".B \(escaped(script))",
                "with the same options.",
            ]
        }
        lines.append(".SH OPTIONS")
        for flag in page.shownFlags {
            lines += [".TP", ".B \(escaped(flag.usage))", escaped(flag.explanation)]
            let older = flag.aliases.map { "--\($0)" }.joined(separator: ", ")
            if !older.isEmpty { lines.append("Deprecated names: \(escaped(older)).") }
        }
        lines += [".SH SEE ALSO", ".BR martlet (1)"]
        return lines.joined(separator: "\n") + "\n"
    }

    /// Returns the `martlet(1)` page, which lists all tools.
    static func overview(_ pages: [ToolDescription]) -> String {
        var lines = head("martlet", "Apache Kafka's cluster in one program.")
        lines += [".SH SYNOPSIS", ".B martlet", "TOOL [flags]", ".SH TOOLS"]
        for page in pages {
            lines += [".TP", ".BR martlet\\-\(escaped(page.name)) (1)", escaped(page.summary)]
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func head(_ title: String, _ summary: String) -> [String] {
        [
            ".TH \(escaped(title.uppercased())) 1 \"\" \"Martlet \(ProductVersion.martlet)\" \"Martlet\"",
            ".SH NAME", "\(escaped(title)) \\- \(escaped(summary))",
        ]
    }

    /// Escapes text so that roff prints it literally.
    static func escaped(_ text: String) -> String {
        let plain = text.replacing("\\", with: "\\e").replacing("-", with: "\\-")
        return plain.hasPrefix(".") || plain.hasPrefix("'") ? "\\&" + plain : plain
    }
}
