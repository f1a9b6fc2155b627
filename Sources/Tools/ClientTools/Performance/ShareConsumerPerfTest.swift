internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import Model
internal import Platform
internal import Synchronization
package import ToolKit

/// The `kafka-share-consumer-perf-test` tool, which measures the throughput of a share group's members.
package enum ShareConsumerPerfTest: Tool {
    package static let name = "share-consumer-perf-test"
    package static let summary = "Measure share consumer throughput."
    package static let handlesInterrupts = true
    package static let flags = [
        Flag.bootstrapServer, Flag.consumerConfig,
        Flag("command-property", .values("k=v"), "A consumer property."),
        Flag("topic", .value("name"), "The topic to consume.", isRequired: true),
        Flag("num-records", .value("number"), "The number of records.", aliases: ["messages"]),
        Flag("group", .value("id"), "The share group. Default: perf-share-consumer."),
        Flag("threads", .value("number"), "The number of share consumers. Default: 1."),
        Flag("fetch-size", .value("bytes"), "The maximum size of a fetch response."),
        Flag("socket-buffer-size", .value("bytes"), "Ignored. The kernel sizes socket buffers."),
        Flag("timeout", .value("ms"), "Exit if no record arrives in this time. Default: 10000."),
        Flag("reporting-interval", .value("ms"), "The interval between reports. Default: 5000."),
        Flag("show-detailed-stats", "Print statistics for each reporting interval."),
        Flag("show-consumer-stats", "Print statistics for each share consumer."),
        Flag("hide-header", "Omit the header line."),
        Flag("print-metrics", "Ignored. Use the broker's metrics instead."),
        Flag(
            "date-format", .value("pattern"),
            "The timestamp format. Default: yyyy-MM-dd HH:mm:ss:SSS."),
    ]

    /// The maximum value of `--threads`. Each member runs on its own thread.
    private static let threadsMax: Int64 = 256

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard let targetRecordCount = try arguments.number("num-records", in: 1 ... .max) else {
            throw .usage("Missing required argument \"[num-records]\"")
        }
        let run = ShareConsumerPerfRun(
            targetRecordCount: targetRecordCount, topic: try arguments.requiredIdentifier("topic"),
            timeout: .milliseconds(try arguments.number("timeout", in: 1...1 << 31) ?? 10_000),
            interval: .milliseconds(
                try arguments.number("reporting-interval", in: 1...1 << 31) ?? 5_000),
            isDetailed: arguments.has("show-detailed-stats"),
            date: try DatePattern.parse(from: arguments), output: host.output)
        let properties = try host.clientProperties(arguments)
        var settings = try ShareConfiguration.fromArguments(
            "group", else: "perf-share-consumer", arguments, properties)
        settings.maxBytes =
            Int(try arguments.number("fetch-size", in: 1...Int64(Int32.max)) ?? 1 << 20)
        settings.checksCRC = false
        let threads = Int(try arguments.number("threads", in: 1...threadsMax) ?? 1)
        let client = try host.clientConfiguration(arguments, named: "perf-share-consumer-client")
        let admin = try await host.admin(arguments)
        try await admin.requireTopic(run.topic)
        await admin.close()

        if !arguments.has("hide-header") { host.output.line(ShareConsumerPerfRun.header) }
        var members: [ShareConsumerPerfRun.Member] = []
        for number in 1...threads {
            var own = client
            if threads > 1 { own.clientID = "\(own.clientID)-\(number)" }
            members.append(
                ShareConsumerPerfRun.Member(
                    number: number, clientID: own.clientID,
                    consumer: ShareConsumer(own, share: settings, runtime: try host.runtime())))
        }
        try await run.read(members, showsMembers: arguments.has("show-consumer-stats"))
        return ExitCode.success
    }
}

/// One run of the share consumer performance test, which consumes the records and prints the statistics.
struct ShareConsumerPerfRun: Sendable {
    struct Member: Sendable {
        let number: Int
        let clientID: Identifier
        let consumer: ShareConsumer
    }

    /// The number of records and bytes consumed.
    struct ConsumedTotals: Hashable, Sendable {
        var records: Int64 = 0
        var bytes: Int64 = 0
    }

    static let header =
        "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, "
        + "fetch.time.ms"

