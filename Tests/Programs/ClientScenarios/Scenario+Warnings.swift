import MartletClient

extension Scenario {
    /// A topic is recreated while its partition is paused, and grows past the consumer's position.
    func recreatedTopic() async throws {
        let (topic, log) = (try await topic(count: 50), Recording())
        let watched = try client {
            // Otherwise the consumer's metadata request creates the deleted topic before the scenario does.
            $0.properties["allow.auto.create.topics"] = "false"
            $0.logger = log
        }
        try await watched.withConsumer(of: topic, group: id) { consumer in
            for try await record in consumer.records where record.value == 49 { break }
            try await consumer.pause(topic.first)
            try await kafka.withAdmin { try await $0.deleteTopic(topic.name) }
            _ = try await self.topic(count: 80)
            // The deletion can cause a rebalance, which revokes the partition and thereby ends the pause.
            try? await consumer.resume(topic.first)
            var values: [Int?] = []
            for try await record in consumer.records {
                values.append(record.value)
                if record.value == 79 { break }
            }
            try expect(values, Array(0..<80))
        }
        try expect(log.events("topicRecreated").first?.fields["topic"], topic.name)
    }

    /// A consumer that exceeds `max.poll.interval.ms` logs a warning while it is still processing the record, and again
    /// before each further delivery of that record.
    func pollIntervalExceeded() async throws {
        let (topic, log) = (try await topic(count: 1), Recording())
        let slow = try client {
            $0.properties["max.poll.interval.ms"] = "1000"
            $0.logger = log
        }
        try await slow.withConsumer(of: topic, group: id) { consumer in
            var deliveries = 0
            for try await record in consumer.records {
                try expect(record.value, 0)
                deliveries += 1
                if deliveries == 3 { break }
                let earlierCount = log.events("membershipLost").count
                await waitUntil { log.events("membershipLost").count > earlierCount }
            }
        }
        let warning = log.events("membershipLost").last
        try expect(warning?.level, .warning)
        try expect(warning?.fields["group"], id)
        try expect(warning?.message.contains("max.poll.interval.ms (1000 ms)"), true)
        try expect(log.events("partitionsLost").first?.fields["partitions"], "\(topic.first)")
    }

    /// Clients log their rebalances and connection failures, and their counters are exact when they have closed.
    func monitoring() async throws {
        let (topic, recording) = (try await topic(), Recording())
        let watched = try client {
            $0.logger = recording
            $0.metrics = recording
            $0.metricsInterval = .milliseconds(10)
        }
        try await watched.withProducer {
            for number in 0..<100 { try await $0.enqueue(number, to: topic) }
        }
        try expect(recording.values("produced_records_total"), [100])
        try await watched.withConsumer(of: topic, group: id) { consumer in
            for try await record in consumer.records where record.value == 99 { break }
            try await kafka.withProducer { try await $0.send(100, to: topic) }
            await waitUntil { recording.values("consumer_lag") == [1] }
        }
        try expect(recording.values("fetched_records_total"), [100])
        try expect(recording.values("consumer_lag") + recording.values("connections"), [])
        try expect(recording.events("positionReset").first?.fields["offset"], "0")
        for name in ["partitionsAssigned", "partitionsRevoked"] {
            try expect(recording.events(name).first?.fields["partitions"], "\(topic.first)")
        }
        let unreachable = try client {
            $0.bootstrapServers = ["127.0.0.1:1"]
            $0.shutdownTimeout = .zero
            $0.logger = recording
        }
        try await unreachable.withConsumer(of: topic, group: id) { _ in
            await waitUntil {
                recording.events("connectionFailed").contains {
                    $0.fields["address"] == "127.0.0.1:1"
                }
            }
        }
    }
}
