internal import Bytes
internal import ClientRuntime
internal import Compression
internal import Model
internal import Ports
internal import Records
internal import Wire
internal import WireMessages

/// The producer of the schemas topic. It sends Produce requests itself, because `WriterFence` chooses the producer ID,
/// the epoch and the sequence numbers.
final class BatchAppender {
    private static let attemptTimeout = Duration.seconds(5)
    private static let retryBackoff = Duration.milliseconds(100)

    private let topic: Identifier
    private let client: ClientDriver

    init(_ configuration: ServiceConfiguration, runtime: ClientRuntime) {
        topic = configuration.settings.topic
        client = ClientDriver(configuration.client, runtime: runtime)
    }

    private var loop: any EventLoop { client.runtime.loop }

    /// Appends a batch with `acks=all`, and passes the offset of its last record to `then`. Retriable errors are
    /// retried until `deadline`. After an error, the batch may or may not be in the log.
    func append(
        _ batch: FencedBatch, until deadline: Instant,
        then: @escaping ClientDriver.Completion<Offset>
    ) {
        let retry = { [self] (error: ClientError) in
            guard error.isTransient, loop.now + Self.retryBackoff < deadline else {
                return then(.failure(error))
            }
            loop.scheduleTimer(at: loop.now + Self.retryBackoff) {
                self.append(batch, until: deadline, then: then)
            }
        }
        client.leaders(of: topic) { [self] result in
            guard let leader = result.value?.first, leader != .none, loop.now < deadline else {
                return retry(result.error ?? .rejected(.leaderNotAvailable, message: nil))
            }
            client.request(
                request(for: batch), to: .node(leader), versions: 3...12,
                within: Self.attemptTimeout
            ) { result in
                guard let partition = result.value?.responses.first?.partitionResponses.first else {
                    return retry(result.error ?? .rejected(.unknownServerError, message: nil))
                }
                guard partition.errorCode == .none else {
                    return retry(.rejected(partition.errorCode, message: partition.errorMessage))
                }
                then(.success(Offset(partition.baseOffset &+ Int64(batch.records.count - 1))))
            }
        }
    }

    func close() { client.close() }

    private func request(for batch: FencedBatch) -> ProduceRequest {
        var options = RecordBatchBuilder.Options()
        (options.producerID, options.producerEpoch) = (batch.producerID, batch.producerEpoch)
        options.baseSequence = batch.baseSequence
        var builder = RecordBatchBuilder(options)
        for record in batch.records {
            builder.append(timestamp: loop.wallTime, key: record.key, value: record.value)
        }
        var partition = ProduceRequest.PartitionProduceData()
        do { partition.records = try builder.finish() } catch {
            preconditionFailure("an uncompressed batch cannot fail to compress: \(error)")
        }
        var data = ProduceRequest.TopicProduceData()
        (data.name, data.partitionData) = (topic, [partition])
        var request = ProduceRequest()
        (request.acks, request.topicData) = (-1, [data])
        request.timeoutMs = Int32(Self.attemptTimeout.inMilliseconds)
        return request
    }
}
