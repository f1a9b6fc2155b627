/// The table of Kafka MBeans that have an equivalent Prometheus metric. The table stores the details that a metric name
/// does not preserve: the MBean name's capitalization and dashes, and each meter's event type.
enum MBeanCatalogue {
    /// The metric type of an MBean, which determines its attributes.
    enum MetricType: Hashable, Sendable {
        /// A gauge with a numeric `Value` attribute.
        case gauge
        /// A gauge whose `Value` is a string, taken from the metric's only label.
        case text
        /// An MBean of which only the `Max` attribute is measured.
        case maximum
        /// A meter with `Count` and rate attributes. The associated value is its `EventType`.
        case meter(String)
        /// A histogram with `Count`, `Mean` and percentile attributes.
        case histogram
        /// A timer, which has the attributes of both a histogram and a meter of calls.
        case timer
    }

    struct MBeanMapping: Sendable {
        let domain: String
        let type: String
        let name: String
        let metricType: MetricType
        /// The Prometheus metric name.
        let metric: String

        init(
            _ domain: String, _ type: String, _ name: String, _ metricType: MetricType,
            metric: String? = nil
        ) {
            self.domain = domain
            self.type = type
            self.name = name
            self.metricType = metricType
            self.metric =
                MBeanCatalogue.normalized("\(domain)_\(type)_")
                + (metric ?? Self.metricSuffix(name, metricType))
        }

        private static func metricSuffix(_ name: String, _ metricType: MetricType) -> String {
            guard case .meter = metricType else { return MBeanCatalogue.normalized(name) }
            let stem = name.hasSuffix("PerSec") ? String(name.dropLast(6)) : name
            return MBeanCatalogue.normalized(stem) + "_total"
        }
    }

    /// Converts text to metric naming: lower case, with underscores for dots and dashes.
    private static func normalized(_ text: String) -> String {
        String(text.lowercased().map { ".-".contains($0) ? "_" : $0 })
    }

    static let rows: [MBeanMapping] = [
        gauges, meters(topics, of: "BrokerTopicMetrics"), meters(replicas, of: "ReplicaManager"),
        others,
    ].flatMap { $0 }

    /// The MBean mappings, keyed by Prometheus metric name.
    static let byMetric: [String: MBeanMapping] = Dictionary(
        uniqueKeysWithValues: rows.map { ($0.metric, $0) })

    /// The MBean types whose attributes have individual names, such as `current-leader`, each with the prefix of its
    /// Prometheus metrics. These metrics are matched by prefix and need no entry in `byMetric`.
    static let types: [(type: String, prefix: String)] = [
        "raft-metrics", "raft-channel-metrics", "broker-metadata-metrics", "socket-server-metrics",
        "group-coordinator-metrics", "transaction-coordinator-metrics",
        "share-coordinator-metrics", "client-metrics",
    ].map { ($0, "kafka_server_\($0.filter { $0 != "-" })") }

    /// The metrics that repeat another metric under a second name, and are therefore not converted.
    static let secondNames: Set = ["kafka_server_raftmetrics_current_state"]

    /// The label names that are camel case in Kafka's MBean names but lower case in the metrics.
    static let keys = ["acktype": "ackType"]

    /// The MBeans that have only a `Value` attribute.
    private static let gauges: [MBeanMapping] = [
        (
            "kafka.controller", "KafkaController",
            [
                "ActiveControllerCount", "OfflinePartitionsCount", "PreferredReplicaImbalanceCount",
                "ActiveBrokerCount", "FencedBrokerCount", "GlobalTopicCount",
                "GlobalPartitionCount", "MetadataErrorCount", "LastAppliedRecordOffset",
                "LastCommittedRecordOffset", "LastAppliedRecordTimestamp",
                "LastAppliedRecordLagMs", "TimedOutBrokerHeartbeatCount",
                "NewActiveControllersCount", "EventQueueOperationsStartedCount",
                "EventQueueOperationsTimedOutCount",
            ]
        ),
        (
            "kafka.server", "ReplicaManager",
            [
                "UnderReplicatedPartitions", "UnderMinIsrPartitionCount", "AtMinIsrPartitionCount",
                "OfflineReplicaCount", "PartitionCount", "LeaderCount", "ProducerIdCount",
            ]
        ),
        ("kafka.server", "ReplicaFetcherManager", ["MaxLag"]),
        (
            "kafka.server", "BrokerTopicMetrics",
            [
                "RemoteCopyLagBytes", "RemoteCopyLagSegments", "RemoteDeleteLagBytes",
                "RemoteDeleteLagSegments", "RemoteLogSizeBytes", "RemoteLogMetadataCount",
            ]
        ),
        (
            "kafka.server", "KafkaServer",
            ["BrokerState", "linux-disk-read-bytes", "linux-disk-write-bytes"]
        ),
        (
            "kafka.server", "FetchSessionCache",
            ["NumIncrementalFetchSessions", "NumIncrementalFetchPartitionsCached"]
        ),
        ("kafka.server", "SharePartitionMetrics", ["InFlightMessageCount"]),
        ("kafka.server", "ShareSessionCache", ["ShareSessionsCount"]),
        (
            "kafka.coordinator.transaction", "TransactionMarkerChannelManager",
            ["UnknownDestinationQueueSize"]
        ),
        ("kafka.network", "SocketServer", ["MemoryPoolUsed", "MemoryPoolAvailable"]),
        ("kafka.log", "Log", ["Size", "LogStartOffset", "LogEndOffset"]),
        (
            "kafka.cluster", "Partition",
            ["UnderMinIsr", "AtMinIsr", "UnderReplicated", "ReplicasCount", "InSyncReplicasCount"]
        ),
        (
            "kafka.log", "LogManager",
            [
                "OfflineLogDirectoryCount", "CordonedLogDirectoryCount", "remainingLogsToRecover",
                "remainingSegmentsToRecover",
            ]
        ),
        (
            "kafka.log", "LogCleaner",
            ["cleaner-recopy-percent", "max-clean-time-secs", "max-compaction-delay-secs"]
        ),
        (
            "kafka.log", "LogCleanerManager",
            ["max-dirty-percent", "uncleanable-partitions-count"]
        ),
    ].flatMap { (domain: String, type: String, names: [String]) in
        names.map { MBeanMapping(domain, type, $0, .gauge) }
    }

