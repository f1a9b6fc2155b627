internal import Bytes
internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
public import ServerCore
internal import Synchronization
internal import Telemetry

/// The broker's in-memory copy of `__remote_log_metadata`, with methods that append to the topic (Kafka's
/// `TopicBasedRemoteLogMetadataManager`). Every broker replays all partitions of the topic.
final class RemoteMetadataStore: RemoteLogMetadataListener {
    typealias Completion = (RemoteLogFailure?) -> Void

    private let client: any RemoteLogMetadataClient
    private let log: Log
    private let cache = Mutex(RemoteLogMetadataCache())
    private let isStarted = Mutex(false)
    private let lossCause = Mutex<String?>(nil)

    init(_ client: any RemoteLogMetadataClient, log: Log) {
        (self.client, self.log) = (client, log)
    }

    /// The failure that reports lost records in the metadata topic, or nil if no loss was detected. After a loss, the
    /// broker neither uploads nor deletes segments.
    var loss: RemoteLogFailure? {
        lossCause.withLock { $0 }.map { RemoteLogFailure(.metadata, $0) }
    }

    var partitions: [PartitionKey] { cache.withLock { $0 }.partitions }

    subscript(key: PartitionKey) -> RemoteSegmentList? { cache.withLock { $0[key] } }

    /// Starts to read the metadata topic. Later calls have no effect.
    func start(in context: ShardContext) {
        isStarted.withLock { isStarted in
            guard !isStarted else { return }
            isStarted = true
            let listener = context.node.remoteLogMetadataListener
            client.start(
                brokers: context.image.allBrokers.compactMap { $0.endpoint(of: listener) },
                listener: self)
        }
    }

    func close() { client.close() }

    /// Calls `then` on the loop of `context` once the broker has replayed all metadata that the partition had before
    /// this call.
    func catchUp(_ key: PartitionKey, in context: ShardContext, then: @escaping Completion) {
        start(in: context)
        client.catchUp(
            key: RemoteLogMetadataTopic.partitioningKey(of: key),
            completion: completion(in: context, then))
    }

    /// Appends the changes to the metadata topic. Calls `then` on the loop of `context` after the broker has read the
    /// changes back from the topic, or after a failure.
    ///
    /// - Parameter logStart: The log start offset to record together with the changes. If an offset is given, every
    ///   change must be an `updated` change.
    func append(
        _ changes: [RemoteLogEvent.Change], of name: RemotePartitionName,
        logStart: RecordedLogStart? = nil, in context: ShardContext,
        then: @escaping Completion
    ) {
        guard !changes.isEmpty, loss == nil else { return then(loss) }
        do {
            let values = try changes.map {
                try RemoteLogEvent($0, topic: name.topic, partition: name.key, logStart: logStart)
                    .encoded(by: context.nodeID, at: context.loop.wallTime)
            }
            client.append(
                values, key: RemoteLogMetadataTopic.partitioningKey(of: name.key),
                completion: completion(in: context, then))
        } catch {
            then(RemoteLogFailure(.metadata, "A metadata record cannot be encoded: \(error)"))
        }
    }

    /// Adds `tokens` to the cluster config `remote.log.storage.owner.tokens`, or removes them from that config. Calls
    /// `then` on the event loop of `context`.
    ///
    /// A token is a random value that proves that this cluster owns the tiered storage bucket. The bucket stores the
    /// current token. The cluster may modify the bucket only if the config contains the same token.
    func changeOwnerTokens(
        _ operation: ListConfigOperation, _ tokens: [String], in context: ShardContext,
        then: @escaping Completion
    ) {
        let name = BucketOwner.tokensConfigName
        let resume = context.callback { (cause: String?) in
            then(
                cause.map {
                    RemoteLogFailure(.metadata, "The config \(name) cannot be changed: \($0)")
                })
        }
        client.changeClusterConfig(name, operation, tokens, completion: resume)
    }

    private func completion(in context: ShardContext, _ then: @escaping Completion)
        -> RemoteLogMetadataClient.Completion
    {
        context.callback { [self] (cause: String?) in
            let topic = RemoteLogMetadataTopic.name
            then(
                loss ?? cause.map { RemoteLogFailure(.metadata, "\(topic) is unavailable: \($0)") })
        }
    }

    func received(_ value: SharedBytes) {
        do throws(DecodeError) {
            guard let event = try RemoteLogEvent(decoding: value) else { return }
            cache.withLock { _ = $0.apply(event) }
        } catch {
            // Stopping here would let one foreign record end tiered storage permanently. If the record described a
            // segment, the replicas find the gap in their remote offsets, and keep that segment's objects.
            log.write(.error, "remoteLogMetadataSkipped", peer: "metadata", ["cause": error])
        }
    }

    func recordsLost(cause: String) {
        let message =
            "\(RemoteLogMetadataTopic.name) has lost records, so this broker no longer uploads or "
            + "deletes segments. \(cause) To fix this, \(Remedy.restartAndRebuildRemoteIndex)"
        lossCause.withLock { $0 = message }
        log.write(.error, "remoteLogMetadataLost", peer: "metadata", ["cause": message])
    }
}

extension Node {
    /// The name of the listener through which the broker reaches `__remote_log_metadata`.
    public var remoteLogMetadataListener: String {
        configuration.settings.text("remote.log.metadata.manager.listener.name")?.uppercased()
            ?? configuration.interBrokerListener
    }
}
