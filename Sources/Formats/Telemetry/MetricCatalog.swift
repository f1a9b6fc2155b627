/// The definitions of all metrics. Names follow the usual mapping from Kafka's JMX beans to Prometheus, so existing
/// dashboards and alerts keep working. Metrics named `martlet_…` are specific to Martlet.
public enum MetricCatalog {
    /// All metric definitions, in catalog order.
    public static let all: [MetricDefinition] = [
        controllerTable, replicationTable, topicsTable, requestsTable, networkTable, storageTable,
        quorumTable, processTable, groupsTable, transactionsTable, shareStateTable, sharesTable,
        clientTelemetryTable, partitionsTable, consumerLagTable, schemaRegistryTable,
        childProcessTable, tieredStorageTable, backupTable, mirrorsTable, healthTable,
    ].flatMap { $0 }
}
