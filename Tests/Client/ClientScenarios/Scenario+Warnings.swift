import MartletClient
import Synchronization

/// The warnings that a client has reported.
private final class Warnings: Sendable {
    private let messages = Mutex<[String]>([])

    func add(_ message: String) { messages.withLock { $0.append(message) } }

    func contains(_ text: String) -> Bool {
        messages.withLock { $0.contains { $0.contains(text) } }
    }
}

extension Scenario {
    /// A topic is recreated while its partition is paused, and grows past the consumer's position.
    func recreatedTopic() async throws {
        let (topic, warnings) = (try await topic(count: 50), Warnings())
        let watched = try client {
            // Otherwise the consumer's metadata request creates the deleted topic before the scenario does.
            $0.properties["allow.auto.create.topics"] = "false"
            $0.onWarning = warnings.add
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
        try expect(warnings.contains("was deleted and created again"), true)
    }

    /// A consumer that exceeds `max.poll.interval.ms` receives its record again, and a warning that names the setting.
    func pollIntervalExceeded() async throws {
        let (topic, warnings) = (try await topic(count: 1), Warnings())
        let slow = try client {
            $0.properties["max.poll.interval.ms"] = "1000"
            $0.onWarning = warnings.add
        }
        try await slow.withConsumer(of: topic, group: id) { consumer in
            for try await _ in consumer.records { break }
            await waitUntil { await consumer.assignment().isEmpty }
            for try await record in consumer.records { return try expect(record.value, 0) }
        }
        try expect(warnings.contains("max.poll.interval.ms"), true)
    }
}
