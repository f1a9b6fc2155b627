extension MetricCatalog {
    public static let telemetryInstances = MetricDefinition(
        "kafka_server_clientmetrics_instance_count", .gauge,
        "Client instances that have recently requested a telemetry subscription or pushed metrics.")
    public static let telemetryUnknownSubscriptions = MetricDefinition(
        "kafka_server_clientmetrics_unknown_subscription_request_count", .counter,
        "PushTelemetry requests with an outdated subscription ID.")
    public static let telemetryThrottled = MetricDefinition(
        "kafka_server_clientmetrics_throttle_count", .counter,
        "Telemetry requests that were rejected because they arrived too early.")
    public static let telemetryExports = MetricDefinition(
        "kafka_server_clientmetrics_plugin_export_count", .counter,
        "PushTelemetry payloads that were decoded and stored.")
    public static let telemetryErrors = MetricDefinition(
        "kafka_server_clientmetrics_plugin_error_count", .counter,
        "PushTelemetry payloads that could not be decoded.")
    public static let telemetrySeries = MetricDefinition(
        "martlet_client_telemetry_series", .gauge,
        "Series that clients have pushed. The limit is client.telemetry.max.series.")
    public static let telemetryDroppedPoints = MetricDefinition(
        "martlet_client_telemetry_dropped_points_total", .counter,
        "Pushed data points that were dropped because of a limit on the number or size of series.")

    static let clientTelemetryTable: [MetricDefinition] = [
        telemetryInstances, telemetryUnknownSubscriptions, telemetryThrottled, telemetryExports,
        telemetryErrors, telemetrySeries, telemetryDroppedPoints,
    ]

    /// Returns the definition of a metric that a client has pushed (KIP-714). The names must be valid in Prometheus.
    public static func pushedByClient(_ name: String, isCounter: Bool, labels: [String])
        -> MetricDefinition
    {
        MetricDefinition(name, isCounter ? .counter : .gauge, labels: labels, "Pushed by a client.")
    }
}
