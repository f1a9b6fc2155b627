import MartletClient
import Synchronization

/// An interceptor that rejects the key `forbidden`, adds a header, and inverts the bits of values in both directions.
private final class InvertingInterceptor: ProducerInterceptor, ConsumerInterceptor {
    /// The offset of each completed record, or nil for a failure.
    let outcomes = Mutex<[Int64?]>([])
    let lastCommit = Mutex<[TopicPartition: Int64]>([:])

    func willSend(_ record: inout OutgoingRecord) throws {
        if record.key == Array("forbidden".utf8) { throw ApplicationError() }
        record.value = record.value?.map { ~$0 }
        record.headers.append(RecordHeader(key: "inverted", value: nil))
    }

    func didComplete(_ record: OutgoingRecord, result: Result<RecordMetadata, any Error>) {
        outcomes.withLock { $0.append(try? result.get().offset) }
    }

    func willDeliver(_ record: inout ConsumerRecord<[UInt8], [UInt8]>) throws {
        guard record.headers.popLast()?.key == "inverted" else { throw ApplicationError() }
        record.value = record.value?.map { ~$0 }
    }

    func didCommit(_ offsets: [TopicPartition: Int64]) { lastCommit.withLock { $0 = offsets } }
}

extension Scenario {
    /// Interceptors change and reject records, and receive every outcome and every commit.
    func interceptors() async throws {
        let (topic, interceptor) = (try await topic(), InvertingInterceptor())
        let intercepted = try KafkaClient(
            configuration, producerInterceptors: [interceptor], consumerInterceptors: [interceptor])
        try await intercepted.withProducer { producer in
            try await producer.enqueue(1, to: topic)
            try await producer.send(2, to: topic)
            try await expectError(.interceptor) {
                try await producer.enqueue(3, key: "forbidden", to: topic)
            }
        }
        // The failure of a record without a delivery handler still reaches the application.
        try await expectError(.invalidArgument) {
            try await intercepted.withProducer { try await $0.enqueue(4, to: topic, partition: 7) }
        }
        try expect(interceptor.outcomes.withLock { $0 }, [0, 1, nil, nil])
        try await kafka.withProducer { try await $0.send(5, to: topic) }
        try expect(try await read(topic, count: 3), [~1, ~2, 5])
        var values: [Int?] = []
        let error = try await expectError(.interceptor) {
            try await intercepted.withConsumer(of: topic, group: id) { consumer in
                for try await record in consumer.records { values.append(record.value) }
            }
        }
        try expect(values, [1, 2])
        try expect(error.offset, 2)
        try expect(interceptor.lastCommit.withLock { $0 }, [topic.first: 2])
    }
}
