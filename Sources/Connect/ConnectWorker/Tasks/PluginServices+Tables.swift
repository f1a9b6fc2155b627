internal import ConnectAPI
internal import ConnectVerification

/// The methods that publish the verification state of a capture task's tables in the task's status and in the metrics.
extension PluginServices {
    /// The maximum number of tables that a task's status lists. The limit keeps the status record small. The metrics
    /// include all tables.
    private static let listedTablesMax = 200
    private static let stateFamily = PluginMetric.Family(
        "source_table_verification_state",
        "1 for the current verification state of a captured table, and 0 for the other states.")
    private static let differenceFamily = PluginMetric.Family(
        "source_table_differing_rows",
        "The rows in which a captured table differed from its topic at the last check.")
    private static let timeFamily = PluginMetric.Family(
        "source_table_last_check_timestamp",
        "The time of the last completed check of a captured table in milliseconds since the Unix epoch."
    )

    func publish(tables: [TableStatus]) {
        worker.metrics.setTables(tables.prefix(Self.listedTablesMax).map(\.json), of: job)
        setWarnings(tables.compactMap(\.warning), about: "tables")
        var samples: [PluginMetric] = []
        for status in tables {
            let labels = [("connector", connectorName), ("table", status.table)]
            for state in TableStatus.State.allCases {
                samples.append(
                    PluginMetric(
                        Self.stateFamily, labels: labels + [("state", state.rawValue.lowercased())],
                        value: state == status.state ? 1 : 0))
            }
            samples.append(
                PluginMetric(
                    Self.differenceFamily, labels: labels, value: status.differingRows ?? 0))
            if let time = status.checkedAt {
                samples.append(PluginMetric(Self.timeFamily, labels: labels, value: time))
            }
        }
        publish(samples)
    }
}
