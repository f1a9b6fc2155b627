/// The mapping from Kafka's Java class names to tools, for scripts that call `kafka-run-class.sh`.
enum JavaClassName {
    private static let tools = [
        "AclCommand": "acls",
        "BrokerApiVersionsCommand": "broker-api-versions",
        "ClientMetricsCommand": "client-metrics", "ClusterTool": "cluster",
        "DelegationTokenCommand": "delegation-tokens",
        "ConfigCommand": "configs", "ConsoleConsumer": "console-consumer",
        "ConsoleProducer": "console-producer", "ConsumerGroupCommand": "consumer-groups",
        "ConsumerPerformance": "consumer-perf-test", "DeleteRecordsCommand": "delete-records",
        "DumpLogSegments": "dump-log", "EndToEndLatency": "e2e-latency",
        "FeatureCommand": "features", "GetOffsetShell": "get-offsets", "GroupsCommand": "groups",
        "Kafka": "server-start", "LeaderElectionCommand": "leader-election",
        "LogDirsCommand": "log-dirs", "MetadataQuorumCommand": "metadata-quorum",
        "MetadataShell": "metadata-shell", "ProducerPerformance": "producer-perf-test",
        "ReassignPartitionsCommand": "reassign-partitions", "ReplicaVerificationTool": "verify",
        "ConsoleShareConsumer": "console-share-consumer",
        "ShareConsumerPerformance": "share-consumer-perf-test",
        "ShareGroupCommand": "share-groups",
        "StorageTool": "storage", "StreamsResetter": "streams-application-reset",
        "TopicCommand": "topics", "TransactionsCommand": "transactions",
        "VerifiableConsumer": "verifiable-consumer",
        "VerifiableProducer": "verifiable-producer",
        "VerifiableShareConsumer": "verifiable-share-consumer",
        "JmxTool": "jmx", "StreamsGroupCommand": "streams-groups",
        "ConnectDistributed": "connect-distributed", "ConnectStandalone": "connect-standalone",
        "MirrorMaker": "connect-mirror-maker", "ConnectPluginPath": "connect-plugin-path",
        "ConnectInternalTopics": "connect-internal-topics", "Trogdor": "trogdor",
    ]

    /// Returns true if a Java class name maps to the tool.
    static func hasClassName(_ tool: String) -> Bool { tools.values.contains(tool) }

    /// Parses the arguments of `run-class` into a tool name and the tool's arguments. JVM options before the class name
    /// are ignored.
    static func tool(_ words: [String]) -> (name: String, arguments: [String])? {
        let rest = words.drop { $0.hasPrefix("-") }
        guard let name = rest.first else { return nil }
        let tool = name.split(separator: ".").last.flatMap { tools[String($0)] }
        return (tool ?? name, Array(rest.dropFirst()))
    }
}
