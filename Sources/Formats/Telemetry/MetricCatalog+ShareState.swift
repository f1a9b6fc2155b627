extension MetricCatalog {
    public static let shareStatePartitions = MetricDefinition(
        "kafka_server_sharecoordinatormetrics_num_partitions", .gauge, labels: ["state"],
        "Partitions of __share_group_state that this broker coordinates.")
    public static let shareStateLoadTime = MetricDefinition(
        "kafka_server_sharecoordinatormetrics_partition_load_time_max", .maximum,
        "Longest load time of a __share_group_state partition, in milliseconds.")
    public static let shareStateWrites = MetricDefinition(
        "kafka_server_sharecoordinatormetrics_write_total", .counter,
        "Share state records written.")
    public static let shareStateWriteTime = MetricDefinition(
        "kafka_server_sharecoordinatormetrics_write_latency_ms", .summary(scale: 1e-6),
        "Commit latency of share state writes, in milliseconds.")
    public static let shareStates = MetricDefinition(
        "martlet_share_states", .gauge,
        "Share partitions whose state this broker's coordinators store.")

    static let shareStateTable: [MetricDefinition] = [
        shareStatePartitions, shareStateLoadTime, shareStateWrites, shareStateWriteTime,
        shareStates,
    ]
}
