/// The definitions of all settings. Parsing, validation, DescribeConfigs, dynamic updates and `docs/configuration.md`
/// derive from them. The definitions are in `Table/`, one file per subject.
public enum SettingTables {
    /// The static and dynamic broker settings, sorted by name.
    public static let broker: [Setting] = sorted([
        quorum, metadataLog, sockets, server, log, cleaner, replication, groupCoordinator, share,
        transactions, security, console, quotaWindows, metrics, tiered, balancer, schemaRegistry,
        clusterState,
    ])

    /// The topic settings, sorted by name.
    public static let topic: [Setting] = sorted([topicTable, schemaValidation, topicState])

    /// The group settings, sorted by name.
    public static let group: [Setting] = sorted([groupTable])

    /// The client metrics subscription settings, sorted by name.
    public static let clientMetrics: [Setting] = sorted([clientMetricsTable])

    private static let brokerByName = byName(broker)
    private static let topicByName = byName(topic)
    private static let groupByName = byName(group)
    private static let clientMetricsByName = byName(clientMetrics)

    /// Returns the broker setting named `name`. This method does not resolve a `listener.name.<listener>.` prefix.
    public static func broker(_ name: String) -> Setting? { brokerByName[name] }
    /// Returns the topic setting named `name`.
    public static func topic(_ name: String) -> Setting? { topicByName[name] }
    /// Returns the group setting named `name`.
    public static func group(_ name: String) -> Setting? { groupByName[name] }
    /// Returns the client metrics subscription setting named `name`.
    public static func clientMetrics(_ name: String) -> Setting? { clientMetricsByName[name] }

    private static func sorted(_ tables: [[Setting]]) -> [Setting] {
        tables.flatMap { $0 }.sorted { $0.name < $1.name }
    }

    private static func byName(_ rows: [Setting]) -> [String: Setting] {
        var table: [String: Setting] = [:]
        for row in rows {
            precondition(
                table.updateValue(row, forKey: row.name) == nil, "setting names must be unique")
        }
        return table
    }
}
