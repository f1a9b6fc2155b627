internal import Bytes
internal import ClientRuntime
internal import ClientSetup
internal import Model
internal import Ports
internal import Records
public import Serialization
internal import Synchronization

/// A client that batches records, sends them to the partitions' leaders and retries failures.
///
/// Obtain a producer from ``KafkaClient/withProducer(transactionalID:_:)``. Any number of tasks may share it. Records
/// that one task passes in sequence keep their order in each partition. By default, retries cause no duplicates.
public final class KafkaProducer: Sendable {
    let inbox = RecordInbox()
    let isInTransaction = Atomic(false)
    private let thread: ClientThread
    private let reader: LoopBound<InboxReader>
    private let serdeWorkers = SerdeWorkers()
    private let blockMax: Duration
    private let shutdownTimeout: Duration
    private let interceptors: [any ProducerInterceptor]

    init(
        _ configuration: ResolvedConfiguration, _ producer: ProducerConfiguration,
        interceptors: [any ProducerInterceptor], thread: ClientThread
    ) {
        self.interceptors = interceptors
        self.thread = thread
        blockMax = producer.blockMax
        shutdownTimeout = configuration.shutdownTimeout
        reader = LoopBound(
            InboxReader(
                inbox,
                producer: LoopProducer(
                    configuration.client, producer: producer, runtime: thread.runtime)),
            on: thread.runtime.loop)
    }

    /// Sends a record and waits until the broker has acknowledged it.
    ///
    /// Each call takes at least one round trip. For throughput, call it from many tasks or use
    /// ``enqueue(_:key:to:partition:timestamp:headers:onDelivery:)``.
    ///
    /// - Parameters:
    ///   - value: The value, or nil for a tombstone.
    ///   - key: The key. Its hash selects the same partition as in Kafka's Java client.
    ///   - topic: The destination and the serdes.
    ///   - partition: The partition, or nil to select it by the key.
    ///   - timestamp: Milliseconds since the Unix epoch, or nil for the current time.
    ///   - headers: The record's headers.
    /// - Throws: ``KafkaError``, or `CancellationError`. After a timeout or a cancellation, the broker may still have
    ///   written the record.
    @discardableResult
    public func send<Key, Value>(
        _ value: Value?, key: Key? = nil, to topic: KafkaTopic<Key, Value>, partition: Int32? = nil,
        timestamp: Int64? = nil, headers: [Serialization.RecordHeader] = []
    ) async throws -> RecordMetadata {
        let result = OperationResult<Result<ClientModel.RecordMetadata, ClientError>>()
        let (key, value) =
            if let bytes = try topic.serialize(key, value, headers: headers, mayBlock: false) {
                bytes
            } else {
                try await topic.serialize(key, value, headers: headers, on: serdeWorkers)
            }
        let record = OutgoingRecord(
            topic: topic.name, partition: partition, timestamp: timestamp, key: key, value: value,
            headers: headers)
        try await interceptAndAdd(record, isUrgent: true) { result.resolve($0) }
        let outcome = await result.value { result.resolve(.failure(.cancelled)) }
        return try outcome.map(RecordMetadata.init).mapError(\.publicError).get()
    }

    /// Adds a record to the producer's buffer, and waits only if the buffer is full.
    ///
    /// The parameters are the same as for ``send(_:key:to:partition:timestamp:headers:)``. `onDelivery` receives the
    /// result on the producer's thread and must not block. If `onDelivery` is nil, a delivery failure is thrown once:
    /// by a later `enqueue`, `send` or ``flush()``, or at the end of the producer's scope.
    ///
    /// - Throws: ``KafkaError``, or `CancellationError`. If this method throws, the record was not added.
    public func enqueue<Key, Value>(
        _ value: Value?, key: Key? = nil, to topic: KafkaTopic<Key, Value>, partition: Int32? = nil,
        timestamp: Int64? = nil, headers: [Serialization.RecordHeader] = [],
        onDelivery: (@Sendable (Result<RecordMetadata, KafkaError>) -> Void)? = nil
    ) async throws {
        var handler: RecordInbox.DeliveryHandler?
        if let onDelivery {
            handler = { onDelivery($0.map(RecordMetadata.init).mapError { KafkaError($0) }) }
        }
        let (key, value) =
            if let bytes = try topic.serialize(key, value, headers: headers, mayBlock: false) {
                bytes
            } else {
                try await topic.serialize(key, value, headers: headers, on: serdeWorkers)
            }
        guard interceptors.isEmpty else {
            let record = OutgoingRecord(
                topic: topic.name, partition: partition, timestamp: timestamp, key: key,
                value: value, headers: headers)
            return try await interceptAndAdd(record, isUrgent: false, onDelivery: handler)
        }
        let record = try Self.record(topic.name, partition, timestamp, headers, onDelivery: handler)
        // The first attempt is synchronous, because an async call costs more than the rest of this method.
        guard try tryAdd(record, key: key, value: value, isUrgent: false) != nil else { return }
        try await add(record, key: key, value: value, isUrgent: false)
    }

