internal import ClientRuntime
internal import Model
internal import Platform
internal import Records
internal import Synchronization
package import ToolKit

/// The `kafka-consumer-perf-test` tool, which measures consumer throughput (Kafka's `ConsumerPerformance`).
package enum ConsumerPerfTest: Tool {
    package static let name = "consumer-perf-test"
    package static let summary = "Measure consumer throughput."
    package static let handlesInterrupts = true
    package static let flags = [
        Flag.bootstrapServer,
        Flag.consumerConfig,
        Flag("command-property", .values("k=v"), "A consumer property."),
        Flag("topic", .value("name"), "The topic to consume."),
        Flag("include", .value("regex"), "A regular expression for the topics to consume."),
        Flag("num-records", .value("number"), "The number of records.", aliases: ["messages"]),
        Flag(
            "group", .value("id"),
            "The consumer group to join. Without a group, the tool consumes all partitions."),
        Flag("from-latest", "Start at the latest offset."),
        Flag("fetch-size", .value("bytes"), "The maximum bytes per partition in a fetch response."),
        Flag("socket-buffer-size", .value("bytes"), "Ignored. The kernel sizes socket buffers."),
        Flag("timeout", .value("ms"), "Exit if no record arrives in this time."),
        Flag("reporting-interval", .value("ms"), "The interval between progress reports."),
        Flag("show-detailed-stats", "Print statistics for each reporting interval."),
        Flag("hide-header", "Omit the header line."),
        Flag("print-metrics", "Ignored. Use the broker's metrics instead."),
        Flag(
            "date-format", .value("pattern"),
            "The timestamp format. Default: yyyy-MM-dd HH:mm:ss:SSS."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard let wanted = try arguments.number("num-records", in: 1 ... .max) else {
            throw .usage("Missing required argument \"[num-records]\"")
        }
        var settings = ConsumerConfiguration()
        settings.partitionMaxBytes = 1 << 20
        try settings.apply(try host.clientProperties(arguments))
        if let size = try arguments.number("fetch-size", in: 1...Int64(Int32.max)) {
            settings.partitionMaxBytes = Int(size)
        }
        let client = try host.clientConfiguration(arguments, named: "perf-consumer-client")
        let admin = try await host.admin(arguments)
        let partitions = try await partitions(arguments, admin)
        await admin.close()
        let run = ConsumerPerfRun(
            targetRecordCount: wanted,
            timeout: .milliseconds(try arguments.number("timeout", in: 1...1 << 31) ?? 10_000),
            interval: .milliseconds(
                try arguments.number("reporting-interval", in: 1...1 << 31) ?? 5_000),
            isDetailed: arguments.has("show-detailed-stats"),
            date: try DatePattern.parse(from: arguments), output: host.output)
        if !arguments.has("hide-header") { run.printHeader() }
        settings.offsetReset = arguments.has("from-latest") ? .latest : .earliest
        try settings.apply(
            group: try host.clientProperties(arguments), named: arguments.identifier("group"))
        let consumer = try host.makeConsumer(client, settings)
        let isMember = settings.group != nil
        let start = StartPosition.reset(settings.offsetReset)
        let count = try await mapClientError { () async throws(ClientError) in
            if isMember {
                Task { await run.measureJoinTime(consumer) }
                try await consumer.subscribe(.topics(Set(partitions.map(\.topic)).sorted()))
            } else {
                await consumer.assign(partitions.map { (partition: $0, start: start) })
            }
            return try await run.read(consumer)
        }
        await consumer.close()
        if count < wanted {
            host.output.error(
                "WARNING: Exiting before consuming the expected number of records: timeout "
                    + "(\(run.timeout.inMilliseconds) ms) exceeded.")
        }
        return ExitCode.success
    }

    private static func partitions(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition] {
        try arguments.checkMutuallyExclusive("topic", "include")
        guard let text = arguments.value("topic") ?? arguments.value("include") else {
            throw .usage("Exactly one of --include/--topic is required.")
        }
        let pattern = arguments.has("include") ? try TopicPattern(text) : nil
        let topics = try await requireSuccess(await admin.listTopics())
        let chosen = topics.filter {
            pattern?.matches($0.name.text) ?? ($0.name == Identifier(text))
        }
        guard !chosen.isEmpty else { throw .failed("Topic '\(text)' does not exist") }
        return chosen.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.name, $0.partition) }
        }
    }
}

