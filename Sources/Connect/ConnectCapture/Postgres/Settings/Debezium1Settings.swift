internal import ConnectAPI

/// The translation of a configuration for Debezium 1.x, which has `database.server.name` instead of `topic.prefix`.
///
/// Debezium 2.0 and later ignore the earlier names. A configuration with `topic.prefix` is therefore not translated,
/// because a leftover `table.whitelist` would stop the capture of tables that Debezium has been capturing.
enum Debezium1Settings {
    private typealias Keys = PostgresKeys

    static let serverName = "database.server.name"
    private static let truncates = "truncate.handling.mode"
    private static let sanitizes = "sanitize.field.names"
    private static let renamed = [
        "schema.whitelist": Keys.schemasIncluded.name,
        "schema.blacklist": Keys.schemasExcluded.name,
        "table.whitelist": Keys.tablesIncluded.name, "table.blacklist": Keys.tablesExcluded.name,
        "column.whitelist": Keys.columnsIncluded.name,
        "column.blacklist": Keys.columnsExcluded.name,
        "toasted.value.placeholder": Keys.placeholder.name,
        "heartbeat.topics.prefix": Keys.heartbeatPrefix.name,
    ]

    /// Returns the settings with the current names, and with the defaults of Debezium 1.x where they differ.
    static func translate(_ properties: [String: String]) -> [String: String] {
        guard properties[Keys.topicPrefix.name] == nil, let prefix = properties[serverName] else {
            return properties
        }
        func settingValue(_ name: String) -> String? {
            properties[name]?.trimmedAsInJava.lowercased()
        }
        var derived = [Keys.topicPrefix.name: prefix, Keys.schemaNames.name: "avro"]
        for (old, new) in renamed { derived[new] = properties[old] }
        let usesAvro = ["key.converter", "value.converter"].contains {
            settingValue($0)?.hasSuffix("avroconverter") == true
        }
        if settingValue(sanitizes).map({ $0 == "true" }) ?? usesAvro {
            derived[Keys.fieldNames.name] = "avro"
        }
        var result = properties.merging(derived) { explicit, _ in explicit }
        let skipped = settingValue(Keys.skippedOperations.name).flatMap { $0.isEmpty ? nil : $0 }
        if settingValue(truncates) == "include" {
            result[Keys.skippedOperations.name] = skipped ?? "none"
        } else if let skipped, skipped != "none" {
            result[Keys.skippedOperations.name] = skipped + ",t"
        }
        return result
    }

    /// Returns a warning for each setting of Debezium 1.x that has no effect in a later configuration.
    static func warnings(for properties: [String: String]) -> [ConfigProblem] {
        guard properties[Keys.topicPrefix.name] != nil else { return [] }
        let successors = renamed.merging([
            truncates: Keys.skippedOperations.name, sanitizes: Keys.fieldNames.name,
        ]) { first, _ in first }
        return successors.sorted(by: <).filter {
            properties[$0.key] != nil && properties[$0.value] == nil
        }.map {
            ConfigProblem(
                $0, "The setting \($0) is ignored, as in Debezium 2.0 and later. Use \($1).")
        }
    }
}