    /// Sends all buffered records immediately, and waits until they have been acknowledged or have failed.
    ///
    /// - Throws: The first failure of an enqueued record that has no delivery handler, or `CancellationError`.
    public func flush() async throws { try await flush(isGraceful: false) }

    private func flush(isGraceful: Bool) async throws {
        try await run(isGraceful: isGraceful) { producer, complete in
            producer.flush { complete(nil) }
        }
        if let failure = inbox.takeFailure() { throw failure.publicError }
    }

    // MARK: Passing work to the event loop

    /// Passes a record through the interceptors, adds it to the inbox, and reports its outcome to the interceptors.
    private func interceptAndAdd(
        _ original: OutgoingRecord, isUrgent: Bool, onDelivery: RecordInbox.DeliveryHandler?
    ) async throws {
        var record = original
        do {
            do { for interceptor in interceptors { try interceptor.willSend(&record) } } catch {
                var failure = KafkaError(
                    .interceptor,
                    "An interceptor rejected a record for topic \(record.topic): \(error)")
                failure.underlyingError = error
                throw failure
            }
            let staged = try Self.record(
                record.topic, record.partition, record.timestamp, record.headers,
                onDelivery: interceptors.isEmpty
                    ? onDelivery : handler(of: record, then: onDelivery))
            try await add(staged, key: record.key, value: record.value, isUrgent: isUrgent)
        } catch {
            for interceptor in interceptors {
                interceptor.didComplete(record, result: .failure(error))
            }
            throw error
        }
    }

    /// Returns a delivery handler that notifies the interceptors, and then the sender.
    private func handler(of record: OutgoingRecord, then onDelivery: RecordInbox.DeliveryHandler?)
        -> RecordInbox.DeliveryHandler
    {
        { [interceptors, inbox] outcome in
            let result = outcome.map(RecordMetadata.init).mapError(\.publicError)
            for interceptor in interceptors { interceptor.didComplete(record, result: result) }
            if let onDelivery {
                onDelivery(outcome)
            } else if case .failure(let error) = outcome {
                inbox.recordFailure(error)
            }
        }
    }

    private static func record(
        _ topic: String, _ partition: Int32?, _ timestamp: Int64?,
        _ headers: [Serialization.RecordHeader], onDelivery: RecordInbox.DeliveryHandler?
    ) throws(KafkaError) -> RecordInbox.Record {
        guard partition ?? 0 >= 0, timestamp ?? 0 >= 0 else {
            throw KafkaError(
                .invalidArgument, "A record's partition and timestamp must not be negative.")
        }
        var extras: RecordInbox.Extras?
        if !headers.isEmpty || onDelivery != nil {
            let encoded = headers.map {
                Records.RecordHeader($0.key, value: $0.value.map { SharedBytes($0) })
            }
            extras = RecordInbox.Extras(headers: encoded, onDelivery: onDelivery)
        }
        return RecordInbox.Record(
            topic: try Identifier(topic: topic), partition: partition,
            timestamp: timestamp.map { Timestamp($0) }, extras: extras)
    }

    /// Adds a record and returns nil. If the inbox is full, returns a result that resolves when the inbox is empty.
    private func tryAdd(
        _ record: RecordInbox.Record, key: [UInt8]?, value: [UInt8]?, isUrgent: Bool
    ) throws -> OperationResult<Void>? {
        try Task.checkCancellation()
        return try handle(inbox.add(record, key: key, value: value, isUrgent: isUrgent))
    }

