internal import ClientRuntime
internal import Configuration
internal import Model
internal import Platform
package import ToolKit

/// The `kafka-console-share-consumer` tool, which consumes a topic in a share group and prints the records.
package enum ConsoleShareConsumer: Tool {
    package static let name = "console-share-consumer"
    package static let summary = "Consume records in a share group and print them."
    package static let handlesInterrupts = true
    package static let flags = [
        Flag.bootstrapServer,
        Flag(
            "command-config", .value("file"), "Consumer properties.", aliases: ["consumer-config"]),
        Flag(
            "command-property", .values("k=v"), "A consumer property.",
            aliases: ["consumer-property"]),
        Flag("topic", .value("name"), "The topic to consume.", isRequired: true),
        Flag("group", .value("id"), "The share group. Default: console-share-consumer."),
        Flag("max-messages", .value("number"), "Exit after this many records."),
        Flag("timeout-ms", .value("ms"), "Exit if no record arrives in this time."),
        Flag("reject", "Reject records, so that they are not redelivered."),
        Flag("release", "Release records for redelivery."),
        Flag(
            "reject-message-on-error", "Reject unreadable records instead of exiting."),
        Flag("formatter", .value("class"), "Default- or NoOpMessageFormatter."),
        Flag(
            "formatter-property", .values("k=v"), "A formatter property, such as print.key=true.",
            aliases: ["property"]),
        Flag("formatter-config", .value("file"), "A file of formatter properties."),
        Flag(
            "key-deserializer", .value("class"),
            "The key deserializer, such as StringDeserializer or LongDeserializer."),
        Flag("value-deserializer", .value("class"), "The value deserializer."),
        Flag("enable-systest-events", "Ignored. Accepted for compatibility."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard !(arguments.has("reject") && arguments.has("release")) else {
            throw .usage("At most one of --reject and --release may be specified.")
        }
        let type: AcknowledgeType =
            arguments.has("reject") ? .reject : arguments.has("release") ? .release : .accept
        let topic = try arguments.requiredIdentifier("topic")
        let limit = try arguments.limit("max-messages")
        let timeout = try arguments.limit("timeout-ms", atMost: Int64(Int32.max))
        var printer = ShareRecordPrinter(
            format: try ConsoleRecordFormat(arguments, host), type: type, limit: limit ?? .max,
            rejectsOnError: arguments.has("reject-message-on-error"), output: host.output)
        let properties = try host.clientProperties(arguments)
        var settings = try ShareConfiguration.fromArguments(
            "group", else: name, arguments, properties)
        settings.acknowledgementMode = .explicit
        // In this tool, `--timeout-ms` limits the wait for records, not the wait for the cluster.
        let connectionArguments = arguments.without("timeout-ms")
        let client = try host.clientConfiguration(connectionArguments, named: name)
        let admin = try await host.admin(connectionArguments)
        try await admin.requireTopic(topic)
        await admin.close()

        let consumer = ShareConsumer(client, share: settings, runtime: try host.runtime())
        InterruptHandler.onSignal { Task { await consumer.close() } }
        InterruptHandler.whenOutputCloses { Task { await consumer.close() } }
        let failure = await printer.run(
            consumer, topic, timeout: timeout.map { .milliseconds($0) })
        // The signal handler may already have called `close()`. A second call waits for the first.
        await consumer.close()
        host.output.error("Processed a total of \(printer.count) messages")
        if InterruptHandler.isInterrupted { return ExitCode.interrupted }
        if let failure { throw .failed("Error processing message: \(failure)") }
        return ExitCode.success
    }
}

/// The poll loop of the console share consumer, which prints and acknowledges records up to a limit.
private struct ShareRecordPrinter {
    let format: ConsoleRecordFormat
    let type: AcknowledgeType
    let limit: Int64
    let rejectsOnError: Bool
    let output: ToolOutput
    private(set) var count: Int64 = 0

    /// Prints records until `--max-messages` is reached, no record arrives within `timeout`, or the user interrupts the
    /// tool. Returns an error message if a failure ended the loop.
    mutating func run(
        _ consumer: ShareConsumer, _ topic: Identifier, timeout: Duration?
    ) async -> String? {
        do {
            try await consumer.subscribe([topic])
            while count < limit {
                let records = try await consumer.poll(timeout: timeout ?? .seconds(600))
                if records.isEmpty, let timeout {
                    output.error(
                        "Error processing message, terminating consumer process: no record for "
                            + "\(timeout.inMilliseconds) ms")
                    return nil
                }
                let (acknowledgements, fault) = print(records)
                try await consumer.acknowledge(acknowledgements)
                if let fault { return fault }
            }
            return nil
        } catch {
            if case .closed = error, InterruptHandler.isInterrupted { return nil }
            return error.description
        }
    }

    /// Prints records and returns their acknowledgements and any formatting error. Printing continues after an error
    /// only if `rejectsOnError` is set.
    private mutating func print(
        _ records: [ShareRecord]
    ) -> (acknowledgements: [(record: ShareRecord, type: AcknowledgeType)], fault: String?) {
        var acknowledgements: [(record: ShareRecord, type: AcknowledgeType)] = []
        var bytes: [UInt8] = []
        defer {
            output.write(bytes)
            output.flush()
        }
        for shared in records.prefix(Int(clamping: limit - count)) {
            count += 1
            let end = bytes.count
            do throws(ConsoleRecordFormat.FormatError) {
                try format.append(shared.record, deliveryCount: shared.deliveryCount, to: &bytes)
                acknowledgements.append((shared, type))
            } catch {
                bytes.removeLast(bytes.count - end)
                guard rejectsOnError else { return (acknowledgements, error.reason) }
                output.error(
                    "Error processing message, rejecting this message: \(error.reason)")
                acknowledgements.append((shared, .reject))
            }
        }
        return (acknowledgements, nil)
    }
}
