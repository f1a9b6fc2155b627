extension MetricCatalog {
    public static let transactionLoadTime = MetricDefinition(
        "kafka_server_transactioncoordinatormetrics_partition_load_time_max", .maximum,
        "Longest load time of a __transaction_state partition, in milliseconds.")
    public static let transactions = MetricDefinition(
        "martlet_transactional_ids", .gauge, labels: ["state"],
        "Transactional IDs that this broker coordinates, by state.")
    public static let markersAwaitingRetry = MetricDefinition(
        "kafka_coordinator_transaction_transactionmarkerchannelmanager_unknowndestinationqueuesize",
        .gauge, "Transaction markers that are waiting for a retry.")
    public static let verificationFailures = MetricDefinition(
        "kafka_server_addpartitionstotxnmanager_verificationfailure_total", .counter,
        "Transaction verifications that failed for a batch or an offset commit.")

    static let transactionsTable: [MetricDefinition] = [
        transactionLoadTime, transactions, markersAwaitingRetry, verificationFailures,
    ]
}
