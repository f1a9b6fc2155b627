internal import ClientRuntime
internal import ConnectAPI
internal import Model
internal import Records

/// The context of a sink task. It collects the task's requests, which `WorkerSinkTask` performs between calls.
final class SinkContext: SinkTaskContext, ServicedTaskContext, ErrantRecordReporter {
    let services: PluginServices
    private let errors: RecordErrorHandler
    private let pipeline: RecordPipeline

    var assignment: [SinkPartition] = []
    /// The consumed records of the current `put`, including those that were filtered or skipped.
    var batch: [ConsumerRecord] = []
    var seeks: [SinkPartition: Int64] = [:]
    var pauses: [(partitions: [SinkPartition], isPaused: Bool)] = []
    var retryBackoff: Duration?

    init(_ services: PluginServices, _ errors: RecordErrorHandler, _ pipeline: RecordPipeline) {
        (self.services, self.errors, self.pipeline) = (services, errors, pipeline)
    }

    var errantRecordReporter: (any ErrantRecordReporter)? { errors.hasReporter ? self : nil }

    func seek(to offsets: [SinkPartition: Int64]) { seeks.merge(offsets) { $1 } }
    func pause(_ partitions: [SinkPartition]) { pauses.append((partitions, true)) }
    func resume(_ partitions: [SinkPartition]) { pauses.append((partitions, false)) }
    func setRetryBackoff(_ delay: Duration) { retryBackoff = delay }

    func report(_ record: SinkRecord, error: ConnectError) throws(ConnectError) {
        let failure = RecordFailure(
            stage: .put, className: services.setup.plugin.descriptor.className, error: error)
        try errors.report(failure, of: .sink(original(of: record)))
    }

    /// Returns the record as it was consumed. A record of an earlier `put` is serialized again instead.
    private func original(of record: SinkRecord) throws(ConnectError) -> ConsumerRecord {
        let (partition, offset) = (TopicPartition(record.origin), Offset(record.offset))
        if let found = batch.first(where: { $0.offset == offset && $0.partition == partition }) {
            return found
        }
        do {
            let encoded = try pipeline.encode(record.record)
            return ConsumerRecord(
                partition: partition, offset: offset, timestamp: encoded.timestamp ?? .none,
                timestampType: .createTime,
                leaderEpoch: .none, key: encoded.key, value: encoded.value, headers: encoded.headers
            )
        } catch {
            throw error.error
        }
    }
}

extension SinkPartition {
    init(_ partition: TopicPartition) {
        self.init(topic: partition.topic.text, partition: partition.partition)
    }
}

extension TopicPartition {
    init(_ partition: SinkPartition) { self.init(Identifier(partition.topic), partition.partition) }
}
