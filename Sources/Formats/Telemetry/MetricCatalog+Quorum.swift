extension MetricCatalog {
    public static let raftState = MetricDefinition(
        "kafka_server_raftmetrics", .gauge, labels: ["current_state"],
        "Always 1. The label holds this node's Raft state.")
    public static let raftLeader = MetricDefinition(
        "kafka_server_raftmetrics_current_leader", .gauge,
        "Node ID of the quorum leader, or -1 if unknown.")
    public static let raftEpoch = MetricDefinition(
        "kafka_server_raftmetrics_current_epoch", .gauge,
        "Current epoch (Raft term) of the quorum.")
    public static let raftHighWatermark = MetricDefinition(
        "kafka_server_raftmetrics_high_watermark", .gauge,
        "High watermark of the metadata log on this node.")
    public static let raftLogEndOffset = MetricDefinition(
        "kafka_server_raftmetrics_log_end_offset", .gauge,
        "End offset of the metadata log on this node.")
    public static let raftLogEndEpoch = MetricDefinition(
        "kafka_server_raftmetrics_log_end_epoch", .gauge,
        "Epoch of the last record in this node's metadata log.")
    public static let raftVoters = MetricDefinition(
        "kafka_server_raftmetrics_number_of_voters", .gauge,
        "Number of voters in the quorum.")
    public static let raftVoterChange = MetricDefinition(
        "kafka_server_raftmetrics_uncommitted_voter_change", .gauge,
        "1 while the latest voter set change is not known to be committed.")
    public static let raftElections = MetricDefinition(
        "martlet_raft_elections_total", .counter,
        "Elections in which this node was a candidate.")
    public static let raftCommitLatency = MetricDefinition(
        "martlet_raft_commit_latency_ms", .summary(scale: 1e-6),
        "Milliseconds from an append at the quorum's leader to its commit.")
    public static let brokerMetadataOffset = MetricDefinition(
        "kafka_server_brokermetadatametrics_last_applied_record_offset", .gauge,
        "Last offset of the metadata log that this broker applied.")
    public static let brokerMetadataTimestamp = MetricDefinition(
        "kafka_server_brokermetadatametrics_last_applied_record_timestamp", .gauge,
        "When the last applied record was appended, in milliseconds since 1970.")
    public static let metadataApplyErrors = MetricDefinition(
        "kafka_server_brokermetadatametrics_metadata_apply_error_count", .counter,
        "Errors in applying metadata records on this broker. Must be 0.")

    static let quorumTable: [MetricDefinition] = [
        raftState, raftLeader, raftEpoch, raftHighWatermark, raftLogEndOffset,
        raftLogEndEpoch, raftVoters, raftVoterChange, raftElections, raftCommitLatency,
        brokerMetadataOffset, brokerMetadataTimestamp, metadataApplyErrors,
    ]
}