    /// The meters of `BrokerTopicMetrics`, each with its event type.
    private static let topics: KeyValuePairs<String, String> = [
        "MessagesInPerSec": "messages", "BytesInPerSec": "bytes", "BytesOutPerSec": "bytes",
        "ReplicationBytesInPerSec": "bytes", "ReplicationBytesOutPerSec": "bytes",
        "TotalProduceRequestsPerSec": "requests", "TotalFetchRequestsPerSec": "requests",
        "FailedProduceRequestsPerSec": "requests", "FailedFetchRequestsPerSec": "requests",
        "InvalidMagicNumberRecordsPerSec": "requests",
        "InvalidMessageCrcRecordsPerSec": "requests",
        "InvalidOffsetOrSequenceRecordsPerSec": "requests",
        "RemoteCopyBytesPerSec": "bytes", "RemoteCopyRequestsPerSec": "requests",
        "RemoteCopyErrorsPerSec": "requests", "RemoteFetchBytesPerSec": "bytes",
        "RemoteFetchRequestsPerSec": "requests", "RemoteFetchErrorsPerSec": "requests",
        "RemoteDeleteRequestsPerSec": "requests", "RemoteDeleteErrorsPerSec": "requests",
        "BuildRemoteLogAuxStateRequestsPerSec": "requests",
        "BuildRemoteLogAuxStateErrorsPerSec": "requests",
    ]
    private static let replicas: KeyValuePairs<String, String> = [
        "IsrShrinksPerSec": "shrinks", "IsrExpandsPerSec": "expands",
        "FailedIsrUpdatesPerSec": "failedUpdates",
    ]

    private static func meters(
        _ names: KeyValuePairs<String, String>, of type: String
    ) -> [MBeanMapping] {
        names.map { MBeanMapping("kafka.server", type, $0.key, .meter($0.value)) }
    }

    private static let others: [MBeanMapping] = [
        MBeanMapping(
            "kafka.controller", "ControllerStats", "UncleanLeaderElectionsPerSec",
            .meter("elections")),
        MBeanMapping("kafka.server", "KafkaServer", "ClusterId", .text),
        MBeanMapping(
            "kafka.network", "SocketServer", "NetworkProcessorAvgIdlePercent", .gauge,
            metric: "networkprocessoravgidle_percent"),
        MBeanMapping("kafka.server", "DelayedFetchMetrics", "ExpiresPerSec", .meter("requests")),
        MBeanMapping("kafka.server", "DelayedProduceMetrics", "ExpiresPerSec", .meter("requests")),
        MBeanMapping(
            "kafka.server", "AddPartitionsToTxnManager", "VerificationFailureRate",
            .meter("failures"), metric: "verificationfailure_total"),
        MBeanMapping("kafka.network", "RequestMetrics", "RequestsPerSec", .meter("requests")),
        MBeanMapping("kafka.network", "RequestMetrics", "TotalTimeMs", .histogram),
        MBeanMapping("kafka.log", "LogFlushStats", "LogFlushRateAndTimeMs", .timer),
        MBeanMapping(
            "kafka.server", "ShareGroupMetrics", "RecordAcknowledgementsPerSec", .meter("records")),
        MBeanMapping(
            "kafka.server", "ShareGroupMetrics", "DeadLetterQueueRecordCount", .meter("requests")),
        MBeanMapping(
            "kafka.server", "ShareGroupMetrics", "DeadLetterQueueTotalProduceRequestsPerSec",
            .meter("errors")),
        MBeanMapping(
            "kafka.server", "ShareGroupMetrics", "DeadLetterQueueFailedProduceRequestsPerSec",
            .meter("errors")),
        MBeanMapping(
            "kafka.server", "ShareGroupMetrics", "PartitionLoadTimeMs", .maximum,
            metric: "partitionloadtimems_max"),
        MBeanMapping(
            "kafka.server", "SharePartitionMetrics", "AcquisitionLockTimeoutPerSec",
            .meter("acquisition lock timeout"), metric: "acquisitionlocktimeouts_total"),
        MBeanMapping(
            "kafka.server", "ShareSessionCache", "ShareSessionEvictionsPerSec",
            .meter("evictions")),
    ]
}
