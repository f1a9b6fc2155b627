internal import ConnectWorker

/// The metrics of MirrorMaker. They have the names that Prometheus exporters derive from Kafka's MBeans.
extension PluginMetric.Family {
    private static let source = "mirror_mirrorsourceconnector_"

    static let recordCount = Self(
        source + "record_count", isCounter: true, "Records that the target cluster has stored.")
    static let byteCount = Self(
        source + "byte_count", isCounter: true, "Bytes of record values that the task has read.")
    static let recordAge = Self(
        source + "record_age_ms", "The age of the last record when the task read it.")
    static let replicationLatency = Self(
        source + "replication_latency_ms",
        "The time from the last record's timestamp until the target cluster acknowledged the record."
    )
    static let checkpointLatency = Self(
        "mirror_mirrorcheckpointconnector_checkpoint_latency_ms",
        "The time that it took to write the last checkpoint.")
}

extension ReplicationFlow {
    func metricLabels(topic: String, partition: Int32) -> [PluginMetric.Label] {
        [
            ("source", sourceAlias), ("target", targetAlias), ("topic", topic),
            ("partition", String(partition)),
        ]
    }
}
