import MartletClient
import Synchronization

private struct Order: Codable, Equatable {
    var item: String
    var quantity: Int
}

extension Scenario {
    /// Keys, JSON values, tombstones, headers and timestamps survive a round trip.
    func roundTrip() async throws {
        let orders = KafkaTopic(
            try await topic(partitions: 3).name, key: .string, value: Serde<Order>.json())
        let order = Order(item: "tea", quantity: 2)
        let headers = [RecordHeader(key: "h", value: [1]), RecordHeader(key: "h", value: nil)]
        let compressing = try client { $0.producer.compression = .zstd }
        let escaped = try await compressing.withProducer { producer in
            let first = try await producer.send(
                order, key: "abc", to: orders, timestamp: 1_700_000_000_000, headers: headers)
            // The murmur2 hash of "abc" is 479470107.
            try expect([Int64(first.partition), first.offset], [479_470_107 % 3, 0])
            try expect(try await producer.send(nil, key: "abc", to: orders).offset, 1)
            return producer
        }
        try await expectError(.closed) { try await escaped.send(order, to: orders) }
        let records = try await kafka.withConsumer(of: orders, group: id) { consumer in
            try await consumer.records.prefix(2).reduce(into: []) { $0.append($1) }
        }
        try expect(records.map(\.value), [order, nil])
        try expect(records.map(\.key), ["abc", "abc"])
        try expect(records[0].headers, headers)
        try expect(records[0].timestamp, 1_700_000_000_000)
    }

    /// Concurrent tasks overfill a small buffer. No record is lost, and each task's records stay in order.
    func backpressure() async throws {
        let topic = try await topic()
        let (tasks, count) = (3, 8_000)
        let delivered = Atomic(0)
        try await client { $0.properties["buffer.memory"] = "40000" }.withProducer { producer in
            try await withThrowingDiscardingTaskGroup { group in
                for task in 0..<tasks {
                    group.addTask {
                        for number in task * count..<(task + 1) * count {
                            try await producer.enqueue(number, to: topic)
                        }
                    }
                }
            }
            try await producer.enqueue(-1, to: topic) { result in
                if case .success(let metadata) = result {
                    delivered.store(Int(metadata.offset ?? 0), ordering: .relaxed)
                }
            }
            try await producer.flush()
            try expect(delivered.load(ordering: .relaxed), tasks * count)
        }
        let values = try await read(topic, count: tasks * count).compactMap { $0 }
        for task in 0..<tasks {
            try expect(
                values.filter { $0 / count == task } == Array(task * count..<(task + 1) * count),
                true)
        }
    }

    /// Output and offsets commit together, aborted output is invisible, and a new producer fences the old producer.
    func transactions() async throws {
        let (input, output) = (try await topic(count: 3), try await topic("out"))
        let manual = try client { $0.consumer.commitsAutomatically = false }
        try await kafka.withProducer(transactionalID: id) { producer in
            try await expectError(.invalidState) { try await producer.send(9, to: output) }
            try await manual.withConsumer(of: input, group: id) { consumer in
                var hasFailed = false
                for try await record in consumer.records {
                    do {
                        try await producer.withTransaction {
                            try await producer.send(record.value.map { $0 + 10 }, to: output)
                            try await producer.sendOffsetsToTransaction(
                                [record.topicPartition: record.nextOffset],
                                groupMetadata: consumer.groupMetadata())
                            if record.value == 1, !hasFailed { throw ApplicationError() }
                        }
                        if record.value == 2 { consumer.stop() }
                    } catch is ApplicationError {
                        hasFailed = true
                        try await consumer.seekToCommitted()
                    }
                }
            }
            try await expectError(.transactionAbortable) {
                try await producer.withTransaction {
                    try await producer.enqueue(9, to: output)
                    try await producer.enqueue(9, to: output, partition: 5)
                }
            }
            try await producer.withTransaction { try await producer.enqueue(13, to: output) }
        }
        try await fence(output)
        try expect(try await read(output, count: 5), [10, 11, 12, 13, 14])
        try await waitUntil { try await committedOffset(input) == 3 }
    }

    private func fence(_ output: NumberTopic) async throws {
        let error = try await expectError(.transactionFatal) {
            try await kafka.withProducer(transactionalID: id) { old in
                try await old.withTransaction {
                    try await old.send(9, to: output)
                    try await kafka.withProducer(transactionalID: id) { new in
                        try await new.withTransaction { try await new.enqueue(14, to: output) }
                    }
                }
            }
        }
        try expect(error.protocolError, "PRODUCER_FENCED")
    }
}
