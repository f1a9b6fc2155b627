extension SettingTables {
    /// The broker settings for tiered storage.
    @_optimize(none) static var tiered: [Setting] {
        [
            .long(
                "log.local.retention.bytes", -2, valid: .atLeast(-2), update: .clusterWide,
                "Local retention size of a tiered partition, or -2 to use retention.bytes."),
            .long(
                "log.local.retention.ms", -2, valid: .atLeast(-2), update: .clusterWide,
                "Local retention time of a tiered partition, or -2 to use retention.ms."),
            .long(
                "log.remote.copy.lag.bytes", -1, valid: .atLeast(-1), update: .clusterWide,
                "Lag in bytes after which a segment is copied to tiered storage."),
            .long(
                "log.remote.copy.lag.ms", 0, valid: .atLeast(-1), update: .clusterWide,
                "Delay after which a segment is copied to tiered storage."),
            .int(
                "remote.fetch.max.wait.ms", 500, valid: .atLeast(1), update: .clusterWide,
                "How long a fetch may wait for tiered storage in Kafka. It has no effect in Martlet."
            ),
            .long(
                "remote.list.offsets.request.timeout.ms", 30_000, valid: .atLeast(1),
                update: .clusterWide,
                "Timeout for a ListOffsets lookup in tiered storage."),
            .long(
                "remote.log.delete.delay.ms", 86_400_000, valid: .atLeast(0), update: .clusterWide,
                "Martlet only. How long the objects of a deleted remote segment stay in the bucket. "
                    + "If only `log.segment.delete.delay.ms` is set, that value applies."),
            .long(
                "remote.log.index.file.cache.total.size.bytes", 1_073_741_824, valid: .atLeast(1),
                update: .clusterWide,
                "Size of Kafka's cache of remote index files. It has no effect in Martlet."),
            .long(
                "remote.log.index.file.cache.ttl.ms", 900_000, valid: .atLeast(-1),
                isInternal: true,
                "How long an unused remote index file stays cached."),
            .int(
                "remote.log.manager.copier.thread.pool.size", 10, valid: .atLeast(1),
                update: .clusterWide,
                "Maximum number of threads that upload segments to tiered storage."
            ),
            .long(
                "remote.log.manager.copy.max.bytes.per.second", .max, valid: .atLeast(1),
                update: .clusterWide,
                "Maximum rate of copies to tiered storage."),
            .int(
                "remote.log.manager.copy.quota.window.num", 11, valid: .atLeast(1),
                "Number of samples for the remote copy quota."),
            .int(
                "remote.log.manager.copy.quota.window.size.seconds", 1, valid: .atLeast(1),
                "Time span of each sample for the remote copy quota."),
            .int(
                "remote.log.manager.expiration.thread.pool.size", 10, valid: .atLeast(1),
                update: .clusterWide,
                "Number of tiered segments that are deleted at the same time."),
            .long(
                "remote.log.manager.fetch.max.bytes.per.second", .max, valid: .atLeast(1),
                update: .clusterWide,
                "Maximum rate of reads from tiered storage."),
            .int(
                "remote.log.manager.fetch.quota.window.num", 11, valid: .atLeast(1),
                "Number of samples for the remote fetch quota."),
            .int(
                "remote.log.manager.fetch.quota.window.size.seconds", 1, valid: .atLeast(1),
                "Time span of each sample for the remote fetch quota."),
            .int(
                "remote.log.manager.follower.thread.pool.size", 2, valid: .atLeast(1),
                update: .clusterWide,
                "Number of threads for tiered storage tasks on Kafka's followers. It has no effect in Martlet."
            ),
            .long(
                "remote.log.manager.task.interval.ms", 30_000, valid: .atLeast(1),
                "How often tiered storage tasks run."),
            .long(
                "remote.log.manager.task.retry.backoff.max.ms", 30_000, valid: .atLeast(1),
                isInternal: true,
                "Maximum backoff before a failed tiered storage task is retried."),
            .long(
                "remote.log.manager.task.retry.backoff.ms", 500, valid: .atLeast(1),
                isInternal: true,
                "Initial backoff before a failed tiered storage task is retried."),
            .double(
                "remote.log.manager.task.retry.jitter", 0.2, valid: .fraction(0...0.5),
                isInternal: true,
                "Jitter of the retry backoff of tiered storage tasks."),
            .int(
                "remote.log.manager.thread.pool.size", 2, valid: .atLeast(1),
                "Number of threads that schedule tiered storage tasks."),
            .int(
                "remote.log.metadata.custom.metadata.max.bytes", 128, valid: .atLeast(0),
                "Maximum size of the custom metadata of a remote segment."),
            .string(
                "remote.log.metadata.manager.class.name",
                "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
                valid: .notBlank,
                "RemoteLogMetadataManager implementation class."),
            .string(
                "remote.log.metadata.manager.class.path", nil,
                "Class path of the RemoteLogMetadataManager."),
            .string(
                "remote.log.metadata.manager.impl.prefix", "rlmm.config.", valid: .notBlank,
                "Prefix of the settings passed to the RemoteLogMetadataManager."),
            .string(
                "remote.log.metadata.manager.listener.name", nil, valid: .notBlank,
                "Listener that the RemoteLogMetadataManager uses to connect to brokers."),
            .long(
                "remote.log.reader.cache.bytes", 268_435_456, valid: .atLeast(1_048_576),
                "Martlet only. Memory for the records and indexes that are read from tiered storage. "
                    + "A memory limit lowers it to an eighth of the limit."),
            .int(
                "remote.log.reader.max.pending.tasks", 100, valid: .atLeast(1),
                "Maximum number of queued reads from tiered storage."),
            .int(
                "remote.log.reader.threads", 10, valid: .atLeast(1), update: .clusterWide,
                "Number of threads that read from tiered storage."
            ),
            .boolean(
                "remote.log.storage.auto.take.over.enable", true, update: .clusterWide,
                "Martlet only. Whether the cluster resumes its uploads and deletions by itself after all brokers "
                    + "were rebooted or moved. If false, a copy of the cluster never takes over from a stopped "
                    + "original."),
            .string(
                "remote.log.storage.manager.class.name", nil, valid: .notBlank,
                "RemoteStorageManager implementation class."),
            .string(
                "remote.log.storage.manager.class.path", nil,
                "Class path of the RemoteStorageManager."),
            .string(
                "remote.log.storage.manager.impl.prefix", "rsm.config.", valid: .notBlank,
                "Prefix of the settings passed to the RemoteStorageManager."),
            .boolean(
                "remote.log.storage.read.only", false, update: .clusterWide,
                "Martlet only. Whether the brokers must not write or delete any object."),
            .boolean(
                "remote.log.storage.system.enable", false,
                "Whether tiered storage is enabled on the broker."),
            .string(
                "remote.log.storage.url", nil, valid: .notBlank,
                "Martlet only. Enables tiered storage in s3://bucket/prefix or file:///path."),
        ]
    }
}
