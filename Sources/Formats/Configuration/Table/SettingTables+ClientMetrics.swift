extension SettingTables {
    /// The settings of a client metrics subscription (KIP-714).
    @_optimize(none) static var clientMetricsTable: [Setting] {
        [
            .int("interval.ms", 300_000, "How often a client pushes its metrics."),
            .list(
                "match", "", valid: .listOfNonEmpty,
                "Selectors for the clients that match the subscription, as key=regex,…."),
            .list(
                "metrics", "", valid: .listOfNonEmpty,
                "Name prefixes of the requested metrics, or * for all."),
        ]
    }
}
