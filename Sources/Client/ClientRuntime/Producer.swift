internal import ClientCore
internal import Model
internal import Ports
internal import Synchronization

/// A client that batches records, sends the batches to the partition leaders and retries failed sends. It corresponds
/// to Kafka's `KafkaProducer`. With idempotence enabled (the default), retries cause no loss, duplicates or reordering.
///
///     let producer = Producer(configuration, runtime: runtime)
///     let metadata = try await producer.send(ProducerRecord(topic: "orders", value: bytes))
///
/// Any task may call the producer. Records that one task sends in sequence are written to their partition in that
/// order.
public final class Producer: Sendable {
    private let runtime: ClientRuntime
    private let producerRuntime: LoopBound<ProducerRuntime>
    /// Records that the event loop has not picked up yet. A single task posted to the loop drains all of them.
    private let inbox = Mutex<[PendingSend]>([])

    public init(
        _ configuration: ClientConfiguration,
        producer: ProducerConfiguration = ProducerConfiguration(), runtime: ClientRuntime
    ) {
        self.runtime = runtime
        let producerRuntime = ProducerRuntime(configuration, producer, runtime: runtime)
        self.producerRuntime = LoopBound(producerRuntime, on: runtime.loop)
    }

    /// Sends a record and waits until it is acknowledged as `acks` requires.
    public func send(_ record: ProducerRecord) async throws(ClientError) -> RecordMetadata {
        let result = await withCheckedContinuation { continuation in
            let pending = PendingSend(
                record: record, onAppended: nil,
                completion: { continuation.resume(returning: $0) })
            submit([pending])
        }
        return try result.get()
    }

    /// Appends records to the producer's buffer without waiting for acknowledgements. Use this method for high
    /// throughput. `onDelivery` receives each record's index and result. It runs on the client's event loop and must
    /// not block.
    public func enqueue(
        _ records: [ProducerRecord],
        onDelivery: @escaping @Sendable (Int, Result<RecordMetadata, ClientError>) -> Void
    ) async {
        guard !records.isEmpty else { return }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            var pending: [PendingSend] = []
            pending.reserveCapacity(records.count)
            for (index, record) in records.enumerated() {
                pending.append(
                    PendingSend(
                        record: record, onAppended: nil, completion: { onDelivery(index, $0) }))
            }
            pending[pending.count - 1].onAppended = { continuation.resume() }
            submit(pending)
        }
    }

    private func submit(_ records: [PendingSend]) {
        let isFirst = inbox.withLock { inbox in
            defer { inbox += records }
            return inbox.isEmpty
        }
        guard isFirst else { return }
        producerRuntime.loop.post { [self] in
            let pending = inbox.withLock { inbox in
                defer { inbox = [] }
                return inbox
            }
            producerRuntime.take().enqueueSends(pending)
        }
    }

    /// Sends all buffered records without lingering, and waits until every record sent so far is acknowledged or has
    /// failed.
    public func flush() async {
        await withCheckedContinuation { continuation in
            producerRuntime.post { $0.flush { continuation.resume() } }
        }
    }

    /// Flushes the buffered records and closes the producer. Later sends fail.
    public func close() async {
        await flush()
        await withCheckedContinuation { continuation in
            producerRuntime.post { producerRuntime in
                producerRuntime.close()
                continuation.resume()
            }
        }
    }
}
