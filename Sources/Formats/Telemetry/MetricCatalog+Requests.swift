extension MetricCatalog {
    /// The request count per API. A fetch request is counted under `Fetch` and also under either `FetchConsumer` or
    /// `FetchFollower`.
    public static let requests = MetricDefinition(
        "kafka_network_requestmetrics_requests_total", .counter, labels: ["request", "version"],
        "Requests by API and version.")
    public static let requestTotalTime = MetricDefinition(
        "kafka_network_requestmetrics_totaltimems", .summary(scale: 1e-6), labels: ["request"],
        "Time from receiving a request to sending its response, in milliseconds.")
    public static let delayedFetchExpires = MetricDefinition(
        "kafka_server_delayedfetchmetrics_expires_total", .counter, labels: ["fetcherType"],
        "Delayed fetches that completed because their maximum wait time expired.")
    public static let delayedProduceExpires = MetricDefinition(
        "kafka_server_delayedproducemetrics_expires_total", .counter,
        "Partitions in produce requests that were not replicated in time.")
    public static let fetchSessions = MetricDefinition(
        "kafka_server_fetchsessioncache_numincrementalfetchsessions", .gauge,
        "Cached incremental fetch sessions.")
    public static let fetchSessionPartitions = MetricDefinition(
        "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached", .gauge,
        "Partitions in cached incremental fetch sessions.")
    public static let fetchPartitionsRead = MetricDefinition(
        "martlet_fetch_partitions_read_total", .counter,
        "Partition reads by fetch requests, including reads that returned no records.")
    public static let descriptorRejections = MetricDefinition(
        "martlet_descriptor_refusals_total", .counter,
        "Log reads and writes rejected or deferred because the process has too many open files.")

    static let requestsTable: [MetricDefinition] = [
        requests, requestTotalTime, delayedFetchExpires, delayedProduceExpires,
        fetchSessions, fetchSessionPartitions, fetchPartitionsRead, descriptorRejections,
    ]
}
