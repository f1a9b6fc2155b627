extension MetricCatalog {
    public static let underReplicated = MetricDefinition(
        "kafka_server_replicamanager_underreplicatedpartitions", .gauge,
        "Leader partitions whose ISR is smaller than the replica set, excluding replicas being added."
    )
    public static let underMinISR = MetricDefinition(
        "kafka_server_replicamanager_underminisrpartitioncount", .gauge,
        "Leader partitions whose ISR is below min.insync.replicas. They reject acks=all writes.")
    public static let atMinISR = MetricDefinition(
        "kafka_server_replicamanager_atminisrpartitioncount", .gauge,
        "Leader partitions whose ISR size equals min.insync.replicas.")
    public static let offlineReplicas = MetricDefinition(
        "kafka_server_replicamanager_offlinereplicacount", .gauge,
        "Replicas in this broker's failed log directories.")
    public static let unusableLeaderLogs = MetricDefinition(
        "martlet_unusable_leader_logs", .gauge,
        "Partitions that this broker should lead but cannot serve, because it has no usable log. Must be 0."
    )
    public static let slowReplicas = MetricDefinition(
        "martlet_slow_replicas", .gauge, labels: ["broker", "cause", "directory"],
        "1 for each slow disk or link that this broker has observed as a leader. The cause is disk or link."
    )
    public static let partitions = MetricDefinition(
        "kafka_server_replicamanager_partitioncount", .gauge,
        "Replicas on this broker.")
    public static let leaders = MetricDefinition(
        "kafka_server_replicamanager_leadercount", .gauge,
        "Partitions that this broker leads.")
    public static let producerIDs = MetricDefinition(
        "kafka_server_replicamanager_produceridcount", .gauge,
        "Producer IDs for which this broker holds producer state.")
    public static let isrShrinks = MetricDefinition(
        "kafka_server_replicamanager_isrshrinks_total", .counter,
        "ISR shrinks of partitions that this broker leads.")
    public static let isrExpands = MetricDefinition(
        "kafka_server_replicamanager_isrexpands_total", .counter,
        "ISR expansions of partitions that this broker leads.")
    public static let failedISRUpdates = MetricDefinition(
        "kafka_server_replicamanager_failedisrupdates_total", .counter,
        "ISR changes that the controller rejected.")
    public static let fetcherMaxLag = MetricDefinition(
        "kafka_server_replicafetchermanager_maxlag", .maximum, labels: ["clientId"],
        "Largest lag of this broker's follower replicas, in records.")

    static let replicationTable: [MetricDefinition] = [
        underReplicated, underMinISR, atMinISR, offlineReplicas, partitions, leaders, producerIDs,
        isrShrinks, isrExpands,
        failedISRUpdates, fetcherMaxLag, unusableLeaderLogs, slowReplicas,
    ]
}
