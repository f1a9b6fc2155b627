import MartletClient

extension Scenario {
    /// A consumer commits the record that it is processing if its scope returns, but not if its scope throws.
    func commits() async throws {
        let topic = try await topic(count: 10)
        try await expectError(ApplicationError.self) {
            try await kafka.withConsumer(of: topic, group: id) { consumer in
                for try await record in consumer.records where record.value == 3 {
                    throw ApplicationError()
                }
            }
        }
        try expect(try await committedOffset(topic), 3)
        try await kafka.withConsumer(of: topic, group: id) { consumer in
            var values: [Int?] = []
            for try await record in consumer.records {
                values.append(record.value)
                if record.value == 4 {
                    try await consumer.commit()
                    try expect(
                        try await consumer.committedOffsets(of: [topic.first]), [topic.first: 5])
                }
                if record.value == 6 { consumer.stop() }
            }
            try expect(values, [3, 4, 5, 6])
        }
        try expect(try await committedOffset(topic), 7)
    }

    /// Automatic commits advance while the application is still processing the records of one fetch.
    func slowConsumer() async throws {
        let count = 20_000
        let topic = try await topic(count: count)
        let slow = try client { $0.properties["auto.commit.interval.ms"] = "100" }
        try await slow.withConsumer(of: topic, group: id) { consumer in
            var expected = 0
            for try await record in consumer.records {
                try expect(record.value, expected)
                expected += 1
                guard let offset = try await committedOffset(topic), offset > 0 else { continue }
                return try expect(offset <= record.offset && expected < count / 2, true)
            }
        }
    }

    /// A listener receives the assignment, and ends when its task is cancelled.
    func rebalances() async throws {
        let topic = try await topic(count: 1)
        try await kafka.withConsumer(of: topic, group: id) { consumer in
            try await withThrowingTaskGroup { group in
                let (assignments, continuation) = AsyncStream<[TopicPartition]>.makeStream()
                group.addTask {
                    for await case .assigned(let partitions) in consumer.rebalances {
                        continuation.yield(partitions)
                    }
                }
                try expect(try await consumer.records.first { _ in true }?.value, 0)
                try expect(await assignments.first { !$0.isEmpty }, [topic.first])
                group.cancelAll()
                try await group.waitForAll()
            }
        }
    }

    /// A share group redelivers only released records and the record that was being processed when the scope threw.
    func shareGroup() async throws {
        let topic = try await topic()
        try await kafka.withProducer { producer in
            try await withThrowingDiscardingTaskGroup { group in
                // A share group starts at the end of the log, so records are sent until the consumer has one.
                group.addTask {
                    while !Task.isCancelled {
                        try? await producer.enqueue(-1, to: topic); try? await producer.flush()
                    }
                }
                try await kafka.withShareConsumer(of: topic, group: id) { consumer in
                    _ = try await consumer.records.first { _ in true }
                }
                group.cancelAll()
            }
            for number in 0..<4 { try await producer.enqueue(number, to: topic) }
        }
        try await expectError(ApplicationError.self) {
            try await kafka.withShareConsumer(of: topic, group: id) { consumer in
                for try await record in consumer.records {
                    if record.value == 1 { try consumer.acknowledge(as: .reject) }
                    if record.value == 2 { try consumer.acknowledge(as: .release) }
                    if record.value == 3 { throw ApplicationError() }
                }
            }
        }
        try await kafka.withShareConsumer(of: topic, group: id) { consumer in
            let records = try await consumer.records.prefix(2).reduce(into: []) { $0.append($1) }
            try expect(records.map(\.value), [2, 3])
            try expect(records.allSatisfy { $0.deliveryCount ?? 0 >= 2 }, true)
            try await consumer.commit()
            try await expectError(.invalidState) { try consumer.acknowledge(as: .accept) }
        }
    }

    func admin() async throws {
        let topic = try await topic(count: 5)
        try await kafka.withAdmin { admin in
            try expect(try await admin.describeCluster().brokers.isEmpty, false)
            let exists = try await expectError(.rejected) {
                try await admin.createTopic(topic.name)
            }
            try expect(exists.protocolError, "TOPIC_ALREADY_EXISTS")
            try await admin.alterConfigs(ofTopic: topic.name, ["retention.ms": "7200000"])
            try await waitUntil {
                try await admin.describeConfigs(ofTopic: topic.name)["retention.ms"] == "7200000"
            }
            try await admin.createPartitions(of: topic.name, count: 2)
            try await waitUntil { try await admin.describeTopic(topic.name).partitions.count == 2 }
            try await admin.deleteRecords(of: topic.first, before: 2)
            try expect(
                try await admin.listOffsets(of: [topic.first], at: .beginning), [topic.first: 2])
            try expect(try await admin.listOffsets(of: [topic.first], at: .end), [topic.first: 5])
            try await admin.alterCommittedOffsets(ofGroup: id, [topic.first: 4])
            try expect(try await admin.committedOffsets(ofGroup: id), [topic.first: 4])
            try expect(try await admin.describeConsumerGroup(id).state, "Empty")
            try expect(try await admin.listGroups().contains { $0.id == id }, true)
            try await admin.deleteGroup(id)
            try await admin.deleteTopic(topic.name)
            try await waitUntil {
                try await admin.listTopics().allSatisfy { $0.name != topic.name }
            }
        }
    }
}
