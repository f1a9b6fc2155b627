extension MetricCatalog {
    public static let activeControllerCount = MetricDefinition(
        "kafka_controller_kafkacontroller_activecontrollercount", .gauge,
        "1 on the active controller; the sum over a cluster must be 1.")
    public static let offlinePartitions = MetricDefinition(
        "kafka_controller_kafkacontroller_offlinepartitionscount", .gauge,
        "Partitions without a leader.")
    public static let preferredReplicaImbalance = MetricDefinition(
        "kafka_controller_kafkacontroller_preferredreplicaimbalancecount", .gauge,
        "Partitions whose leader is not the preferred replica.")
    public static let activeBrokers = MetricDefinition(
        "kafka_controller_kafkacontroller_activebrokercount", .gauge,
        "Registered brokers that are not fenced.")
    public static let fencedBrokers = MetricDefinition(
        "kafka_controller_kafkacontroller_fencedbrokercount", .gauge,
        "Registered brokers that are fenced.")
    public static let globalTopics = MetricDefinition(
        "kafka_controller_kafkacontroller_globaltopiccount", .gauge,
        "Number of topics in the cluster.")
    public static let globalPartitions = MetricDefinition(
        "kafka_controller_kafkacontroller_globalpartitioncount", .gauge,
        "Number of partitions in the cluster.")
    public static let metadataErrors = MetricDefinition(
        "kafka_controller_kafkacontroller_metadataerrorcount", .gauge,
        "Errors in applying metadata records. Must be 0.")
    public static let lastAppliedRecordOffset = MetricDefinition(
        "kafka_controller_kafkacontroller_lastappliedrecordoffset", .gauge,
        "Last offset of the metadata log that this controller applied.")
    public static let lastCommittedRecordOffset = MetricDefinition(
        "kafka_controller_kafkacontroller_lastcommittedrecordoffset", .gauge,
        "Last committed offset of the metadata log that this controller knows.")
    public static let lastAppliedRecordTimestamp = MetricDefinition(
        "kafka_controller_kafkacontroller_lastappliedrecordtimestamp", .gauge,
        "When the last applied record was appended, in milliseconds since 1970.")
    public static let lastAppliedRecordLag = MetricDefinition(
        "kafka_controller_kafkacontroller_lastappliedrecordlagms", .gauge,
        "Age of the last applied record in milliseconds; 0 on the active controller.")
    public static let timedOutHeartbeats = MetricDefinition(
        "kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount", .gauge,
        "Broker sessions that expired because no heartbeat arrived in time.")
    public static let newActiveControllers = MetricDefinition(
        "kafka_controller_kafkacontroller_newactivecontrollerscount", .gauge,
        "Controller elections that this node has observed since it started.")
    public static let controllerEventsStarted = MetricDefinition(
        "kafka_controller_kafkacontroller_eventqueueoperationsstartedcount", .gauge,
        "Operations that the controller has started.")
    public static let controllerEventsTimedOut = MetricDefinition(
        "kafka_controller_kafkacontroller_eventqueueoperationstimedoutcount", .gauge,
        "Controller operations that timed out while waiting for a commit.")
    public static let uncleanElections = MetricDefinition(
        "kafka_controller_controllerstats_uncleanleaderelections_total", .counter,
        "Leaders elected from outside the ISR. Such an election can lose data.")
    public static let pendingLogComparisons = MetricDefinition(
        "martlet_controller_pending_log_comparisons", .gauge,
        "Partitions whose election waits for other replicas, because the available replica restarted "
            + "uncleanly.")
    public static let logComparisonTimeouts = MetricDefinition(
        "martlet_controller_log_comparison_timeouts_total", .counter,
        "Leaders elected after `election.log.comparison.timeout.ms` without comparing all replicas."
    )
    public static let brokerIDConflict = MetricDefinition(
        "martlet_broker_id_conflict", .gauge,
        "1 while another running process uses this node's ID. Must be 0.")
    public static let balancerPendingMoves = MetricDefinition(
        "martlet_balancer_pending_moves", .gauge,
        "Partitions that the balancer has yet to move, including those that it is moving.")
    public static let balancerMovesInFlight = MetricDefinition(
        "martlet_balancer_moves_in_flight", .gauge,
        "Reassignments that the balancer started and that are not complete.")
    public static let balancerBlocked = MetricDefinition(
        "martlet_balancer_blocked", .gauge,
        "1 if the balancer has work that it cannot do. `martlet cluster balancer-status` shows why."
    )

    static let controllerTable: [MetricDefinition] = [
        activeControllerCount, offlinePartitions, preferredReplicaImbalance, activeBrokers,
        fencedBrokers, globalTopics, globalPartitions, metadataErrors, lastAppliedRecordOffset,
        lastCommittedRecordOffset, lastAppliedRecordTimestamp, lastAppliedRecordLag,
        timedOutHeartbeats, newActiveControllers, controllerEventsStarted,
        controllerEventsTimedOut, uncleanElections, pendingLogComparisons, logComparisonTimeouts,
        brokerIDConflict, balancerPendingMoves, balancerMovesInFlight, balancerBlocked,
    ]
}
