internal import ClientRuntime
internal import ClientSetup
internal import Observability
public import Serialization

/// The entry point of the library: a validated configuration from which you obtain producers, consumers and admin
/// clients.
///
/// ```swift
/// let kafka = try KafkaClient(KafkaConfiguration(bootstrapServers: ["localhost:9092"]))
/// let greetings = KafkaTopic<String, String>("greetings")
/// try await kafka.withProducer { producer in
///     try await producer.send("Hello", to: greetings)
/// }
/// ```
///
/// This value holds no connections. Each `with…` method starts one thread for its client, connects on demand, and shuts
/// the client down gracefully when its closure returns or throws. Keep that scope open for as long as you use the
/// client.
public struct KafkaClient: Sendable {
    private let configuration: ResolvedConfiguration
    private let producerInterceptors: [any ProducerInterceptor]
    private let consumerInterceptors: [any ConsumerInterceptor]

    /// A message for each setting that the client ignores, such as a misspelled property. The initializer has logged
    /// these messages. An application can use them to treat such a setting as an error.
    public let configurationWarnings: [String]

    /// Validates the configuration, resolves its variables and reads the files that it names.
    ///
    /// - Parameters:
    ///   - configuration: The settings of all clients.
    ///   - producerInterceptors: The interceptors that every producer calls, in this order.
    ///   - consumerInterceptors: The interceptors that every consumer and share consumer calls, in this order.
    /// - Throws: ``KafkaError`` with the code ``KafkaError/Code/invalidConfiguration``.
    public init(
        _ configuration: KafkaConfiguration, producerInterceptors: [any ProducerInterceptor] = [],
        consumerInterceptors: [any ConsumerInterceptor] = []
    ) throws {
        self.configuration = try ResolvedConfiguration(configuration)
        self.producerInterceptors = producerInterceptors
        self.consumerInterceptors = consumerInterceptors
        configurationWarnings = self.configuration.warnings
        for warning in configurationWarnings {
            configuration.logger?.log(KafkaLogEvent(.warning, "configurationWarning", warning))
        }
    }

    /// Runs `body` with a producer, and then waits until all its records are delivered.
    ///
    /// If the task is cancelled, the method waits for delivery for at most ``KafkaConfiguration/shutdownTimeout``.
    ///
    /// - Parameters:
    ///   - transactionalID: The ID that enables transactions, or nil to use the `transactional.id` property. Before
    ///     `body` runs, the broker fences the previous producer with this ID and aborts its open transaction.
    ///   - body: The code that uses the producer.
    /// - Throws: The error of `body`, or else the first unreported failure of an enqueued record.
    @discardableResult
    nonisolated(nonsending) public func withProducer<Output>(
        transactionalID: String? = nil,
        _ body: nonisolated(nonsending) (KafkaProducer) async throws -> Output
    ) async throws -> Output {
        let settings = try configuration.producer(transactionalID: transactionalID)
        let producer = KafkaProducer(
            configuration, settings, interceptors: producerInterceptors,
            thread: try startThread("kafka-producer"))
        return try await withScope(
            {
                if settings.transactionalID != nil { try await producer.initializeTransactions() }
                return try await body(producer)
            }, close: { _ in await producer.close() })
    }

    /// Runs `body` with a consumer that has joined `group` with a subscription to `topic`. The consumer then commits
    /// its processed records, unless automatic commits are off, and leaves the group.
    ///
    /// - Throws: The error of `body`, `CancellationError`, or ``KafkaError`` if the group ID or the topic name is
    ///   invalid or no thread can be started.
    @discardableResult
    nonisolated(nonsending) public func withConsumer<Key, Value, Output>(
        of topic: KafkaTopic<Key, Value>, group: String,
        _ body: nonisolated(nonsending) (KafkaConsumer<Key, Value>) async throws -> Output
    ) async throws -> Output {
        try await withConsumer(key: topic.keySerde, value: topic.valueSerde, group: group) {
            consumer in
            try await consumer.subscribe(to: [topic.name])
            return try await body(consumer)
        }
    }

    /// Runs `body` with a consumer that has no subscription or assignment yet.
    ///
    /// If `group` is nil, the `group.id` property applies. A consumer without a group reads only the partitions of
    /// ``KafkaConsumer/assign(_:)`` and cannot commit offsets.
    ///
    /// - Throws: The error of `body`, `CancellationError`, or ``KafkaError`` if the group ID is invalid or no thread
    ///   can be started.
    @discardableResult
    nonisolated(nonsending) public func withConsumer<Key, Value, Output>(
        key: Serde<Key>, value: Serde<Value>, group: String? = nil,
        _ body: nonisolated(nonsending) (KafkaConsumer<Key, Value>) async throws -> Output
    ) async throws -> Output {
        let consumer = KafkaConsumer(
            configuration.client, try configuration.consumer(group: group),
            deserializer: RecordDeserializer(
                key: key, value: value, interceptors: consumerInterceptors),
            thread: try startThread("kafka-consumer"))
        return try await withScope(
            { try await body(consumer) },
            close: { didSucceed in
                await consumer.close(isLastRecordProcessed: didSucceed)
                return nil
            })
    }

    /// Runs `body` with a member of the share group `group` that is subscribed to `topic`. The consumer then sends its
    /// acknowledgements, releases its other records and leaves the group.
    ///
    /// - Throws: The error of `body`, `CancellationError`, or ``KafkaError`` if the group ID or the topic name is
    ///   invalid, no thread can be started or the last record cannot be acknowledged.
    @discardableResult
    nonisolated(nonsending) public func withShareConsumer<Key, Value, Output>(
        of topic: KafkaTopic<Key, Value>, group: String,
        _ body: nonisolated(nonsending) (KafkaShareConsumer<Key, Value>) async throws -> Output
    ) async throws -> Output {
        let consumer = KafkaShareConsumer(
            configuration.client, try configuration.shareConsumer(group: group),
            deserializer: RecordDeserializer(
                key: topic.keySerde, value: topic.valueSerde, interceptors: consumerInterceptors),
            thread: try startThread("kafka-share"))
        return try await withScope(
            {
                try await consumer.subscribe(to: [topic.name])
                return try await body(consumer)
            }, close: { await consumer.close(isLastRecordProcessed: $0) })
    }

    /// Runs `body` with an admin client.
    ///
    /// - Throws: The error of `body`, `CancellationError`, or ``KafkaError`` if no thread can be started.
    @discardableResult
    nonisolated(nonsending) public func withAdmin<Output>(
        _ body: nonisolated(nonsending) (KafkaAdmin) async throws -> Output
    ) async throws -> Output {
        let admin = KafkaAdmin(configuration.client, thread: try startThread("kafka-admin"))
        return try await withScope(
            { try await body(admin) },
            close: { _ in
                await admin.close()
                return nil
            })
    }

    private func startThread(_ name: String) throws -> ClientThread {
        try Task.checkCancellation()
        do {
            return try ClientThread(name: name, instrumentation: configuration.instrumentation)
        } catch {
            throw KafkaError(.limitExceeded, error.description)
        }
    }

    /// Runs `body` and then `close`. The error of `body` takes precedence over the error that `close` returns.
    nonisolated(nonsending) private func withScope<Output>(
        _ body: nonisolated(nonsending) () async throws -> Output,
        close: @Sendable (_ didSucceed: Bool) async -> (any Error)?
    ) async throws -> Output {
        let output: Output
        do {
            output = try await body()
        } catch {
            _ = await close(false)
            throw error
        }
        if let failure = await close(true) { throw failure }
        return output
    }
}