    private func add(
        _ record: RecordInbox.Record, key: [UInt8]?, value: [UInt8]?, isUrgent: Bool
    ) async throws {
        let start = thread.runtime.loop.clock
        var waited = Duration.zero
        // The loop empties the inbox at least once per `blockMax`, so each wait ends.
        while let space = try tryAdd(record, key: key, value: value, isUrgent: isUrgent) {
            guard waited <= blockMax else { throw KafkaError(.bufferExhausted(limit: blockMax)) }
            await space.value { space.resolve(()) }
            waited = thread.runtime.loop.clock - start
        }
    }

    private func handle(_ admission: RecordInbox.Admission) throws -> OperationResult<Void>? {
        switch admission {
        case .added(let mustWake):
            if mustWake { reader.post { $0.drain() } }
            return nil
        case .full(let space): return space
        case .closed: throw KafkaError(ClientError.closed)
        case .failed(let error): throw error.publicError
        }
    }

    /// Runs an operation on the loop after all earlier records, and waits until it calls its completion handler.
    ///
    /// - Parameter isGraceful: If true, cancellation ends the wait only after `shutdownTimeout`.
    func run(
        isGraceful: Bool,
        _ operation: @escaping @Sendable (LoopProducer, @escaping (ClientError?) -> Void) -> Void
    ) async throws {
        if !isGraceful { try Task.checkCancellation() }
        let result = OperationResult<ClientError?>()
        _ = try handle(inbox.add { operation($0) { result.resolve($0) } })
        let failure = await result.value { [loop = reader.loop, shutdownTimeout] in
            guard isGraceful else { return result.resolve(.cancelled) }
            loop.post {
                loop.scheduleTimer(at: loop.now + shutdownTimeout) { result.resolve(.cancelled) }
            }
        }
        if let failure { throw failure.publicError }
    }

    /// Ends the producer's scope: aborts an open transaction or delivers the buffered records, and then disconnects.
    /// Returns the error that the scope throws if its body did not throw.
    func close() async -> (any Error)? {
        var failure: (any Error)?
        do {
            if isInTransaction.load(ordering: .relaxed) {
                try await end(.abort, isGraceful: true)
                throw KafkaError(
                    .invalidState,
                    "The producer's scope ended before the commit, so the transaction was aborted.")
            }
            try await flush(isGraceful: true)
        } catch {
            failure = error
        }
        await reader.value { $0.close() }
        return failure ?? inbox.takeFailure()?.publicError
    }
}

extension KafkaTopic {
    fileprivate typealias RecordBytes = (key: [UInt8]?, value: [UInt8]?)

    /// Serializes a record on a worker thread, where the serdes may block.
    fileprivate func serialize(
        _ key: Key?, _ value: Value?, headers: [Serialization.RecordHeader],
        on workers: SerdeWorkers
    ) async throws -> RecordBytes {
        try await workers.run {
            guard let bytes = try serialize(key, value, headers: headers, mayBlock: true) else {
                preconditionFailure("A serde that is allowed to block always returns a result.")
            }
            return bytes
        }.get()
    }

    /// Serializes a record. Returns nil if a serde would have to block and `mayBlock` is false.
    fileprivate func serialize(
        _ key: Key?, _ value: Value?, headers: [Serialization.RecordHeader], mayBlock: Bool
    ) throws -> RecordBytes? {
        var context = SerializationContext(topic: name, isKey: true, headers: headers)
        do {
            var bytes: RecordBytes = (nil, nil)
            if let key {
                bytes.key = try keySerde.serialize(key, context: context, mayBlock: mayBlock)
                if bytes.key == nil { return nil }
            }
            context.isKey = false
            if let value {
                bytes.value = try valueSerde.serialize(value, context: context, mayBlock: mayBlock)
                if bytes.value == nil { return nil }
            }
            return bytes
        } catch {
            var failure = KafkaError(
                .serialization,
                "The \(context.isKey ? "key" : "value") for topic \(name) cannot be serialized: \(error)"
            )
            failure.underlyingError = error
            throw failure
        }
    }
}
