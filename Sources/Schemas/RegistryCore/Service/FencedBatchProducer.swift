internal import Bytes
internal import ClientRuntime
internal import Compression
internal import Model
internal import Ports
internal import Records
internal import Wire
internal import WireMessages

/// The producer of the schemas topic. The producer encodes its own batches, because `WriterFence` chooses the producer
/// ID, the epoch and the sequence numbers.
final class FencedBatchProducer {
    private static let attemptTimeout = Duration.seconds(5)
    private static let retryBackoff = Duration.milliseconds(100)

    private let partition: TopicPartition
    private let client: LoopAdmin

    init(_ configuration: RegistryServiceConfiguration, runtime: ClientRuntime) {
        partition = TopicPartition(configuration.settings.topic, 0)
        client = LoopAdmin(configuration.client, runtime: runtime)
    }

    private var loop: any EventLoop { client.loop }

    /// Appends a batch with `acks=all`, and passes the offset of its last record to `then`. Retriable errors are
    /// retried until `deadline`. After an error, the batch may or may not be in the log.
    func append(
        _ batch: FencedBatch, until deadline: Instant,
        then: @escaping LoopAdmin.Completion<Offset>
    ) {
        client.sendToLeaders(
            .produce(encodeBatch(batch), to: partition), within: Self.attemptTimeout
        ) {
            [self] results in
            switch results.flatMap({ $0[partition] ?? .failure(.closed) }) {
            case .success(let base):
                then(.success(Offset(base.rawValue &+ Int64(batch.records.count - 1))))
            case .failure(let error)
            where error.isTransient && loop.now + Self.retryBackoff < deadline:
                loop.scheduleTimer(at: loop.now + Self.retryBackoff) {
                    self.append(batch, until: deadline, then: then)
                }
            case .failure(let error): then(.failure(error))
            }
        }
    }

    func close() { client.close() }

    private func encodeBatch(_ batch: FencedBatch) -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        (options.producerID, options.producerEpoch) = (batch.producerID, batch.producerEpoch)
        options.baseSequence = batch.baseSequence
        var builder = RecordBatchBuilder(options)
        for record in batch.records {
            builder.append(timestamp: loop.wallTime, key: record.key, value: record.value)
        }
        do { return try builder.finish() } catch {
            preconditionFailure("an uncompressed batch cannot fail to compress: \(error)")
        }

    }
}
