extension Catalogue {
    /// A fetch request is counted under `Fetch` and also under either `FetchConsumer` or `FetchFollower`.
    public static let requests = MetricDefinition(
        "kafka_network_requestmetrics_requests_total", .counter, labels: ["request", "version"],
        "Requests by API and version.")
    public static let requestTotalTime = MetricDefinition(
        "kafka_network_requestmetrics_totaltimems", .summary(scale: 1e-6), labels: ["request"],
        "Milliseconds from a request's arrival to its answer's departure.")
    public static let delayedFetchExpires = MetricDefinition(
        "kafka_server_delayedfetchmetrics_expires_total", .counter, labels: ["fetcherType"],
        "Parked fetches answered because their time was over.")
    public static let delayedProduceExpires = MetricDefinition(
        "kafka_server_delayedproducemetrics_expires_total", .counter,
        "Partitions in produce requests that were not replicated in time.")
    public static let fetchSessions = MetricDefinition(
        "kafka_server_fetchsessioncache_numincrementalfetchsessions", .gauge,
        "Fetch sessions kept.")
    public static let fetchSessionPartitions = MetricDefinition(
        "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached", .gauge,
        "Partitions in kept fetch sessions.")
    public static let fetchPartitionsRead = MetricDefinition(
        "martlet_fetch_partitions_read_total", .counter,
        "Partitions that fetches have looked at, with or without records for them.")
    public static let descriptorRefusals = MetricDefinition(
        "martlet_descriptor_refusals_total", .counter,
        "Writes and reads of a log that were put off because the process has too many files open.")

    static let requestsTable: [MetricDefinition] = [
        requests, requestTotalTime, delayedFetchExpires, delayedProduceExpires,
        fetchSessions, fetchSessionPartitions, fetchPartitionsRead, descriptorRefusals,
    ]
}
