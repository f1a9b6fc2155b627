import MartletClient
import MartletSchemas
import Platform

/// An executor with a single thread. A task that blocks the thread stops all other tasks of the executor.
private final class SingleThreadExecutor: TaskExecutor {
    private let pool = WorkerPool(name: "single-thread", threadsMax: 1)

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        pool.run { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

/// Produces and consumes an Avro record while another task on the same thread writes to the topic `ticks`.
///
/// The test's registry responds only after that topic has grown, so the scenario stalls if a serde blocks the thread.
struct SlowRegistryScenario: Sendable {
    let kafka: KafkaClient
    let registryURL: String

    /// A topic whose serde has an empty cache.
    private var numbers: KafkaTopic<String, Int> {
        let registry = SchemaRegistryClient(url: registryURL)
        return KafkaTopic(
            "numbers", key: .string, value: .avro(schema: #""long""#, registry: registry))
    }

    /// Returns the values that a consumer and a share consumer received.
    func run() async throws -> [Int?] {
        let executor = SingleThreadExecutor()
        return try await withThrowingTaskGroup(of: [Int?].self) { tasks in
            tasks.addTask(executorPreference: executor) {
                try await kafka.withProducer { producer in
                    let ticks = KafkaTopic<String, String>("ticks")
                    while !Task.isCancelled { try await producer.send("tick", to: ticks) }
                    return []
                }
            }
            tasks.addTask(executorPreference: executor) { try await exchange() }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? []
        }
    }

    private func exchange() async throws -> [Int?] {
        try await kafka.withProducer { producer in
            try await producer.enqueue(1, to: numbers)
            try await producer.send(2, to: numbers)
        }
        try await cancelConsumerDuringDeserialization()
        let consumed = try await kafka.withConsumer(of: numbers, group: "numbers") { consumer in
            var records = consumer.records.makeAsyncIterator()
            return [try await records.next()?.value, try await records.next()?.value]
        }
        return try await kafka.withShareConsumer(of: numbers, group: "queue") { consumer in
            var records = consumer.records.makeAsyncIterator()
            return consumed + [try await records.next()?.value, try await records.next()?.value]
        }
    }

    /// Cancels a consumer whose serde is blocked, and ends its scope normally. The consumer must not commit the record.
    private func cancelConsumerDuringDeserialization() async throws {
        let (starts, onStart) = AsyncStream.makeStream(of: Void.self)
        let isReleased = ConditionMonitor(false)
        defer { isReleased.changeAndWakeAll { $0 = true } }
        let blocked = Serde<Int>(
            serialize: { _, _ in [] },
            deserialize: { _, _ in
                onStart.finish()
                return isReleased.wait { $0 ? 0 : nil }
            })
        let topic = KafkaTopic("numbers", key: .string, value: blocked.blocking())
        try await kafka.withConsumer(of: topic, group: "numbers") { consumer in
            await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { for try await _ in consumer.records {} }
                for await _ in starts {}
                tasks.cancelAll()
            }
        }
    }
}
