internal import Bytes
internal import ClientRuntime
internal import Compression
internal import Model
internal import Platform
internal import Records
internal import Synchronization
internal import TextFormats
package import ToolKit

/// The `kafka-console-producer` tool, which produces each line of standard input as a record.
package enum ConsoleProducer: Tool {
    package static let name = "console-producer"
    package static let summary = "Produce each line of standard input to a topic."
    package static let handlesInterrupts = true
    package static let flags = [
        Flag.bootstrapServer, Flag.zookeeper,
        Flag.producerConfig,
        Flag(
            "command-property", .values("k=v"), "A producer property.",
            aliases: ["producer-property"]),
        Flag("topic", .value("name"), "The topic to produce to.", isRequired: true),
        Flag(
            "reader-property", .values("k=v"), "A line reader property, such as parse.key=true.",
            aliases: ["property"]),
        Flag("reader-config", .value("file"), "A file of line reader properties."),
        Flag("line-reader", .value("class"), "Line-, Avro-, Protobuf- or JsonSchemaMessageReader."),
        Flag(
            "compression-codec", .optional("codec"),
            "none, gzip, snappy, lz4 or zstd. Without a value: gzip."),
        Flag(
            "batch-size", .value("bytes"), "The maximum batch size (batch.size).",
            aliases: ["max-partition-memory-bytes"]),
        Flag("sync", "Wait for each acknowledgement before sending the next record."),
        Flag("timeout", .value("ms"), "How long to wait for a batch to fill (linger.ms)."),
        Flag("request-required-acks", .value("acks"), "0, 1 or all."),
        Flag("request-timeout-ms", .value("ms"), "The request timeout."),
        Flag("max-block-ms", .value("ms"), "How long to block when the buffer is full."),
        Flag("max-memory-bytes", .value("bytes"), "The buffer size (buffer.memory)."),
        Flag(
            "message-send-max-retries", .value("number"),
            "Ignored. delivery.timeout.ms limits retries."),
        Flag("retry-backoff-ms", .value("ms"), "The delay before a retry."),
        Flag("metadata-expiry-ms", .value("ms"), "The metadata refresh interval."),
        Flag("socket-buffer-size", .value("bytes"), "Ignored. The kernel sizes socket buffers."),
    ]

    /// The maximum number of bytes per read from standard input.
    private static let readBytes = 256 << 10
    /// The default of `batch.size`. With Kafka's 16 KiB, the requests and their syncs would limit a bulk load.
    private static let batchBytes = 256 << 10
    /// How long the final flush may take after a signal.
    private static let flushTimeout = Duration.seconds(5)

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        InterruptHandler.onSignal { HostProcess.exit(ExitCode.interrupted) }
        HostProcess.keepFreedMemory()
        let topic = try arguments.requiredIdentifier("topic")
        var reader = LineReader(try LineFormat(arguments, host), topic: topic)
        var client = try host.clientConfiguration(arguments, named: name)
        let properties = try host.clientProperties(arguments)
        var settings = ProducerConfiguration()
        // With `--sync`, only one record is in flight at a time, so lingering cannot fill a batch.
        settings.linger = arguments.has("sync") ? .zero : .milliseconds(1000)
        try settings.apply(properties)
        try apply(arguments, &settings, &client)
        // Without a response, the producer would not split a batch that is too large for the topic.
        if settings.acks != .none, !arguments.has("batch-size"), properties["batch.size"] == nil {
            settings.batchBytes = Self.batchBytes
        }
        // Check the cluster and the topic first, so that the tool fails before the user types any input.
        let admin = try await host.admin(arguments)
        try await admin.requireTopic(try arguments.requiredIdentifier("topic"))
        await admin.close()

        let producer = Producer(client, producer: settings, runtime: try host.runtime())
        let failures = SendFailureReporter(host.output)
        let unacked = UnackedRecordCounter()
        producer.reportBatches { report in
            switch report.outcome {
            case .written: unacked.acknowledge(report.tokens.count)
            case .failed(let error): failures.record(error)
            }
        }
        closeOnSignal(producer, unacked: unacked, output: host.output)
        let isInteractive = StandardStreams.isInputTerminal
        var failed: ToolFailure?
        var records: [ProducerRecord] = []
        var isAtEndOfInput = false
        while !isAtEndOfInput {
            if isInteractive {
                host.output.text(">")
                host.output.flush()
            }
            records.removeAll(keepingCapacity: true)
            do {
                let block = try await input()
                isAtEndOfInput = block.isEmpty
                if isAtEndOfInput {
                    try reader.finish(into: &records)
                } else {
                    try reader.read(block, into: &records)
                }
            } catch {
                failed = error
                isAtEndOfInput = true
            }
            // The lines that precede an invalid line are still produced.
            await send(records, through: producer, isSync: arguments.has("sync"), failures, unacked)
        }
        await producer.close()
        if let failed { throw failed }
        return failures.count > 0 ? ExitCode.failure : ExitCode.success
    }

    /// Installs the signal handler. The first signal flushes the buffered records for at most `flushTimeout` and then
    /// exits. A second signal exits immediately.
    private static func closeOnSignal(
        _ producer: Producer, unacked: UnackedRecordCounter, output: ToolOutput
    ) {
        let reportAndExit: @Sendable () -> Void = {
            let count = unacked.count
            if count > 0 {
                let subject = count == 1 ? "1 record was" : "\(count) records were"
                output.diagnostic(["Interrupted. \(subject) not acknowledged and may be lost."])
            }
            HostProcess.exit(ExitCode.interrupted)
        }
        InterruptHandler.onSignal {
            guard InterruptHandler.count == 1 else { return reportAndExit() }
            Task {
                await producer.close()
                reportAndExit()
            }
            Task {
                await pause(for: Self.flushTimeout)
                reportAndExit()
            }
        }
    }

    private static func input() async throws(ToolFailure) -> SharedBytes {
        do { return try await StandardStreams.readAsynchronously(atMost: readBytes) } catch {
            throw .failed("standard input cannot be read: \(error.reason)")
        }
    }

    private static func send(
        _ records: [ProducerRecord], through producer: Producer, isSync: Bool,
        _ failures: SendFailureReporter, _ unacked: UnackedRecordCounter
    ) async {
        unacked.add(records.count)
        guard isSync else { return await producer.enqueue(records) }
        for record in records {
            do {
                _ = try await producer.send(record)
                unacked.acknowledge(1)
            } catch {
                failures.record(error)
            }
        }
    }

    private static func apply(
        _ arguments: Arguments, _ settings: inout ProducerConfiguration,
        _ client: inout ClientConfiguration
    ) throws(ToolFailure) {
        func milliseconds(_ flag: String) throws(ToolFailure) -> Duration? {
            try arguments.number(flag, in: 0...Int64(Int32.max)).map { .milliseconds($0) }
        }
        if arguments.has("compression-codec") {
            let name = arguments.value("compression-codec") ?? "gzip"
            guard let codec = CompressionCodec(name: name) else {
                throw .usage("Unknown compression codec \(name): none, gzip, snappy, lz4 or zstd")
            }
            settings.compression = codec
        }
        if let text = arguments.value("request-required-acks") {
            settings.acks = try ProducerConfiguration.acks(text)
        }
        if let size = try arguments.number("batch-size", in: 1...1 << 30) {
            settings.batchBytes = Int(size)
        }
        if let size = try arguments.number("max-memory-bytes", in: 1...1 << 40) {
            settings.bufferBytes = Int(size)
        }
        settings.linger = try milliseconds("timeout") ?? settings.linger
        settings.blockMax = try milliseconds("max-block-ms") ?? settings.blockMax
        client.requestTimeout = try milliseconds("request-timeout-ms") ?? client.requestTimeout
        client.retryBackoff = try milliseconds("retry-backoff-ms") ?? client.retryBackoff
        client.metadataMaxAge = try milliseconds("metadata-expiry-ms") ?? client.metadataMaxAge
    }
}

/// A counter of the records that the console producer has read from its input but no broker has acknowledged. These
/// records are buffered, in flight or failed.
private final class UnackedRecordCounter: Sendable {
    private let state = Mutex<Int>(0)

    var count: Int { state.withLock { $0 } }

    func add(_ records: Int) { state.withLock { $0 += records } }

    func acknowledge(_ records: Int) { state.withLock { $0 -= records } }
}

/// A counter of failed sends. It prints the first errors and suppresses consecutive duplicates.
final class SendFailureReporter: Sendable {
    private struct State {
        var count = 0
        var last: ClientError?
    }
    private let state = Mutex(State())
    private let output: ToolOutput
    /// The number of failures after which further failures are counted but not printed.
    private static let maxPrintedErrors = 20

    init(_ output: ToolOutput) { self.output = output }

    var count: Int { state.withLock { $0.count } }

    func record(_ error: ClientError) {
        let shouldPrint = state.withLock { state in
            state.count += 1
            defer { state.last = error }
            return state.count <= Self.maxPrintedErrors && state.last != error
        }
        if shouldPrint { output.error("Error when sending message: \(error.description)") }
    }
}
