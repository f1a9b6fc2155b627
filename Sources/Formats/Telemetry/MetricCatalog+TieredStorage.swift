extension MetricCatalog {
    public static let remoteCopyBytes = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotecopybytes_total", .counter, labels: ["topic"],
        "Bytes of segments that were uploaded to tiered storage.")
    public static let remoteCopyRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotecopyrequests_total", .counter, labels: ["topic"],
        "Attempts to upload a segment.")
    public static let remoteCopyErrors = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotecopyerrors_total", .counter, labels: ["topic"],
        "Failed attempts to upload a segment.")
    public static let remoteFetchBytes = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotefetchbytes_total", .counter, labels: ["topic"],
        "Bytes of records that were served from tiered storage.")
    public static let remoteFetchRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotefetchrequests_total", .counter, labels: ["topic"],
        "Partition reads that were served from tiered storage or failed there.")
    public static let remoteFetchErrors = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotefetcherrors_total", .counter, labels: ["topic"],
        "Failed reads from tiered storage.")
    public static let remoteDeleteRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotedeleterequests_total", .counter, labels: ["topic"],
        "Attempts to delete a remote segment.")
    public static let remoteDeleteErrors = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotedeleteerrors_total", .counter, labels: ["topic"],
        "Failed attempts to delete a remote segment.")
    public static let buildRemoteLogAuxStateRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests_total", .counter,
        labels: ["topic"],
        "Attempts to start a follower from tiered storage.")
    public static let buildRemoteLogAuxStateErrors = MetricDefinition(
        "kafka_server_brokertopicmetrics_buildremotelogauxstateerrors_total", .counter,
        labels: ["topic"],
        "Failed attempts to start a follower from tiered storage.")
    public static let remoteCopyLagBytes = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotecopylagbytes", .gauge, labels: ["topic"],
        "Bytes in the sealed segments of leaders that are not uploaded yet.")
    public static let remoteCopyLagSegments = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotecopylagsegments", .gauge, labels: ["topic"],
        "Sealed segments of leaders that are not uploaded yet.")
    public static let remoteDeleteLagBytes = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotedeletelagbytes", .gauge, labels: ["topic"],
        "Bytes in the remote segments of leaders that are due for deletion.")
    public static let remoteDeleteLagSegments = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotedeletelagsegments", .gauge, labels: ["topic"],
        "Remote segments of leaders that are due for deletion.")
    public static let remoteLogSizeBytes = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotelogsizebytes", .gauge, labels: ["topic"],
        "Bytes in the readable remote segments of leaders.")
    public static let remoteLogMetadataCount = MetricDefinition(
        "kafka_server_brokertopicmetrics_remotelogmetadatacount", .gauge, labels: ["topic"],
        "Remote segments of leaders, in any state.")
    public static let remoteReadCacheBytes = MetricDefinition(
        "martlet_remote_read_cache_bytes", .gauge,
        "Memory that holds, or is reserved for, records and indexes from tiered storage.")

    /// The metrics of tiered storage.
    public static let tieredStorageTable: [MetricDefinition] = [
        remoteCopyBytes, remoteCopyRequests, remoteCopyErrors, remoteFetchBytes,
        remoteFetchRequests, remoteFetchErrors, remoteDeleteRequests, remoteDeleteErrors,
        buildRemoteLogAuxStateRequests, buildRemoteLogAuxStateErrors, remoteCopyLagBytes,
        remoteCopyLagSegments, remoteDeleteLagBytes, remoteDeleteLagSegments, remoteLogSizeBytes,
        remoteLogMetadataCount, remoteReadCacheBytes,
    ]
}
