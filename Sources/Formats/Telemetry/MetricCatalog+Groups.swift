extension MetricCatalog {
    public static let groupPartitions = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_num_partitions", .gauge, labels: ["state"],
        "Partitions of __consumer_offsets that this broker coordinates.")
    public static let groupLoadTime = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_partition_load_time_max", .maximum,
        "Longest load time of a __consumer_offsets partition, in milliseconds.")
    public static let groups = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_group_count", .gauge, labels: ["protocol"],
        "Groups that this broker coordinates, by protocol.")
    public static let classicGroupStates = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_classic_group_count", .gauge, labels: ["state"],
        "Groups that use the classic protocol, by state.")
    public static let consumerGroupStates = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_consumer_group_count", .gauge, labels: ["state"],
        "Groups that use the consumer protocol, by state.")
    public static let shareGroupStates = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_share_group_count", .gauge, labels: ["state"],
        "Share groups, by state.")
    public static let streamsGroupStates = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_streams_group_count", .gauge, labels: ["state"],
        "Streams groups, by state.")
    public static let groupRebalances = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_group_completed_rebalance_count", .counter,
        "Completed group rebalances.")
    public static let groupOffsets = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_offset_count", .gauge,
        "Committed offsets that this broker stores.")
    public static let offsetCommits = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_offset_commit_count", .counter,
        "Offsets committed.")
    public static let offsetDeletions = MetricDefinition(
        "kafka_server_groupcoordinatormetrics_offset_deletion_count", .counter,
        "Committed offsets that were deleted or have expired.")
    public static let groupTargetsOffloaded = MetricDefinition(
        "martlet_group_targets_offloaded_total", .counter,
        "Target assignments of large consumer groups computed on a background thread."
    )
    public static let coordinatorWork = MetricDefinition(
        "martlet_coordinator_work", .maximum,
        "Assignment and regex matching tasks queued or running on the coordinator threads.")

    static let groupsTable: [MetricDefinition] = [
        groupPartitions, groupLoadTime, groups, classicGroupStates, consumerGroupStates,
        shareGroupStates, streamsGroupStates,
        groupRebalances, groupOffsets, offsetCommits, offsetDeletions,
        groupTargetsOffloaded, coordinatorWork,
    ]
}