/// One run of the consumer performance test, which consumes the records and prints the statistics.
struct ConsumerPerfRun: Sendable {
    let targetRecordCount: Int64
    let timeout: Duration
    let interval: Duration
    let isDetailed: Bool
    let date: DatePattern?
    let output: ToolOutput
    /// The time until the consumer received its first assignment.
    private let joinDuration = JoinDuration()

    private final class JoinDuration: Sendable {
        let milliseconds = Atomic<Int64>(0)
    }

    /// Waits for the first partition assignment and records how long it took.
    func measureJoinTime(_ consumer: Consumer) async {
        let begin = SystemClock.monotonic()
        for await event in consumer.rebalances {
            guard case .assigned = event else { continue }
            let took = SystemClock.monotonic() - begin
            joinDuration.milliseconds.store(took.inMilliseconds, ordering: .relaxed)
            return
        }
    }

    /// The maximum number of bytes per poll.
    private static let maxPollBytes = 8 << 20

    func printHeader() {
        output.line(
            isDetailed
                ? "time, threadId, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, "
                    + "rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"
                : "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, "
                    + "nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
    }

    /// Consumes until `wanted` records have arrived or a poll times out. Returns the number of records consumed.
    func read(_ consumer: Consumer) async throws(ClientError) -> Int64 {
        let begin = SystemClock.monotonic()
        let beginTime = SystemClock.wall()
        var last = begin
        var counts = (records: Int64(0), bytes: Int64(0))
        var before = counts
        var reported = begin
        while counts.records < targetRecordCount, !InterruptHandler.isInterrupted {
            let chunks = try await consumer.pollChunks(atMost: Self.maxPollBytes, timeout: timeout)
            if chunks.isEmpty { break }
            last = SystemClock.monotonic()
            for chunk in chunks {
                let found = try chunk.recordCountAndSize()
                counts.records += found.records
                counts.bytes += found.bytes
            }
            guard isDetailed, last - reported >= interval else { continue }
            line(
                "\(date.render(SystemClock.wall())), 0", counts,
                (counts.records - before.records, counts.bytes - before.bytes), last - reported)
            (reported, before) = (last, counts)
        }
        if !isDetailed {
            let end = beginTime.rawValue + (last - begin).inMilliseconds
            line(
                "\(date.render(beginTime)), \(date.render(Timestamp(end)))", counts, counts,
                last - begin)
        }
        return counts.records
    }

    private func line(
        _ head: String, _ total: (records: Int64, bytes: Int64),
        _ window: (records: Int64, bytes: Int64), _ elapsed: Duration
    ) {
        let joined = min(
            joinDuration.milliseconds.load(ordering: .relaxed), elapsed.inMilliseconds)
        let fetching = elapsed.inMilliseconds - joined
        func rates(_ milliseconds: Int64) -> (bytes: String, records: String) {
            let seconds = Double(max(milliseconds, 1)) / 1000
            return (
                TextFormatting.fixed(Double(window.bytes) / 1_048_576 / seconds, 4),
                TextFormatting.fixed(Double(window.records) / seconds, 4)
            )
        }
        let (all, fetched) = (rates(elapsed.inMilliseconds), rates(fetching))
        output.line(
            "\(head), \(TextFormatting.fixed(Double(total.bytes) / 1_048_576, 4)), \(all.bytes), "
                + "\(total.records), \(all.records), \(joined), \(fetching), \(fetched.bytes), "
                + fetched.records)
        output.flush()
    }
}
