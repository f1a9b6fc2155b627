import ConnectAPI
import ConnectWorker
import MartletConnect

/// Renders `docs/connect-settings.md` from the tables of the worker and of the built-in plug-ins.
enum ConnectSettingsPage {
    static let path = "docs/connect-settings.md"

    static var text: String {
        var lines = [
            "# Connect settings", "",
            "This page is generated from the tables of settings in `Sources/Connect`. `martlet connect plugins CLASS` "
                + "prints the settings of a plug-in.",
            "A worker also accepts the settings of Kafka's clients, and passes those with the prefixes `producer.`, "
                + "`consumer.` and `admin.` to the clients of its connectors.",
            "The [guide](connect.md) explains how to use them.",
        ]
        let tables = [
            ("All workers", WorkerSetting.common), ("Standalone workers", WorkerSetting.standalone),
            ("Distributed workers", WorkerSetting.distributed),
            ("All connectors", ConnectorSetting.common),
            ("All sources", ConnectorSetting.source), ("All sinks", ConnectorSetting.sink),
        ]
        for (title, definition) in tables { lines += ["", "## \(title)"] + table(definition) }
        let plugins = PluginRegistry(BuiltInPlugins.all).plugins
        let sections: [(String, [Plugin.Kind])] = [
            ("Source connectors", [.source]), ("Sink connectors", [.sink]),
            ("Converters", [.converter, .headerConverter]), ("Transforms", [.transformation]),
            ("Predicates", [.predicate]),
        ]
        for (title, kinds) in sections {
            lines += ["", "## \(title)"]
            // A converter is listed once, even if it is also a header converter.
            var listed: Set<String> = []
            for plugin in plugins where kinds.contains(plugin.kind) {
                let descriptor = plugin.descriptor
                guard listed.insert(descriptor.className).inserted else { continue }
                lines +=
                    ["", "### `\(descriptor.className)`", "", descriptor.summary]
                    + table(descriptor.config)
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func table(_ definition: ConfigDefinition) -> [String] {
        let rows = definition.entries.sorted { $0.name < $1.name }.map { entry in
            let value = entry.defaultText.map { $0.isEmpty ? "(empty)" : "`\($0)`" }
            let choices = entry.recommendedValues.map { "`\($0)`" }.joined(separator: ", ")
            let cells = [
                "`\(entry.name)`", entry.kind.name,
                value ?? (entry.isRequired ? "(required)" : "(unset)"),
                entry.documentation
                    + (choices.isEmpty || entry.kind == .boolean ? "" : " Values: \(choices)."),
            ]
            return "| \(cells.map { $0.replacing("|", with: "\\|") }.joined(separator: " | ")) |"
        }
        return rows.isEmpty
            ? [] : ["", "| Setting | Type | Default | Description |", "|---|---|---|---|"] + rows
    }
}
