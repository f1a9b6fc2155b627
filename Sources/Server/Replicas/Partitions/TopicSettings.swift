internal import Compression
package import Configuration
package import LogStorage
internal import Model
package import Records

/// The parts of a topic's configuration that a partition uses. Rebuilt whenever the configuration changes.
package struct TopicSettings: Sendable {
    let log: LogConfiguration
    /// `flush.before.ack`: true if records are synced before they are acknowledged. Kafka has no such setting.
    package let flushBeforeAck: Bool
    let minInSync: Int
    /// `flush.messages`: the number of records between two flush points (see `FlushPolicyState`).
    let flushMessages: Int64
    /// `flush.ms`: the longest time that records stay unsynced, or nil for no limit.
    let flushInterval: Duration?
    /// The delay before the files of a deleted segment are removed (`file.delete.delay.ms`).
    let deleteDelay: Duration
    /// The compaction settings, or nil if the topic is not compacted.
    package let cleaning: CleanerConfig?
    /// False if `cleanup.policy` is `compact` alone, in which case DeleteRecords is rejected.
    let mayDeleteRecords: Bool
    /// The replicas whose replication traffic is throttled on the leader side (KIP-73).
    let throttledLeaders: ThrottledReplicas
    let throttledFollowers: ThrottledReplicas
    /// The schemas that the topic accepts, or nil if it does not validate schema IDs.
    let schemas: TopicSchemaVerifier?
    /// The tiered storage settings, or nil if the topic is not tiered.
    package internal(set) var tiering: TieringConfiguration?
    private let validation: BatchValidationConfig

    init(_ topic: TopicConfiguration, producerExpiration: Duration, schemas: TopicSchemaVerifier?) {
        self.schemas = schemas
        var log = LogConfiguration()
        log.segmentBytes = topic.segmentBytes
        log.segmentAge = topic.segmentAge
        log.segmentJitter = topic.segmentJitter
        log.indexIntervalBytes = topic.indexIntervalBytes
        log.segmentIndexBytes = topic.indexBytes
        log.preallocates = topic.preallocates
        log.producerExpiration = producerExpiration
        // Retention by age and size applies only if `cleanup.policy` includes `delete`.
        log.retentionAge = topic.hasDeletePolicy ? topic.retention : nil
        log.retentionBytes = topic.hasDeletePolicy ? topic.retentionBytes.map(Int64.init) : nil
        log.compactionLagMax = topic.isCompacted ? topic.compactionLagMax : nil
        self.log = log
        flushBeforeAck = topic.flushBeforeAck
        flushMessages = topic.flushMessages
        flushInterval = topic.flushInterval
        minInSync = topic.minInSyncReplicas
        deleteDelay = topic.fileDeleteDelay
        cleaning = topic.isCompacted ? CleanerConfig(of: topic) : nil
        mayDeleteRecords = topic.hasDeletePolicy || !topic.isCompacted
        throttledLeaders = topic.throttledLeaders
        throttledFollowers = topic.throttledFollowers
        tiering = topic.tiering
        validation = BatchValidationConfig(of: topic)
    }

    var timestampType: TimestampType { validation.timestampType }

    /// Returns the batch validation rules for a Produce request of `version`.
    package func validation(produceVersion version: Int16) -> BatchValidationConfig {
        var rules = validation
        rules.isZstdAllowed = version >= 7
        return rules
    }
}

extension TopicConfiguration {
    /// The longest time that a record may stay uncompacted (`max.compaction.lag.ms`), or nil for no limit.
    fileprivate var compactionLagMax: Duration? {
        maxCompactionLag.inMilliseconds == .max ? nil : maxCompactionLag
    }
}

extension CleanerConfig {
    fileprivate init(of topic: TopicConfiguration) {
        self.init()
        minCleanableRatio = topic.minCleanableRatio
        minCompactionLag = topic.minCompactionLag
        maxCompactionLag = topic.compactionLagMax
        deleteRetention = topic.deleteRetention
    }
}

extension BatchValidationConfig {
    /// Creates the batch validation rules from a topic's configuration.
    fileprivate init(of topic: TopicConfiguration) {
        self.init()
        sizeMax = topic.maxMessageBytes
        segmentBytes = topic.segmentBatchMax
        isCompacted = topic.isCompacted
        timestampType = topic.timestampType == .logAppendTime ? .logAppendTime : .createTime
        timestampBeforeMax = topic.timestampBeforeMax
        timestampAfterMax = topic.timestampAfterMax
        restoringProducerID = topic.restoringProducerID
        switch topic.compression {
        case .producer: compressionPolicy = .asProduced
        case .uncompressed: compressionPolicy = .recompressed(.none, level: nil)
        case .gzip: compressionPolicy = .recompressed(.gzip, level: topic.gzipLevel)
        case .snappy: compressionPolicy = .recompressed(.snappy, level: nil)
        case .lz4: compressionPolicy = .recompressed(.lz4, level: topic.lz4Level)
        case .zstd: compressionPolicy = .recompressed(.zstd, level: topic.zstdLevel)
        }
    }
}