    let targetRecordCount: Int64
    let topic: Identifier
    let timeout: Duration
    let interval: Duration
    let isDetailed: Bool
    let date: DatePattern?
    let output: ToolOutput
    private let total = SharedRecordCounter()

    private final class SharedRecordCounter: Sendable {
        let records = Atomic<Int64>(0)
    }

    /// The poll timeout. It is short so that a member soon notices when the group has consumed the target record count.
    private static let pollTimeout = Duration.milliseconds(100)

    /// Runs all members until they have consumed `targetRecordCount` records in total or no record arrives within the
    /// timeout.
    func read(_ members: [Member], showsMembers: Bool) async throws(ToolFailure) {
        let begin = SystemClock.wall()
        let results = await withTaskGroup(of: (Int, Result<ConsumedTotals, ClientError>).self) {
            group in
            for member in members {
                group.addTask {
                    do throws(ClientError) {
                        let totals = try await read(member)
                        return (member.number, .success(totals))
                    } catch { return (member.number, .failure(error)) }
                }
            }
            var results: [Int: Result<ConsumedTotals, ClientError>] = [:]
            for await (number, result) in group { results[number] = result }
            return results
        }
        let end = SystemClock.wall()
        var sum = ConsumedTotals()
        var failure: ClientError?
        for member in members {
            guard let result = results[member.number] else { continue }
            switch result {
            case .failure(let error): failure = failure ?? error
            case .success(let count):
                sum.records += count.records
                sum.bytes += count.bytes
                guard showsMembers else { continue }
                output.line(
                    "Share consumer \(member.number) having client id \(member.clientID) "
                        + "consumption metrics- \(Self.line(count, count, from: begin, to: end, date))"
                )
            }
        }
        if sum.records < targetRecordCount, failure == nil {
            output.line(
                "WARNING: Exiting before consuming the expected number of records: timeout "
                    + "(\(timeout.inMilliseconds) ms) exceeded. You can use the --timeout option to "
                    + "increase the timeout.")
        }
        for member in members { await member.consumer.commit() }
        output.line(Self.line(sum, sum, from: begin, to: end, date))
        for member in members { await member.consumer.close() }
        if let failure { throw ToolFailure(failure) }
    }

    private func read(_ member: Member) async throws(ClientError) -> ConsumedTotals {
        try await member.consumer.subscribe([topic])
        var count = ConsumedTotals()
        var reported = (count: count, at: SystemClock.wall())
        var last = SystemClock.monotonic()
        while total.records.load(ordering: .relaxed) < targetRecordCount,
            !InterruptHandler.isInterrupted
        {
            let records = try await member.consumer.poll(timeout: Self.pollTimeout)
            let now = SystemClock.monotonic()
            guard !records.isEmpty else {
                if now - last > timeout { break }
                continue
            }
            last = now
            total.records.add(Int64(records.count), ordering: .relaxed)
            count.records += Int64(records.count)
            for shared in records {
                let size = (shared.record.key?.count ?? 0) + (shared.record.value?.count ?? 0)
                count.bytes += Int64(size)
            }
            let time = SystemClock.wall()
            guard time - reported.at >= interval else { continue }
            if isDetailed {
                let window = ConsumedTotals(
                    records: count.records - reported.count.records,
                    bytes: count.bytes - reported.count.bytes)
                output.line(
                    Self.line(count, window, from: reported.at, to: time, date)
                        + " for share consumer \(member.number)")
                output.flush()
            }
            reported = (count, time)
        }
        return count
    }

    /// Formats a statistics line with the start and end times, the totals, and the rates within the window.
    static func line(
        _ total: ConsumedTotals, _ window: ConsumedTotals, from begin: Timestamp, to end: Timestamp,
        _ date: DatePattern? = nil
    ) -> String {
        let length = (end - begin).inMilliseconds
        let seconds = Double(max(length, 1)) / 1000
        let megabytes = Double(total.bytes) / 1_048_576
        return [
            date.render(begin), date.render(end), TextFormatting.fixed(megabytes, 4),
            TextFormatting.fixed(Double(window.bytes) / 1_048_576 / seconds, 4),
            TextFormatting.fixed(Double(window.records) / seconds, 4), "\(total.records)",
            "\(length)",
        ].joined(separator: ", ")
    }
}
