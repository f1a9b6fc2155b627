internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectWorker
internal import InternalRecords
internal import Model

/// A reader of the whole offset-syncs or checkpoints topic. The reader skips malformed records with a warning.
final class InternalTopicReader<Record: MirrorRecord> {
    /// How long `readToEnd` waits for further records before it fails.
    private static var stallTimeout: Duration { .seconds(60) }

    private let partition: TopicPartition
    private let cluster: MirrorCluster
    private let consumer: TaskConsumer
    private let context: any PluginContext

    init(_ topic: Identifier, in cluster: MirrorCluster, context: any PluginContext)
        throws(ConnectError)
    {
        (partition, self.cluster, self.context) = (TopicPartition(topic, 0), cluster, context)
        consumer = try cluster.makeConsumer("\(topic)-consumer") {
            ($0.offsetReset, $0.isolationLevel) = (.earliest, .readCommitted)
        }
        consumer.assign([(partition, .reset(.earliest))])
    }

    deinit { consumer.close(within: .zero) }

    /// Passes the next records to `receive`. Waits for up to `timeout` if there are none.
    func poll(for timeout: Duration, _ receive: (Record) -> Void) throws(ConnectError) {
        var (malformed, lastProblem) = (0, "")
        let chunks = try consumer.pollChunks(
            from: cluster, for: timeout, context,
            onNotice: { $0.log(as: "source", to: context.log) })
        for chunk in chunks {
            try chunk.readRecords(from: cluster) { record in
                do { receive(try Record(key: record.key, value: record.value)) } catch {
                    (malformed, lastProblem) = (
                        malformed + 1, "offset \(record.offset.rawValue): \(error)"
                    )
                }
            }
        }
        guard malformed > 0 else { return }
        context.log.warn(
            "internalRecordsIgnored",
            ["topic": partition.topic, "count": malformed, "cause": lastProblem])
    }

    /// Passes all records up to the current end offset to `receive`. A missing topic counts as empty.
    func readToEnd(_ receive: (Record) -> Void) throws(ConnectError) {
        let end: Offset = try cluster.perform("read topic \(partition.topic)") {
            [partition] admin in
            let result = try await admin.listOffsets(
                [(partition, .latest)], isolation: .readCommitted)
            // A missing permission is ignored here, because the consumer reports it when it fetches.
            if case .failure(.rejected(let code, _)) = result.first?.result,
                code == .unknownTopicOrPartition || code == .topicAuthorizationFailed
            {
                return .zero
            }
            return try result.first?.result.get().offset ?? .zero
        }
        var progress = (position: Offset.zero, time: context.uptime)
        while progress.position < end {
            guard context.uptime - progress.time < Self.stallTimeout else {
                throw ConnectError(
                    .failed, "The worker could not read \(partition) in cluster \(cluster.alias).",
                    remedy: "Check that the partition has a leader.")
            }
            try poll(for: .milliseconds(100), receive)
            try context.interruption.check()
            let position = try consumer.position(of: partition) ?? .zero
            if position > progress.position { progress = (position, context.uptime) }
        }
    }
}

extension TaskConsumer {
    /// The maximum number of tolerated errors that one call of `pollChunks` skips.
    private static let skippedErrorsMax = 10_000

    /// Returns fetched data, which is empty after `timeout` or an interruption.
    ///
    /// - Parameter tolerates: Returns true for an error that this method skips, so that other partitions still deliver
    ///   data. The consumer returns errors before data, and keeps retrying the partitions that have failed.
    func pollChunks(
        from cluster: MirrorCluster, for timeout: Duration, _ context: any PluginContext,
        onNotice: (ConsumerNotice) -> Void, tolerates: (ClientError) -> Bool = { _ in false }
    ) throws(ConnectError) -> [FetchedChunk] {
        func nextEvent(within timeout: Duration) throws(ConnectError) -> Event {
            try poll(for: timeout, takesRecords: true, context.interruption, onNotice: onNotice)
        }
        var event = try nextEvent(within: timeout)
        for _ in 0..<Self.skippedErrorsMax {
            guard case .failed(let error) = event, tolerates(error) else { break }
            event = try nextEvent(within: .zero)
        }
        switch event {
        case .chunks(let chunks): return chunks
        case .rebalance: return []
        case .failed(.offsetOutOfRange(let partition, let offset)):
            throw ConnectError(
                .fatal,
                "Cluster \(cluster.alias) no longer has offset \(offset.rawValue) of \(partition), which is "
                    + "the next offset to mirror.",
                remedy:
                    "To continue without the deleted records, set the consumer's auto.offset.reset to earliest."
            )
        case .failed(.topicRecreated(let partition)):
            throw ConnectError(
                .fatal,
                "Topic \(partition.topic) was deleted and created again in cluster \(cluster.alias). "
                    + "The old topic's last "
                    + "records may not have been mirrored.",
                remedy: "To mirror the new topic, set the consumer's auto.offset.reset to earliest."
            )
        case .failed(let error):
            throw ConnectError(
                .retriable, "The worker could not read from cluster \(cluster.alias): \(error)")
        }
    }
}

extension FetchedChunk {
    /// Decodes the fetched records. After an error the task must restart, because the consumer has moved past them.
    func readRecords(from cluster: MirrorCluster, _ body: (ConsumerRecord) -> Void)
        throws(ConnectError)
    {
        do { try forEachRecord(body) } catch {
            throw .failed("read from cluster \(cluster.alias)", error)
        }
    }
}

extension MirrorRecord {
    /// Returns the record for the worker to write to partition 0 of `topic`. The record's source offset is always 0.
    func sourceRecord(in topic: Identifier, of partition: SourcePartition, at time: Int64)
        throws(ConnectError) -> SourceRecord
    {
        do {
            let (key, value) = try encoded()
            let record = ConnectRecord(
                topic: topic.text, partition: 0, key: SchemaAndValue(.bytes, .bytes(key.array)),
                value: SchemaAndValue(.bytes, .bytes(value.array)), timestamp: time)
            return SourceRecord(
                sourcePartition: partition, sourceOffset: ["offset": .int64(0)], record: record)
        } catch {
            throw .failed("encode a record for \(topic)", error)
        }
    }
}
