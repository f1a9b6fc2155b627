internal import ClientRuntime
internal import Model
internal import Platform
internal import TextFormats
package import ToolKit

/// The `kafka-verifiable-share-consumer` tool, which consumes in a share group and prints each event as JSON.
package enum VerifiableShareConsumer: Tool {
    package static let name = "verifiable-share-consumer"
    package static let summary = "Consume in a share group and print each event as JSON."
    package static let helpExitCode = ExitCode.success
    package static let handlesInterrupts = true
    package static let lastValueWins = true
    package static let flags = [
        Flag.bootstrapServer, Flag.consumerConfig,
        Flag("topic", .value("name"), "The topic to consume.", isRequired: true),
        Flag("group-id", .value("id"), "The share group.", isRequired: true),
        Flag("max-messages", .value("number"), "The number of records, or -1 for no limit."),
        Flag("verbose", "Print an event for each record."),
        Flag(
            "acknowledgement-mode", .value("mode"),
            "auto (with the next poll; the default), sync or async."),
        Flag(
            "ack-pattern", .value("types"),
            "The acknowledgement types to cycle through by offset: accept, release, reject, renew."),
        Flag(
            "offset-reset-strategy", .value("name"),
            "The group's reset strategy: earliest or latest."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let limit = try arguments.number("max-messages", in: -1 ... .max) ?? -1
        let topic = try arguments.requiredIdentifier("topic")
        let mode = try mode(arguments)
        let pattern = try pattern(arguments, mode)
        let properties = try host.clientProperties(arguments)
        let group = try arguments.requiredIdentifier("group-id")
        let strategy = try strategy(arguments)
        var settings = try ShareConfiguration.fromArguments(
            "group-id", else: group.text, arguments, properties)
        settings.acknowledgementMode = pattern.isEmpty ? .implicit : .explicit
        let client = try host.clientConfiguration(arguments)
        let admin = try await host.admin(arguments)
        try await admin.requireTopic(topic)
        let consumer = ShareConsumer(client, share: settings, runtime: try host.runtime())
        host.output.event("startup_complete")
        if let strategy {
            try await requireSuccess(
                await admin.alterConfigs(
                    of: ConfigResource(.group, group),
                    [.set("share.auto.offset.reset", strategy)]))
            host.output.event(
                "offset_reset_strategy_set", ["offsetResetStrategy": strategy])
        }
        await admin.close()
        InterruptHandler.onSignal {
            if InterruptHandler.count == 1 { host.output.event("shutdown_requested") }
            Task { await consumer.close() }
        }
        var run = VerifiableShareConsumerRun(
            limit: limit < 0 ? .max : limit, isVerbose: arguments.has("verbose"), mode: mode,
            pattern: pattern, output: host.output)
        let failure = await run.read(consumer, topic)
        await consumer.close()
        // The responses to the final acknowledgements have arrived by now.
        await run.printAcknowledgementResults(consumer)
        host.output.event("shutdown_complete")
        if let failure { throw .failed(failure.description) }
        return ExitCode.success
    }

    private static func mode(
        _ arguments: Arguments
    ) throws(ToolFailure) -> VerifiableShareConsumerRun.Mode {
        let text = arguments.value("acknowledgement-mode") ?? "auto"
        guard let mode = VerifiableShareConsumerRun.Mode(rawValue: text.lowercased()) else {
            throw .usage("acknowledgement-mode \(text): must be auto, sync or async")
        }
        return mode
    }

    private static func strategy(_ arguments: Arguments) throws(ToolFailure) -> String? {
        guard let text = arguments.value("offset-reset-strategy")?.lowercased(), !text.isEmpty
        else { return nil }
        guard ["earliest", "latest"].contains(text) else {
            throw .usage("offset-reset-strategy \(text): must be earliest or latest")
        }
        return text
    }

    private static func pattern(
        _ arguments: Arguments, _ mode: VerifiableShareConsumerRun.Mode
    ) throws(ToolFailure) -> [AcknowledgeType] {
        var pattern: [AcknowledgeType] = []
        for word in (arguments.value("ack-pattern") ?? "").split(separator: ",") {
            let name = word.filter { !$0.isWhitespace }.lowercased()
            guard let type = AcknowledgeType.allCases.first(where: { "\($0)" == name }) else {
                throw .usage("ack-pattern \(word): must be one of accept, release, reject, renew")
            }
            pattern.append(type)
        }
        guard pattern.isEmpty || mode != .auto else {
            throw .usage(
                "--ack-pattern requires --acknowledgement-mode to be 'sync' or 'async', not 'auto'")
        }
        guard pattern.isEmpty || pattern.contains(where: { $0 != .renew }) else {
            throw .usage("--ack-pattern must contain at least one non-RENEW type")
        }
        return pattern
    }
}

/// One run of the verifiable share consumer, which polls, acknowledges and prints the events.
struct VerifiableShareConsumerRun {
    /// The mode that determines when acknowledgements are sent.
    enum Mode: String, Hashable {
        /// The consumer sends acknowledgements with the next poll.
        case auto
        case async
        case sync
    }

    let limit: Int64
    let isVerbose: Bool
    let mode: Mode
    /// The acknowledgement types of `--ack-pattern`, applied cyclically by record offset. If the list is empty, all
    /// records are accepted.
    let pattern: [AcknowledgeType]
    let output: ToolOutput
    private var acknowledged: Int64 = 0
    /// The next index into the `--ack-pattern` list for each record whose acquisition lock was renewed.
    private var renewed: [TopicPartition: [Offset: Int]] = [:]

    /// The poll timeout. Acknowledgement results are printed when a poll returns.
    private static let pollTimeout = Duration.seconds(1)

    init(
        limit: Int64, isVerbose: Bool, mode: Mode, pattern: [AcknowledgeType], output: ToolOutput
    ) {
        self.limit = limit
        self.isVerbose = isVerbose
        self.mode = mode
        self.pattern = pattern
        self.output = output
    }

    /// Consumes until `limit` records are acknowledged or the user interrupts the tool. Returns the error that ended
    /// the loop, if any.
    mutating func read(_ consumer: ShareConsumer, _ topic: Identifier) async -> ClientError? {
        // The first call makes the consumer start retaining acknowledgement results.
        _ = await consumer.takeOutcomes()
        do throws(ClientError) {
            try await consumer.subscribe([topic])
            while acknowledged < limit {
                let records = try await consumer.poll(timeout: Self.pollTimeout)
                await printAcknowledgementResults(consumer)
                guard !records.isEmpty else { continue }
                if !pattern.isEmpty {
                    try await consumer.acknowledge(records.map { ($0, type(for: $0.record)) })
                }
                printConsumed(records.map(\.record))
                switch mode {
                case .auto: break
                case .async: consumer.commitAsync()
                case .sync:
                    await consumer.commit()
                    await printAcknowledgementResults(consumer)
                }
            }
            return nil
        } catch {
            if case .closed = error, InterruptHandler.isInterrupted { return nil }
            return error
        }
    }

    private mutating func type(for record: ConsumerRecord) -> AcknowledgeType {
        let patternIndex =
            renewed[record.partition]?.removeValue(forKey: record.offset)
            ?? Int(record.offset.rawValue % Int64(pattern.count))
        let type = pattern[patternIndex]
        if type == .renew {
            // A renewed record is returned again. Advance its index in the pattern, so that it is not renewed forever.
            renewed[record.partition, default: [:]][record.offset] =
                (patternIndex + 1) % pattern.count
        }
        return type
    }

    // MARK: Output

    private func printConsumed(_ records: [ConsumerRecord]) {
        if isVerbose {
            for record in records {
                output.event("record_data", VerifiableEvent.record(record), shouldFlush: false)
            }
        }
        output.event("records_consumed", Self.consumed(records))
    }

    /// Prints the acknowledgement results that have arrived since the last call.
    mutating func printAcknowledgementResults(_ consumer: ShareConsumer) async {
        for outcome in await consumer.takeOutcomes() {
            let (count, members) = Self.acknowledged(outcome, countsTypes: !pattern.isEmpty)
            output.event("offsets_acknowledged", members)
            if outcome.failure == nil { acknowledged += count }
        }
    }

    /// Returns the fields of `records_consumed`: the consumed offsets of each partition.
    static func consumed(_ records: [ConsumerRecord]) -> JSONValue {
        var offsets: [TopicPartition: [Int64]] = [:]
        for record in records {
            offsets[record.partition, default: []].append(record.offset.rawValue)
        }
        let partitions = offsets.sorted { $0.key < $1.key }.map { partition, offsets in
            partitionOffsetsJSON(partition, offsets.sorted())
        }
        return ["count": records.count, "partitions": partitions]
    }

    private static func partitionOffsetsJSON(_ partition: TopicPartition, _ offsets: [Int64])
        -> JSONValue
    {
        partition.jsonValue.merging(["count": offsets.count, "offsets": offsets])
    }

    static func acknowledged(
        _ outcome: AcknowledgementOutcome, countsTypes: Bool
    ) -> (count: Int64, members: JSONValue) {
        var offsets: [Int64] = []
        var types: [AcknowledgeType: Int64] = [:]
        for range in outcome.ranges {
            let numbers = range.offsets.lowerBound.rawValue...range.offsets.upperBound.rawValue
            offsets += numbers
            types[range.type, default: 0] += Int64(numbers.count)
        }
        var members: JSONValue = [
            "count": offsets.count,
            "partitions": [partitionOffsetsJSON(outcome.partition, offsets)],
            "success": outcome.failure == nil,
        ]
        if let failure = outcome.failure {
            members = members.merging(["error": failure.description])
        } else if countsTypes {
            let counts = types.sorted { $0.key.rawValue < $1.key.rawValue }.map {
                ("\($0)".uppercased(), $1)
            }
            members = members.merging(["ackTypeCounts": JSONValue(entries: counts)])
        }
        return (Int64(offsets.count), members)
    }
}
