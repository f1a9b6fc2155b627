internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import Model
internal import Observability
internal import Platform
internal import Records
internal import TextFormats
package import ToolKit

/// The `kafka-console-consumer` tool, which consumes records and prints them to standard output.
package enum ConsoleConsumer: Tool {
    package static let name = "console-consumer"
    package static let summary = "Consume records and print them to standard output."
    package static let handlesInterrupts = true
    package static let flags = [
        Flag.bootstrapServer, Flag.zookeeper,
        Flag.consumerConfig,
        Flag(
            "command-property", .values("k=v"), "A consumer property.",
            aliases: ["consumer-property"]),
        Flag("topic", .value("name"), "The topic to consume."),
        Flag(
            "include", .value("regex"), "A regular expression for the topics to consume.",
            aliases: ["whitelist"]),
        Flag("partition", .value("number"), "Consume only this partition."),
        Flag("offset", .value("offset"), "The start offset: a number, earliest or latest."),
        Flag("from-beginning", "Start at the earliest offset."),
        Flag("max-messages", .value("number"), "Exit after this many records."),
        Flag("timeout-ms", .value("ms"), "Exit if no record arrives in this time."),
        Flag(
            "group", .value("id"),
            "The consumer group to join and commit offsets for. Without a group, the tool "
                + "consumes all partitions."),
        Flag("isolation-level", .value("level"), "read_committed or read_uncommitted."),
        Flag(
            "formatter", .value("class"),
            "Default-, NoOp-, Avro-, Protobuf-, JsonSchema-, Offsets-, GroupMetadata-, TransactionLog- or "
                + "ShareGroupStateMessageFormatter."
        ),
        Flag(
            "formatter-property", .values("k=v"), "A formatter property, such as print.key=true.",
            aliases: ["property"]),
        Flag("formatter-config", .value("file"), "A file of formatter properties."),
        Flag(
            "key-deserializer", .value("class"),
            "The key deserializer, such as StringDeserializer or LongDeserializer."),
        Flag("value-deserializer", .value("class"), "The value deserializer."),
        Flag("skip-message-on-error", "Skip unreadable records instead of exiting."),
        Flag("enable-systest-events", "Ignored. Accepted for compatibility."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        HostProcess.keepFreedMemory()
        let format = try ConsoleRecordFormat(arguments, host)
        let start = try start(arguments)
        let limit = try arguments.limit("max-messages")
        let timeout = try arguments.limit("timeout-ms", atMost: Int64(Int32.max))
        var settings = ConsumerConfiguration()
        settings.offsetReset = start.reset
        let properties = try host.clientProperties(arguments)
        try settings.apply(properties)
        try settings.apply(
            group: properties, named: try group(arguments, properties).map(Identifier.init))
        if let level = arguments.value("isolation-level") {
            settings.isolationLevel = try ConsumerConfiguration.parseIsolationLevel(level)
        }
        // In this tool, `--timeout-ms` limits the wait for records, not the wait for the cluster.
        let connectionArguments = arguments.without("timeout-ms")
        let client = try host.clientConfiguration(connectionArguments, named: name)
        let subscription = try subscription(arguments)
        let admin = try await host.admin(connectionArguments)
        var single: TopicPartition?
        if let topic = arguments.identifier("topic") {
            single = try partition(arguments, of: try await admin.requireTopic(topic))
        }
        await admin.close()

        let corruptFetches = CorruptFetchTracker()
        var instrumentation = Instrumentation()
        instrumentation.logger = corruptFetches
        let consumer = try host.makeConsumer(client, settings, instrumentation: instrumentation)
        InterruptHandler.onSignal { consumer.interrupt() }
        InterruptHandler.whenOutputCloses { consumer.interrupt() }
        if let single {
            await consumer.assign([(single, start.position)])
        } else {
            let isMember = settings.group != nil
            try await mapClientError { () async throws(ClientError) in
                isMember
                    ? try await consumer.subscribe(subscription)
                    : try await consumer.subscribeWithoutGroup(subscription)
            }
        }
        var printer = ConsoleRecordPrinter(
            format: format, limit: limit, skipsErrors: arguments.has("skip-message-on-error"),
            output: host.output, corruptFetches: corruptFetches)
        let wait = timeout.map { Duration.milliseconds($0) }
        let code = await printer.run(consumer, timeout: wait)
        host.output.error("Processed a total of \(printer.count) messages")
        await consumer.close()
        return code
    }

    private struct StartOptions {
        let position: StartPosition
        let reset: OffsetReset
    }

    private static func start(_ arguments: Arguments) throws(ToolFailure) -> StartOptions {
        try arguments.checkMutuallyExclusive("topic", "include")
        guard arguments.has("topic") || arguments.has("include") else {
            throw .usage("Exactly one of --include/--topic is required.")
        }
        if arguments.has("partition"), !arguments.has("topic") {
            throw .usage("The topic is required when partition is specified.")
        }
        if arguments.has("offset"), !arguments.has("partition") {
            throw .usage("The partition is required when offset is specified.")
        }
        if arguments.has("offset"), arguments.has("from-beginning") {
            throw .usage("from-beginning and offset cannot be specified together.")
        }
        let reset: OffsetReset = arguments.has("from-beginning") ? .earliest : .latest
        guard let text = arguments.value("offset") else {
            return StartOptions(position: .reset(reset), reset: reset)
        }
        switch text.lowercased() {
        case "earliest": return StartOptions(position: .reset(.earliest), reset: .earliest)
        case "latest": return StartOptions(position: .reset(.latest), reset: .latest)
        default:
            guard let offset = Int64(text), offset >= 0 else {
                throw .usage(
                    "The provided offset value '\(text)' is incorrect. Valid values are "
                        + "'earliest', 'latest', or a non-negative long.")
            }
            return StartOptions(position: .offset(Offset(offset)), reset: .latest)
        }
    }

    /// Returns the ID of the consumer group to join, or nil to consume without a group.
    private static func group(
        _ arguments: Arguments, _ properties: Properties
    ) throws(ToolFailure) -> String? {
        let named = properties["group.id"]
        if let given = arguments.value("group"), let named, given != named {
            throw .usage(
                "The group ids provided in different places (directly using '--group', via "
                    + "'--command-property', or via '--command-config') do not match. Detected group "
                    + "ids: '\(given)', '\(named)'")
        }
        let group = arguments.value("group") ?? named
        if group != nil, arguments.has("partition") {
            throw .usage("Options group and partition cannot be specified together.")
        }
        return group
    }

    private static func subscription(_ arguments: Arguments) throws(ToolFailure) -> Subscription {
        if let text = arguments.value("include") {
            return .pattern(Identifier(TopicPattern.cleaned(text)))
        }
        return .topics([try arguments.requiredIdentifier("topic")])
    }

    /// Returns the partition that `--partition` selects, or nil if the flag is absent.
    private static func partition(
        _ arguments: Arguments, of all: [TopicPartition]
    ) throws(ToolFailure) -> TopicPartition? {
        guard let number = try arguments.number("partition", in: 0...Int64(Int32.max)) else {
            return nil
        }
        let topic = try arguments.requiredIdentifier("topic")
        let wanted = TopicPartition(topic, Int32(number))
        guard all.contains(wanted) else {
            throw .failed(
                "Partition \(wanted) does not exist. The topic's partition count is \(all.count).")
        }
        return wanted
    }
}

/// The poll loop of the console consumer, which formats and prints records up to an optional limit.
private struct ConsoleRecordPrinter {
    let format: ConsoleRecordFormat
    let limit: Int64?
    let skipsErrors: Bool
    let output: ToolOutput
    let corruptFetches: CorruptFetchTracker
    private(set) var count: Int64 = 0

    private var isDone: Bool { limit.map { count >= $0 } ?? false }

    /// Prints records until `--max-messages` is reached, no record arrives within `timeout`, or the user interrupts the
    /// tool. Returns the exit code.
    mutating func run(_ consumer: Consumer, timeout: Duration?) async -> Int32 {
        while !isDone {
            do {
                let chunks = try await consumer.pollChunks(timeout: timeout ?? .seconds(600))
                if chunks.isEmpty, let timeout {
                    output.error(
                        "Error processing message, terminating consumer process: no record for "
                            + "\(timeout.inMilliseconds) ms")
                    let errors = await corruptFetches.errors(of: consumer)
                    for error in errors { output.error("Error processing message: \(error)") }
                    return errors.isEmpty ? ExitCode.success : ExitCode.failure
                }
                for (index, chunk) in chunks.enumerated() {
                    corruptFetches.recordProgress(chunk)
                    let (next, fault) = print(chunk)
                    if let fault { output.error("Error processing message: \(fault)") }
                    guard isDone || (fault != nil && !skipsErrors) else { continue }
                    // Rewind to the first unprinted record, so that the group does not commit past it.
                    await consumer.rewind(chunks[index...], from: next)
                    output.flush()
                    return fault == nil || skipsErrors ? ExitCode.success : ExitCode.failure
                }
                output.flush()
            } catch {
                if case .closed = error {
                    return InterruptHandler.isInterrupted
                        ? ExitCode.interrupted : ExitCode.outputClosed
                }
                output.error("Error processing message: \(error.description)")
                guard skipsErrors, case .corruptBatch(let partition, let offset, _) = error else {
                    return ExitCode.failure
                }
                await consumer.seek(partition, to: .offset(offset + 1))
            }
        }
        return ExitCode.success
    }

    /// Prints the fetched records of one partition. Returns the offset after the last printed record, and the first
    /// error. Printing continues after an error only if `skipsErrors` is set.
    private mutating func print(_ chunk: FetchedChunk) -> (next: Offset, fault: String?) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(chunk.size)
        var fault: String?
        var next = chunk.firstOffset
        var isChunkComplete = true
        var printed: Int64 = 0
        let allowed = limit.map { $0 - count } ?? .max
        let (format, skipsErrors) = (format, skipsErrors)
        for batch in chunk.batches {
            do throws(ClientError) {
                try chunk.forEachRecord(of: batch) { record in
                    guard printed < allowed, fault == nil || skipsErrors else {
                        isChunkComplete = false
                        return
                    }
                    printed += 1
                    next = record.offset + 1
                    do throws(ConsoleRecordFormat.FormatError) {
                        try format.append(record, to: &bytes)
                    } catch {
                        fault = fault ?? error.reason
                    }
                }
            } catch {
                fault = fault ?? error.description
                isChunkComplete = isChunkComplete && skipsErrors
            }
        }
        count += printed
        output.write(bytes)
        return (isChunkComplete ? chunk.nextOffset : next, fault)
    }
}
