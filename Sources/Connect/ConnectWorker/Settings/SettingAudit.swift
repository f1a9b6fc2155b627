internal import ConnectAPI
internal import ConnectCore

/// A check that finds the connector settings that neither the worker nor a plug-in reads (docs/design/connect.md).
/// Kafka ignores such settings silently. The check skips plug-ins that do not exist, because validation reports them as
/// errors.
struct SettingAudit {
    /// The maximum number of settings to check. The limit exists because searching for similar names is slow.
    private static let settingsMax = 1_000
    private static let converters: KeyValuePairs<String, Plugin.Kind> = [
        "key.converter": .converter, "value.converter": .converter,
        "header.converter": .headerConverter,
    ]

    private let plugins: PluginRegistry
    private let settings: JobSettings
    /// The settings that no step of the audit has examined yet.
    private var remaining: JobSettings
    private(set) var warnings: [SettingWarning] = []

    init(_ settings: JobSettings, of connector: Plugin, plugins: PluginRegistry) {
        (self.plugins, self.settings, remaining) = (plugins, settings, settings)
        guard settings.count <= Self.settingsMax else {
            let reason =
                "The worker does not check a configuration with more than \(Self.settingsMax) settings."
            warnings = [SettingWarning("connector.class", message: reason)]
            return
        }
        auditConverters()
        auditAliases(
            in: "transforms", kind: .transformation, others: ["type", "predicate", "negate"])
        auditAliases(in: "predicates", kind: .predicate, others: ["type"])
        auditClients(isSink: connector.kind == .sink)
        let common = ConnectorSetting.definition(for: connector).entries.map(\.name)
        warnings += connector.descriptor.warnings(
            about: remaining, prefix: "",
            others: common + (connector.kind == .sink ? [] : ["topic.creation."]))
        warnings.sort { $0.name < $1.name }
    }

    /// Removes and returns the remaining settings under `prefix`, without the prefix.
    private mutating func takeSettings(_ prefix: String) -> JobSettings {
        let taken = remaining.withPrefix(prefix)
        for name in taken.keys { remaining[prefix + name] = nil }
        return taken
    }

    private mutating func warnOfIgnoredSettings(_ prefix: String, reason: String) {
        warnings += takeSettings(prefix).keys.map { SettingWarning(prefix + $0, reason: reason) }
    }

    private mutating func auditPluginSettings(
        _ className: String, kind: Plugin.Kind, prefix: String, others: [String]
    ) {
        let properties = takeSettings(prefix)
        guard
            case .success(let plugin) = Result(catching: {
                try plugins.plugin(named: className, kinds: [kind])
            })
        else { return }
        warnings += plugin.descriptor.warnings(
            about: properties, prefix: prefix, others: others + ["plugin.version"])
    }

    private mutating func auditConverters() {
        for (name, kind) in Self.converters {
            if let className = settings[name] {
                auditPluginSettings(className, kind: kind, prefix: name + ".", others: [])
            } else {
                warnOfIgnoredSettings(
                    name + ".",
                    reason: "The connector uses the worker's converter. Set \(name) too.")
            }
        }
    }

    private mutating func auditAliases(in list: String, kind: Plugin.Kind, others: [String]) {
        // Longer aliases are checked first, so that the alias `a` does not take the settings of the alias `a.b`.
        let aliases = (settings[list] ?? "").split(separator: ",").map(\.trimmedAsInJava)
        for prefix in aliases.sorted(by: >).map({ "\(list).\($0)." }) {
            auditPluginSettings(
                settings[prefix + "type"] ?? "", kind: kind, prefix: prefix, others: others)
        }
        warnOfIgnoredSettings(list + ".", reason: "Its alias is not listed in the setting \(list).")
    }

    private mutating func auditClients(isSink: Bool) {
        if !isSink {
            warnOfIgnoredSettings(
                "consumer.override.", reason: "The worker has no consumer for a source connector.")
        }
        for role in ClientSettings.Role.allCases {
            let prefix = "\(role).override."
            let known =
                role.settingNames + (role == .consumer ? ClientSettings.sinkSettingNames : [])
            warnings += takeSettings(prefix).keys.filter { !SettingUsage.matches($0, known) }.map {
                SettingWarning(unknown: $0, among: known, prefix: prefix)
            }
        }
    }
}
