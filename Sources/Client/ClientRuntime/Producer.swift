public import ClientCore
internal import Ports

/// The async face of `LoopProducer`. It corresponds to Kafka's `KafkaProducer`. With idempotence enabled (the default),
/// retries cause no loss, duplicates or reordering.
///
///     let producer = Producer(configuration, runtime: runtime)
///     let metadata = try await producer.send(ProducerRecord(topic: "orders", value: bytes))
///
/// Any task may call the producer. Records that one task sends in sequence are written to their partition in that
/// order.
public final class Producer: Sendable {
    private let base: LoopBound<LoopProducer>

    public init(
        _ configuration: ClientConfiguration,
        producer: ProducerConfiguration = ProducerConfiguration(), runtime: ClientRuntime
    ) {
        base = LoopBound(
            LoopProducer(configuration, producer: producer, runtime: runtime), on: runtime.loop)
    }

    /// Sends a record and waits until it is acknowledged as `acks` requires.
    public func send(_ record: ProducerRecord) async throws(ClientError) -> RecordMetadata {
        try await base.result { $0.send(record, then: $1) }.get()
    }

    /// Appends records to the producer's buffer without waiting for acknowledgements. Use this method for high
    /// throughput. `onDelivery` receives each record's index and result. It runs on the client's event loop and must
    /// not block.
    public func enqueue(
        _ records: [ProducerRecord],
        onDelivery: @escaping @Sendable (Int, Result<RecordMetadata, ClientError>) -> Void
    ) async {
        await base.completion { producer, done in
            for (index, record) in records.enumerated() {
                producer.send(record) { onDelivery(index, $0) }
            }
            producer.whenBuffered(done)
        }
    }

    /// Sets the function that receives the result of each batch of the records from `enqueue(_:)`. The function runs on
    /// the client's event loop and must not block.
    package func reportBatches(to onDelivery: @escaping @Sendable (DeliveryReport) -> Void) {
        base.post { $0.onDelivery = onDelivery }
    }

    /// Waits until the earlier records are in the producer's buffer, and passes `records` to the event loop. The caller
    /// can prepare its next records while the loop appends these. The records have no delivery handlers.
    package func enqueue(_ records: [ProducerRecord]) async {
        await base.completion { $0.whenBuffered($1) }
        base.post { for record in records { $0.send(record, token: 0) } }
    }

    /// Performs a transaction operation. See `LoopProducer.perform` for the errors.
    public func perform(_ operation: TransactionOperation) async throws(ClientError) {
        if let error = await base.result({ $0.perform(operation, then: $1) }) { throw error }
    }

    /// Writes records and a group's offsets in one transaction, and aborts the transaction after an error.
    public func sendInTransaction(
        _ records: [ProducerRecord], offsets: TransactionOperation? = nil
    ) async throws(ClientError) {
        let error = await base.result { $0.sendInTransaction(records, offsets: offsets, then: $1) }
        guard let error else { return }
        // An open transaction blocks read_committed consumers. If the abort fails too, the transaction times out.
        _ = await base.result { $0.perform(.abort, then: $1) }
        throw error
    }

    /// Sends all buffered records without lingering, and waits until every record sent so far is acknowledged or has
    /// failed.
    public func flush() async { await base.completion { $0.flush(then: $1) } }

    /// Flushes the buffered records and closes the producer. Later sends fail.
    public func close() async {
        await flush()
        await base.value { $0.close() }
    }
}
