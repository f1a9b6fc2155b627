internal import Bytes
internal import ClientRuntime
internal import Model
internal import Platform
internal import Records
package import ToolKit

/// The `kafka-e2e-latency` tool, which measures the latency from producer to consumer, one record at a time.
package enum EndToEndLatency: Tool {
    package static let name = "e2e-latency"
    package static let aliases = ["end-to-end-latency"]
    package static let summary = "Measure the latency from producing a record to consuming it."
    package static let synopsis =
        "[broker_list topic num_records producer_acks record_size [properties_file]]"
    package static let maxPositionals = 6
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag.bootstrapServer,
        Flag("command-config", .value("file"), "Client properties."),
        Flag("topic", .value("name"), "The topic. It is created if it does not exist."),
        Flag("num-records", .value("number"), "The number of records."),
        Flag("producer-acks", .value("acks"), "1 or all."),
        Flag("record-size", .value("bytes"), "Size of each value."),
        Flag("record-key-size", .value("bytes"), "Size of each key; 0: no key."),
        Flag("num-headers", .value("number"), "The number of headers per record."),
        Flag("record-header-key-size", .value("bytes"), "Size of each header's key."),
        Flag("record-header-size", .value("bytes"), "Size of each header's value; -1: null."),
    ]

    /// The flags that correspond to the deprecated positional arguments, in order.
    private static let positionalFlagNames = [
        "bootstrap-server", "topic", "num-records", "producer-acks", "record-size",
        "command-config",
    ]

    package static func run(
        _ given: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let arguments = try convertPositionals(given, on: host)
        let load = try LatencyWorkload(arguments)
        var client = try host.clientConfiguration(arguments)
        let properties = try host.clientProperties(arguments)
        var reading = ConsumerConfiguration()
        try reading.apply(properties)
        reading.maxWait = .zero
        var writing = ProducerConfiguration()
        try writing.apply(properties)
        writing.linger = .zero
        writing.acks = load.acks
        let admin = try await host.admin(arguments)
        let starts = try await endOffsets(of: load.topic, admin, host.output)
        await admin.close()
        client.clientID = "\(client.clientID)-e2e"
        let consumer = try host.makeConsumer(client, reading)
        let producer = Producer(client, producer: writing, runtime: try host.runtime())
        await consumer.assign(starts)
        try await load.run(producer, consumer, host.output)
        await producer.close()
        await consumer.close()
        return ExitCode.success
    }

    /// Converts the deprecated positional arguments to the equivalent flags.
    private static func convertPositionals(
        _ arguments: Arguments, on host: ToolContext
    ) throws(ToolFailure) -> Arguments {
        guard !arguments.positionals.isEmpty else { return arguments }
        guard arguments.positionals.count >= 5 else {
            throw .usage("Expected: broker_list topic num_records producer_acks record_size")
        }
        for name in positionalFlagNames where arguments.has(name) {
            throw .usage("Option \"[\(name)]\" can't be used with positional arguments")
        }
        host.output.error(
            "WARNING: Positional arguments are deprecated and may be removed. Use named "
                + "options such as --bootstrap-server instead.")
        let named = zip(positionalFlagNames, arguments.positionals).map { "--\($0)=\($1)" }
        return try Arguments(named, flags: flags)
    }

    /// Returns the end offset of each partition as the consumer's start position. Creates the topic if it does not
    /// exist.
    private static func endOffsets(
        of topic: Identifier, _ admin: Admin, _ output: ToolOutput
    ) async throws(ToolFailure) -> [(partition: TopicPartition, start: StartPosition)] {
        try await mapClientError { () async throws(ClientError) in
            var partitions = try await partitions(of: topic, admin)
            if partitions.isEmpty {
                output.line(
                    "Topic \"\(topic)\" does not exist. Will create topic with 1 partition(s) and "
                        + "replication factor = 1")
                let new = NewTopic(name: topic, partitionCount: 1, replicationFactor: 1)
                try await admin.createTopics([new])
                partitions = [TopicPartition(topic, 0)]
            }
            let found = try await admin.listOffsets(partitions.map { ($0, .latest) })
            return try found.map { partition, result throws(ClientError) in
                (partition, .offset(try result.get().offset))
            }
        }
    }

    private static func partitions(
        of topic: Identifier, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition] {
        for (_, result) in try await admin.describeTopics([topic]) {
            switch result {
            case .success(let description):
                return description.partitions.map { TopicPartition(topic, $0.partition) }
            case .failure(.rejected(.unknownTopicOrPartition, _)): break
            case .failure(let error): throw error
            }
        }
        return []
    }
}

