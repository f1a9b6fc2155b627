internal import ClientRuntime
internal import Configuration
internal import Model
internal import Platform
internal import TextFormats
package import ToolKit

/// The `kafka-verifiable-consumer` tool, which consumes in a consumer group and prints each event as JSON.
package enum VerifiableConsumer: Tool {
    package static let name = "verifiable-consumer"
    package static let summary = "Consume in a consumer group and print each event as JSON."
    package static let helpExitCode = ExitCode.success
    package static let handlesInterrupts = true
    package static let lastValueWins = true
    package static let flags = [
        Flag.bootstrapServer,
        Flag.consumerConfig,
        Flag("command-property", .values("k=v"), "A consumer property."),
        Flag("topic", .value("name"), "The topic to consume.", isRequired: true),
        Flag("group-id", .value("id"), "The group.", isRequired: true),
        Flag("group-instance-id", .value("id"), "The instance id for static membership."),
        Flag("group-protocol", .value("protocol"), "classic (the default) or consumer."),
        Flag("group-remote-assignor", .value("name"), "The server-side assignor."),
        Flag("max-messages", .value("number"), "The number of records, or -1 for no limit."),
        Flag("session-timeout", .value("ms"), "The classic session timeout. Default: 30000."),
        Flag("verbose", "Print an event for each record."),
        Flag("enable-autocommit", "Commit periodically instead of after each poll."),
        Flag("reset-policy", .value("policy"), "auto.offset.reset: earliest, latest or none."),
        Flag(
            "assignment-strategy", .value("class"),
            "The assignor of a classic group, by name or Java class. Default: range."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let limit = try arguments.number("max-messages", in: -1 ... .max) ?? -1
        let topic = try arguments.requiredIdentifier("topic")
        let settings = try settings(arguments, host)
        let client = try host.clientConfiguration(arguments)
        let admin = try await host.admin(arguments)
        try await admin.requireTopic(topic)
        await admin.close()
        let consumer = try host.makeConsumer(client, settings)
        let run = VerifiableConsumerRun(
            limit: limit < 0 ? .max : limit, isVerbose: arguments.has("verbose"),
            commits: settings.group?.commitsAutomatically == false, output: host.output)
        host.output.event("startup_complete")
        InterruptHandler.onSignal { consumer.interrupt() }
        let listener = Task { await run.printGroupEvents(consumer) }
        try await requireSuccess(await consumer.subscribe(.topics([topic])))
        let failure = await run.read(consumer)
        await consumer.close()
        await listener.value
        host.output.event("shutdown_complete")
        if let failure { throw .failed(failure.description) }
        return ExitCode.success
    }

    /// Builds the consumer configuration. Flags override properties.
    static func settings(
        _ arguments: Arguments, _ host: ToolContext
    ) throws(ToolFailure) -> ConsumerConfiguration {
        let isClassic = (arguments.value("group-protocol") ?? "classic").lowercased() == "classic"
        for name in isClassic
            ? ["group-remote-assignor"] : ["session-timeout", "assignment-strategy"]
        where arguments.has(name) {
            throw .usage(
                "Option \(name) can't be used with group protocol \(isClassic ? "classic" : "consumer")"
            )
        }
        var properties = try host.clientProperties(arguments)
        let own = [
            ("group.protocol", arguments.value("group-protocol") ?? "classic"),
            ("group.instance.id", arguments.value("group-instance-id")),
            ("group.remote.assignor", arguments.value("group-remote-assignor")),
            ("session.timeout.ms", arguments.value("session-timeout") ?? "30000"),
            ("partition.assignment.strategy", arguments.value("assignment-strategy") ?? "range"),
            ("auto.offset.reset", arguments.value("reset-policy") ?? "earliest"),
            ("enable.auto.commit", arguments.has("enable-autocommit") ? "true" : "false"),
        ]
        do {
            for (key, value) in own {
                if let value { try properties.override("\(key)=\(value)") }
            }
        } catch {
            throw .failed("\(error)")
        }
        var settings = ConsumerConfiguration()
        try settings.apply(properties)
        try settings.apply(group: properties, named: try arguments.requiredIdentifier("group-id"))
        return settings
    }
}

/// One run of the verifiable consumer, which polls, commits and prints the events.
struct VerifiableConsumerRun: Sendable {
    let limit: Int64
    let isVerbose: Bool
    /// True if the tool commits offsets after each poll.
    let commits: Bool
    let output: ToolOutput

    /// The poll timeout. The tool polls again if a poll returns no records.
    private static let pollTimeout = Duration.seconds(60)

    /// Prints rebalance events and failed commits until the consumer is closed.
    func printGroupEvents(_ consumer: Consumer) async {
        for await event in consumer.rebalances {
            switch event {
            case .assigned(let partitions):
                output.event("partitions_assigned", ["partitions": partitions])
            case .revoked(let partitions), .lost(let partitions):
                output.event("partitions_revoked", ["partitions": partitions])
            case .commitFailed(let error):
                output.event("offsets_committed", Self.failedCommit([:], error))
            }
        }
    }

    /// Consumes until `--max-messages` is reached or the user interrupts the tool. Returns the error that ended the
    /// loop, if any.
    func read(_ consumer: Consumer) async -> ClientError? {
        var count: Int64 = 0
        while count < limit {
            do {
                let records = try await consumer.poll(timeout: Self.pollTimeout)
                guard !records.isEmpty else { continue }
                let taken = Array(records.prefix(Int(clamping: limit - count)))
                count += Int64(taken.count)
                if isVerbose {
                    for record in taken {
                        output.event(
                            "record_data", VerifiableEvent.record(record), shouldFlush: false)
                    }
                }
                output.event("records_consumed", Self.consumed(taken))
                if commits { await commit(taken, consumer) }
                await rewind(records.dropFirst(taken.count), to: consumer)
            } catch {
                if case .closed = error, InterruptHandler.isInterrupted { return nil }
                return error
            }
        }
        return nil
    }

    /// Rewinds the consumer to the first records that were polled beyond `--max-messages`, so that another member
    /// consumes them.
    private func rewind(_ records: ArraySlice<ConsumerRecord>, to consumer: Consumer) async {
        var partitions: Set<TopicPartition> = []
        for record in records where partitions.insert(record.partition).inserted {
            await consumer.seek(record.partition, to: .offset(record.offset))
        }
    }

    private func commit(_ records: [ConsumerRecord], _ consumer: Consumer) async {
        var offsets: [TopicPartition: CommittedOffset] = [:]
        for record in records {
            offsets[record.partition] = CommittedOffset(
                record.offset + 1, leaderEpoch: record.leaderEpoch)
        }
        do {
            try await consumer.commit(offsets)
            output.event(
                "offsets_committed", ["offsets": Self.list(offsets), "success": true])
        } catch {
            output.event("offsets_committed", Self.failedCommit(offsets, error))
        }
    }

    // MARK: Event fields

    /// Returns the fields of `records_consumed`: the record count and offset range of each partition.
    static func consumed(_ records: [ConsumerRecord]) -> JSONValue {
        var seen: [TopicPartition: (count: Int64, first: Offset, last: Offset)] = [:]
        for record in records {
            let before = seen[record.partition]
            seen[record.partition] = (
                (before?.count ?? 0) + 1, before?.first ?? record.offset, record.offset
            )
        }
        let partitions = seen.sorted { $0.key < $1.key }.map { partition, found in
            partition.jsonValue.merging([
                "count": found.count, "minOffset": found.first.rawValue,
                "maxOffset": found.last.rawValue,
            ])
        }
        return ["count": records.count, "partitions": partitions]
    }

    private static func list(_ offsets: [TopicPartition: CommittedOffset]) -> [JSONValue] {
        offsets.sorted { $0.key < $1.key }.map {
            $0.jsonValue.merging(["offset": $1.offset.rawValue])
        }
    }

    static func failedCommit(_ offsets: [TopicPartition: CommittedOffset], _ error: ClientError)
        -> JSONValue
    {
        ["offsets": list(offsets), "error": error.description, "success": false]
    }
}
