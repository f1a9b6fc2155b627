import Configuration

/// Renders `docs/configuration.md` from the table of settings.
enum ConfigurationPage {
    static let path = "docs/configuration.md"

    static var text: String {
        var page = """
            # Configuration

            This page is generated from `Sources/Formats/Configuration/Table`. Values take precedence in this
            order: dynamic per-broker value, dynamic cluster-wide default, `server.properties` (including
            `--override key=value` on the command line), built-in default. Topic settings override broker settings.

            The *update* column shows how to change a setting. `read-only` requires a restart. `cluster-wide` can be
            updated dynamically for all brokers or for one, and `per-broker` only for one. Unsupported settings are
            validated but have no effect. If ignoring one is unsafe (custom authorizers, policies),
            startup fails instead. See the [differences from Kafka](differences-from-kafka.md).

            ## Brokers and controllers

            | name | type | default | allowed | update | description |
            |---|---|---|---|---|---|

            """
        for setting in SettingTables.broker where !setting.isInternal {
            page += row(setting, [setting.update.name])
        }
        page += """

            ## Topics

            | name | type | default | allowed | broker setting | description |
            |---|---|---|---|---|---|

            """
        for setting in SettingTables.topic where !setting.isInternal {
            page += row(setting, [setting.brokerName.map { "`\($0)`" } ?? ""])
        }
        page +=
            "\n## Groups\n\n| name | type | default | allowed | description |\n|---|---|---|---|---|\n"
        for setting in SettingTables.group where !setting.isInternal { page += row(setting, []) }
        page += "\n## Client metrics subscriptions\n\n"
        page += "| name | type | default | allowed | description |\n|---|---|---|---|---|\n"
        for setting in SettingTables.clientMetrics { page += row(setting, []) }
        return page
    }

    private static func row(_ setting: Setting, _ more: [String]) -> String {
        let standard =
            setting.isRequired
            ? "(required)"
            : setting.defaultText.map { $0.isEmpty ? "(empty)" : "`\($0)`" } ?? "(unset)"
        let cells =
            ["`\(setting.name)`", setting.kind.name, standard, setting.rule.allowed ?? ""] + more
            + [setting.documentation]
        return "| \(cells.joined(separator: " | ")) |\n"
    }
}
