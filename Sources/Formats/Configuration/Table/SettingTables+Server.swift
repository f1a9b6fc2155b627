extension SettingTables {
    /// General server settings.
    @_optimize(none) static var server: [Setting] {
        [
            .string(
                "authorizer.class.name", "",
                "Authorizer class. Set it to "
                    + "org.apache.kafka.metadata.authorizer.StandardAuthorizer to enforce ACLs."),
            .int(
                "background.threads", 10, valid: .atLeast(1), update: .clusterWide,
                "Number of background threads in Kafka. Accepted, but has no effect."),
            .int("broker.id", -1, "Old name of node.id."),
            .string(
                "broker.rack", nil,
                "Rack or zone of this broker, used for replica placement and for fetching from "
                    + "the closest replica."),
            .int(
                "compression.gzip.level", -1, valid: .within(1...9, or: -1), update: .clusterWide,
                "Compression level for gzip, or -1 for the library's default."),
            .int(
                "compression.lz4.level", 9, valid: .within(1...17), update: .clusterWide,
                "Compression level for lz4."),
            .string(
                "compression.type", "producer",
                valid: .oneOf(["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
                update: .clusterWide,
                "Compression codec of stored batches. The value producer keeps the producer's codec."
            ),
            .int(
                "compression.zstd.level", 3, valid: .within(-131_072...22), update: .clusterWide,
                "Compression level for zstd."),
            .list(
                "config.providers", "", valid: .listOfNonEmpty, update: .clusterWide,
                "Providers of ${provider:path:key} in values."),
            .boolean(
                "controlled.shutdown.enable", true,
                "Whether a broker transfers partition leadership before it shuts down."),
            .boolean("delete.topic.enable", true, "Whether topics may be deleted."),
            .long(
                "deleted.topic.retention.ms", 86_400_000, valid: .atLeast(0), update: .clusterWide,
                "Martlet only. How long a deleted topic can be undeleted, or 0 to delete topics "
                    + "permanently. The active controller's value applies."),
            .list(
                "early.start.listeners", nil, valid: .listOfNonEmpty,
                "Controller listeners that accept connections before the authorizer has loaded the ACLs. "
                    + "Defaults to all of them. Broker listeners always wait for the metadata."),
            .int(
                "fetch.max.bytes", 57_671_680, valid: .atLeast(1024),
                "Maximum size of a fetch response. The first batch is returned even if it is larger."
            ),
            .int(
                "max.incremental.fetch.session.cache.slots", 1000, valid: .atLeast(0),
                "Maximum number of incremental fetch sessions of consumers."),
            .int(
                "max.request.partition.size.limit", 2000, valid: .atLeast(1),
                "Maximum number of partitions in a DescribeTopicPartitions response."),
            .int(
                "message.max.bytes", 1_048_588, valid: .atLeast(0), update: .clusterWide,
                "Maximum size of a record batch."),
            .int(
                "num.event.loops", nil, valid: .within(1...256),
                "Martlet only. Number of event loops that serve clients and own partitions. Defaults "
                    + "to the number of processors, but at least 2 and at most 8. A memory limit can "
                    + "lower the number."),
            .int(
                "num.io.threads", 8, valid: .atLeast(1), update: .clusterWide,
                "Number of request handler threads in Kafka. Martlet accepts it, but handles "
                    + "requests on its event loops."),
            .int(
                "num.replica.alter.log.dirs.threads", nil,
                "Number of threads that move replicas between directories."),
            .int(
                "request.timeout.ms", 30_000,
                "Timeout for this broker's requests to other nodes."),
            .long(
                "socket.connection.setup.timeout.max.ms", 30_000,
                "Maximum timeout for establishing a connection."),
            .long(
                "socket.connection.setup.timeout.ms", 10_000,
                "Initial timeout for establishing a connection."),
            .boolean(
                "unstable.api.versions.enable", false, isInternal: true,
                "Whether unstable API versions are enabled."),
            .boolean(
                "unstable.feature.versions.enable", false, isInternal: true,
                "Whether unstable feature versions are enabled."),
        ]
    }
}