/// The workload of the end-to-end latency test.
struct LatencyWorkload: Sendable {
    let topic: Identifier
    let count: Int
    let acks: Acks
    let valueSize: Int
    let keySize: Int
    let headerCount: Int
    let headerKeySize: Int
    /// The size of each header value in bytes, or nil for null header values.
    let headerValueSize: Int?

    /// The poll timeout for one record.
    private static let pollTimeout = Duration.seconds(60)
    /// The number of records between progress lines.
    private static let progressInterval = 1_000
    private static let sizeMax: Int64 = 1 << 30

    init(_ arguments: Arguments) throws(ToolFailure) {
        func number(_ name: String, _ least: Int64, _ most: Int64) throws(ToolFailure) -> Int {
            guard let number = try arguments.number(name, in: least...most) else {
                throw .usage("Missing required argument \"[\(name)]\"")
            }
            return Int(number)
        }
        func size(_ name: String, least: Int64 = 0) throws(ToolFailure) -> Int? {
            try arguments.number(name, in: least...Self.sizeMax).map { Int($0) }
        }
        topic = try arguments.requiredIdentifier("topic")
        count = try number("num-records", 1, 1 << 40)
        valueSize = try number("record-size", 0, Self.sizeMax)
        acks = try ProducerConfiguration.acks(try arguments.required("producer-acks"))
        guard acks != .none else {
            throw .usage(
                "Latency testing requires synchronous acknowledgement. Please use 1 or all")
        }
        keySize = try size("record-key-size") ?? 0
        headerCount = Int(try arguments.number("num-headers", in: 0...10_000) ?? 0)
        headerKeySize = try size("record-header-key-size") ?? 0
        let headerSize = try size("record-header-size", least: -1) ?? 0
        headerValueSize = headerSize < 0 ? nil : headerSize
    }

    /// Produces and consumes one record at a time, and prints the latencies. The consumer must be positioned at the end
    /// of the topic.
    func run(
        _ producer: Producer, _ consumer: Consumer, _ output: ToolOutput
    ) async throws(ToolFailure) {
        var random = PRNG(seed: 0)
        var latencies = LatencyHistogram()
        for number in 0..<count {
            let record = record(&random)
            let start = SystemClock.monotonic()
            try await mapClientError { () async throws(ClientError) in
                _ = try await producer.send(record)
            }
            let read = try await mapClientError { () async throws(ClientError) in
                try await consumer.poll(timeout: Self.pollTimeout)
            }
            let latency = Double((SystemClock.monotonic() - start).inNanoseconds) / 1e6
            try Self.check(read, against: record)
            latencies.add(latency)
            guard number % Self.progressInterval == 0 else { continue }
            output.line("\(number)\t\(latency)")
            output.flush()
        }
        for line in Self.summary(latencies) { output.line(line) }
    }

    func record(_ random: inout PRNG) -> ProducerRecord {
        let key = keySize > 0 ? Self.letters(keySize, &random) : nil
        let value = Self.letters(valueSize, &random)
        let headers = (0..<headerCount).map { _ in
            RecordHeader(
                key: Self.letters(headerKeySize, &random),
                value: headerValueSize.map { Self.letters($0, &random) })
        }
        return ProducerRecord(topic: topic, key: key, value: value, headers: headers)
    }

    private static func letters(_ count: Int, _ random: inout PRNG) -> SharedBytes {
        SharedBytes((0..<count).map { _ in UInt8(ascii: "A") + UInt8(random.nextInt(26)) })
    }

    /// Throws unless the consumed records (`read`) consist of exactly the record that was sent.
    static func check(
        _ read: [ConsumerRecord], against sent: ProducerRecord
    ) throws(ToolFailure) {
        guard let first = read.first else {
            throw .failed(
                "poll() timed out before finding a result (timeout:[\(pollTimeout.inMilliseconds)ms])"
            )
        }
        guard read.count == 1 else {
            throw .failed(
                "Only one result was expected during this test. We found [\(read.count)]")
        }
        for (what, found, wanted) in [
            ("value", first.value, sent.value), ("key", first.key, sent.key),
        ] where found != wanted {
            throw .failed(
                "The message \(what) read [\(found?.readable ?? "null")] did not match the message "
                    + "\(what) sent [\(wanted?.readable ?? "null")]")
        }
        guard first.headers == sent.headers else {
            throw .failed("The headers read did not match the headers sent")
        }
    }

    static func summary(_ latencies: LatencyHistogram) -> [String] {
        [
            "Avg latency: \(TextFormatting.fixed(latencies.average, 4)) ms",
            "Percentiles: 50th = \(latencies.percentile(0.5)), 99th = "
                + "\(latencies.percentile(0.99)), 99.9th = \(latencies.percentile(0.999))",
        ]
    }
}
