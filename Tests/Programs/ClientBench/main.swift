// ClientBench produce|fetch topic=T records=N size=BYTES partitions=N [PROPERTY=VALUE...]
//
// The counterpart of Tests/Bench/client.c for MartletClient. It uses only the public API, as an application would.

import MartletClient

struct BenchFailure: Error {
    let reason: String
}

func produce(
    _ count: Int, of size: Int, to topic: KafkaTopic<[UInt8], [UInt8]>, _ kafka: KafkaClient
) async throws {
    let value = (0..<size).map { UInt8(65 + $0 * 7919 % 26) }
    try await kafka.withProducer { producer in
        for _ in 0..<count { try await producer.enqueue(value, to: topic) }
    }
}

/// Returns the total size of the values.
func fetch(_ count: Int, from partitions: [TopicPartition], _ kafka: KafkaClient) async throws
    -> Int
{
    try await kafka.withConsumer(key: .bytes, value: .bytes) { consumer in
        try await consumer.assign(
            Dictionary(uniqueKeysWithValues: partitions.map { ($0, .beginning) }))
        var (seen, bytes) = (0, 0)
        for try await record in consumer.records {
            bytes += record.value?.count ?? 0
            seen += 1
            if seen == count { break }
        }
        return bytes
    }
}

/// Runs on the concurrency pool rather than the main actor, like the tasks of a server.
@concurrent
func run(_ arguments: [String]) async throws {
    var properties: [String: String] = [:]
    for argument in arguments.dropFirst() {
        let parts = argument.split(separator: "=", maxSplits: 1).map(String.init)
        properties[parts[0]] = parts.last
    }
    let numbers = ["records", "size", "partitions"].compactMap {
        properties.removeValue(forKey: $0).flatMap { Int($0) }
    }
    guard numbers.count == 3, let topic = properties.removeValue(forKey: "topic") else {
        throw BenchFailure(reason: "topic, records, size and partitions are required")
    }
    let (count, size) = (numbers[0], numbers[1])
    let kafka = try KafkaClient(KafkaConfiguration(properties: properties))
    if let warning = kafka.configurationWarnings.first { throw BenchFailure(reason: warning) }
    guard arguments.first == "fetch" else {
        return try await produce(count, of: size, to: KafkaTopic(topic), kafka)
    }
    let partitions = (0..<numbers[2]).map { TopicPartition(topic: topic, partition: Int32($0)) }
    let bytes = try await fetch(count, from: partitions, kafka)
    guard bytes == count * size else { throw BenchFailure(reason: "received \(bytes) bytes") }
}

try await run(Array(CommandLine.arguments.dropFirst()))
