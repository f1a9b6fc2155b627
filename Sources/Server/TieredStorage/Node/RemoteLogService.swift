internal import Bytes
internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
package import ServerCore
internal import Telemetry

/// The state of tiered storage that all event loops of a broker share.
package final class RemoteLogService: Sendable {
    let storage: RemoteStorageManager
    let metadata: RemoteMetadataStore
    let readCache: RemoteReadCache
    /// The number of blocks that read-ahead downloads with one request.
    let readAheadGroupBlocks: Int
    let ownership: BucketOwnership
    /// The rate limiters for `remote.log.manager.copy.max.bytes.per.second` and
    /// `remote.log.manager.fetch.max.bytes.per.second`.
    let copyQuota = IOThrottler()
    let fetchQuota = IOThrottler()
    private let resizeThreadPools: @Sendable (_ readThreads: Int, _ writeThreads: Int) -> Void

    package init(_ backend: TieredStorageBackend, node: Node) {
        storage = backend.storage
        resizeThreadPools = backend.resizeThreadPools
        readAheadGroupBlocks = backend.prefersLargeReads ? 4 : 1
        metadata = RemoteMetadataStore(backend.makeMetadataClient(node), log: node.log)
        ownership = BucketOwnership(
            of: backend.storage, metadata: metadata, location: backend.brokerLocation)
        let settings = node.configuration.settings
        readCache = RemoteReadCache(
            bytesMax: min(
                settings.int("remote.log.reader.cache.bytes"), (node.memory.limit ?? .max) / 8),
            blockBytesMax: backend.blockBytesMax,
            readerCount: settings.int("remote.log.reader.threads"),
            queuedLoadsMax: settings.int("remote.log.reader.max.pending.tasks"),
            gauge: node.metrics.gauge(MetricCatalog.remoteReadCacheBytes))
    }

    /// Resizes the object store's thread pools to the current values of `remote.log.reader.threads` and
    /// `remote.log.manager.copier.thread.pool.size`. Both settings are dynamic broker configs.
    func applyThreadCounts(of settings: BrokerSettings) {
        let readerCount = settings.int("remote.log.reader.threads")
        readCache.setReaderCount(readerCount)
        resizeThreadPools(readerCount, settings.int("remote.log.manager.copier.thread.pool.size"))
    }

    /// Closes the connections of the metadata topic's client.
    package func close() { metadata.close() }
}

extension ShardContext {
    /// Returns a function that can be called on any thread, and that runs `body` on this shard's event loop. `body`
    /// does not run if the shard has closed its logs in the meantime.
    func callback<Value: Sendable>(_ body: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
        let bound = LoopBound((context: self, body: body), on: loop)
        return { value in bound.post { if !$0.context.isClosed { $0.body(value) } } }
    }

    /// Records `bytes` against `quota`, whose rate in bytes per second is the value of the broker setting `name`.
    /// Returns the time at which the caller may continue.
    func throttle(_ bytes: Int, by quota: IOThrottler, rate name: String) -> Instant {
        let rate = brokerSettings.int(name)
        return rate == .max ? loop.now : quota.recordBytes(bytes, at: loop.now, rate: Double(rate))
    }
}

extension RemoteLogFailure {
    init(_ error: RemoteStorageError) {
        switch error {
        case .store(let cause): self.init(.store(cause.kind), error.description)
        case .corrupt: self.init(.corrupt, error.description)
        case .encryption: self.init(.encryption, error.description)
        }
    }

    /// The level at which this failure is logged. A failure that needs an operator's action is logged as an error.
    var logLevel: LogLevel {
        switch cause {
        case .store(let kind):
            [.accessDenied, .missingCredentials, .noSuchBucket].contains(kind) ? .error : .warn
        case .corrupt, .encryption, .foreignBucket: .error
        case .metadata, .localLog, .unconfirmedOwner: .warn
        }
    }

    /// The fields of the log line that reports this failure.
    func logFields(operation: String, partition: TopicPartition) -> LogFields {
        [
            "operation": operation, "partition": partition, "cause": description,
            "remedy": Remedy.forRemoteFailure(cause: cause.name, in: partition.topic).text,
        ]
    }
}

/// The topic name, topic ID and index of a partition. These values identify the partition in object keys and in
/// metadata records.
struct RemotePartitionName: Sendable {
    let topic: Identifier
    let key: PartitionKey

    func objects(of segment: RemoteSegmentMetadata) -> RemoteSegment {
        RemoteSegment(name: name(of: segment), customMetadata: segment.customMetadata)
    }

    func name(of segment: RemoteSegmentMetadata) -> RemoteSegmentName {
        RemoteSegmentName(
            topic: topic.text, topicID: key.topicID.uuid, partition: key.partition,
            startOffset: segment.startOffset, segmentID: segment.id)
    }
}
