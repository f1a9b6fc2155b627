extension TopicConfiguration {
    /// Creates a topic's effective configuration. Unknown or invalid overrides, which another version may have stored,
    /// are ignored.
    public init(overrides: [String: String], broker: BrokerSettings) {
        let values = TopicSettingReader(overrides: overrides, broker: broker)
        let policy = SettingKind.entries(values.text("cleanup.policy"))
        isCompacted = policy.contains("compact")
        hasDeletePolicy = policy.contains("delete")
        compression = Compression(rawValue: values.text("compression.type")) ?? .producer
        gzipLevel = values.int("compression.gzip.level")
        lz4Level = values.int("compression.lz4.level")
        zstdLevel = values.int("compression.zstd.level")
        deleteRetention = values.duration("delete.retention.ms")
        fileDeleteDelay = values.duration("file.delete.delay.ms")
        flushBeforeAck = values.flag("flush.before.ack")
        flushMessages = Int64(values.int("flush.messages"))
        let flush = values.int("flush.ms")
        flushInterval = flush == .max ? nil : .milliseconds(flush)
        indexIntervalBytes = values.int("index.interval.bytes")
        maxMessageBytes = values.int("max.message.bytes")
        timestampType =
            TimestampType(rawValue: values.text("message.timestamp.type")) ?? .createTime
        timestampAfterMax = values.duration("message.timestamp.after.max.ms")
        timestampBeforeMax = values.duration("message.timestamp.before.max.ms")
        minCleanableRatio = Double(values.text("min.cleanable.dirty.ratio")) ?? 0.5
        minCompactionLag = values.duration("min.compaction.lag.ms")
        maxCompactionLag = values.duration("max.compaction.lag.ms")
        minInSyncReplicas = values.int("min.insync.replicas")
        preallocates = values.flag("preallocate")
        restoringProducerID = overrides[RestoreSettings.producerName].flatMap { Int64($0.trimmed) }
            .flatMap { $0 >= 0 ? $0 : nil }
        let size = values.int("retention.bytes")
        retentionBytes = size < 0 ? nil : size
        let age = values.int("retention.ms")
        retention = age < 0 ? nil : .milliseconds(age)
        schemaValidation = SchemaValidation(overrides: overrides)
        segmentBatchMax = values.int("segment.bytes")
        let internalSize = overrides["internal.segment.bytes"].flatMap { Int32($0.trimmed) }
        segmentBytes = internalSize.flatMap { $0 > 0 ? Int($0) : nil } ?? segmentBatchMax
        indexBytes = values.int("segment.index.bytes")
        throttledLeaders = values.throttled("leader.replication.throttled.replicas")
        throttledFollowers = values.throttled("follower.replication.throttled.replicas")
        segmentJitter = values.duration("segment.jitter.ms")
        segmentAge = values.duration("segment.ms")
        allowsUncleanElection = values.flag("unclean.leader.election.enable")
        tiering = values.overridesFlag("remote.storage.enable") ? values.tiering : nil
    }

    /// A reader that looks up the values of a topic's settings by name.
    private struct TopicSettingReader {
        let overrides: [String: String]
        let broker: BrokerSettings

        /// Returns the topic's list of throttled leader or follower replicas. Neither setting has a broker-level
        /// default.
        func throttled(_ name: String) -> ThrottledReplicas {
            guard let setting = SettingTables.topic(name) else {
                preconditionFailure("\(name) must be a topic setting")
            }
            guard let own = overrides[name].flatMap(setting.canonical)
            else { return .none }
            return ThrottledReplicas(own)
        }

        func text(_ name: String) -> String {
            guard let setting = SettingTables.topic(name), let brokerName = setting.brokerName
            else {
                preconditionFailure("\(name) must be a topic setting with a broker default")
            }
            if let own = overrides[name].flatMap(setting.canonical) {
                return own
            }
            guard let value = broker.text(brokerName) else {
                preconditionFailure("\(brokerName) must have a default")
            }
            return value
        }

        func int(_ name: String) -> Int {
            guard let value = Int(text(name)) else {
                preconditionFailure("\(name) must be an integer")
            }
            return value
        }

        /// Returns true if the topic enables a setting that has no broker-level default.
        func overridesFlag(_ name: String) -> Bool {
            overrides[name].flatMap { SettingTables.topic(name)?.canonical($0) } == "true"
        }

        var tiering: TieringConfiguration {
            /// Returns the value of the setting `name`, or `fallback` if the setting has the special value `reference`.
            func limit(_ name: String, reference: Int, fallback: Int64?) -> Int64? {
                let value = int(name) == reference ? fallback ?? -1 : Int64(int(name))
                return value < 0 ? nil : value
            }
            let age = limit(
                "local.retention.ms", reference: -2, fallback: Int64(int("retention.ms")))
            let size = limit(
                "local.retention.bytes", reference: -2, fallback: Int64(int("retention.bytes")))
            var tiering = TieringConfiguration()
            tiering.localRetention = age.map { .milliseconds($0) }
            tiering.localRetentionBytes = size
            tiering.isCopyDisabled = overridesFlag("remote.log.copy.disable")
            tiering.copyLag = limit("remote.copy.lag.ms", reference: -1, fallback: age).map {
                .milliseconds($0)
            }
            tiering.copyLagBytes = limit("remote.copy.lag.bytes", reference: -1, fallback: size)
            return tiering
        }

        func flag(_ name: String) -> Bool { text(name) == "true" }
        func duration(_ name: String) -> Duration { .milliseconds(int(name)) }
    }
}
