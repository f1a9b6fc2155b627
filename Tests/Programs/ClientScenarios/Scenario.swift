import MartletClient

struct ExpectationFailure: Error, CustomStringConvertible {
    let description: String
}

/// An error that stands for a failure in the application's own code.
struct ApplicationError: Error {}

func expect<Value: Equatable>(
    _ actual: Value, _ expected: Value, file: String = #fileID, line: Int = #line
) throws {
    guard actual != expected else { return }
    throw ExpectationFailure(description: "\(file):\(line): \(actual) is not \(expected)")
}

/// Returns the error that `body` must throw.
@discardableResult
nonisolated(nonsending) func expectError<Failure: Error>(
    _ type: Failure.Type, file: String = #fileID, line: Int = #line,
    _ body: nonisolated(nonsending) () async throws -> Void
) async throws -> Failure {
    do { try await body() } catch let error as Failure { return error }
    throw ExpectationFailure(description: "\(file):\(line): no \(type) was thrown")
}

@discardableResult
nonisolated(nonsending) func expectError(
    _ code: KafkaError.Code, file: String = #fileID, line: Int = #line,
    _ body: nonisolated(nonsending) () async throws -> Void
) async throws -> KafkaError {
    let error = try await expectError(KafkaError.self, file: file, line: line, body)
    guard error.code == code else {
        throw ExpectationFailure(
            description: "\(file):\(line): \(error.code) is not \(code): \(error)")
    }
    return error
}

/// Repeats `condition` until it holds. The caller of this program limits the time.
func waitUntil(_ condition: () async throws -> Bool) async rethrows {
    while try await !condition() { await Task.yield() }
}

typealias NumberTopic = KafkaTopic<String, Int>

/// The cluster of one run, and the steps that several scenarios share.
struct Scenario: Sendable {
    let configuration: KafkaConfiguration
    let kafka: KafkaClient
    /// A name that no other run uses, for groups and transactional IDs.
    let id = "s\(UInt64.random(in: 0...(.max)))"

    init(_ configuration: KafkaConfiguration) throws {
        self.configuration = configuration
        kafka = try KafkaClient(configuration)
    }

    func client(_ change: (inout KafkaConfiguration) -> Void) throws -> KafkaClient {
        var changed = configuration
        change(&changed)
        return try KafkaClient(changed)
    }

    /// Creates a topic that contains the numbers below `count`.
    func topic(_ suffix: String = "in", partitions: Int32 = 1, count: Int = 0) async throws
        -> NumberTopic
    {
        let topic = NumberTopic("\(id)-\(suffix)")
        try await kafka.withAdmin { try await $0.createTopic(topic.name, partitions: partitions) }
        try await kafka.withProducer { producer in
            for number in 0..<count { try await producer.enqueue(number, to: topic) }
        }
        return topic
    }

    /// Returns the first `count` committed values of partition 0.
    func read(_ topic: NumberTopic, count: Int) async throws -> [Int?] {
        let reader = try client { $0.consumer.isolationLevel = .readCommitted }
        return try await reader.withConsumer(key: .string, value: .int) { consumer in
            try await consumer.assign([topic.first: .beginning])
            return try await consumer.records.prefix(count).reduce(into: []) { $0.append($1.value) }
        }
    }

    func committedOffset(_ topic: NumberTopic) async throws -> Int64? {
        try await kafka.withAdmin { try await $0.committedOffsets(ofGroup: id)[topic.first] }
    }
}

extension KafkaTopic {
    var first: TopicPartition { TopicPartition(topic: name, partition: 0) }
}
