internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
package import ToolKit

/// The `kafka-producer-perf-test` tool, which produces records at maximum speed or at a fixed rate (Kafka's
/// `ProducerPerformance`).
package enum ProducerPerfTest: Tool {
    package static let name = "producer-perf-test"
    package static let summary = "Measure producer throughput and latency."
    package static let lastValueWins = true
    package static let flags = [
        Flag.bootstrapServer,
        Flag.producerConfig,
        Flag(
            "command-property", .list("k=v"), "Producer properties.",
            aliases: ["producer-props"]),
        Flag("topic", .value("name"), "The topic to produce to.", isRequired: true),
        Flag("num-records", .value("number"), "The number of records.", isRequired: true),
        Flag(
            "throughput", .value("number"), "The maximum records per second, or -1 for no limit.",
            isRequired: true),
        Flag("record-size", .value("bytes"), "Size of each value."),
        Flag("payload-file", .value("file"), "A file of record values, one per line."),
        Flag("payload-delimiter", .value("text"), "The delimiter in the payload file."),
        Flag("payload-monotonic", "Use increasing integers as values."),
        Flag("record-key-range", .value("number"), "Use keys from 0 to this number, exclusive."),
        Flag(
            "key-distribution", .value("name"),
            "none, range (sequential; the default with --record-key-range) or random."),
        Flag("random-seed", .value("number"), "The seed for random values and keys."),
        Flag("reporting-interval", .value("ms"), "The interval between progress reports."),
        Flag(
            "warmup-records", .value("number"), "The records to exclude from steady-state results."),
        Flag("print-metrics", "Ignored. Use the broker's metrics instead."),
        Flag("transactional-id", .value("id"), "Use transactions with this transactional id."),
        Flag(
            "transaction-duration-ms", .value("ms"),
            "The duration of each transaction. Default with --transactional-id: 3000."),
    ]

    /// The transactional ID that Kafka's tool uses if only a transaction duration is given.
    private static let transactionalID = "performance-producer-default-transactional-id"

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        var settings = ProducerConfiguration()
        try settings.apply(try host.clientProperties(arguments))
        let client = try host.clientConfiguration(arguments, named: "perf-producer-client")
        let total = try arguments.number("num-records", in: 1 ... .max) ?? 0
        let rate = try arguments.number("throughput", in: -1 ... .max) ?? -1
        let load = ProducerPerfWorkload(
            topic: try arguments.requiredIdentifier("topic"),
            payloads: try payloads(arguments, host),
            isMonotonic: arguments.has("payload-monotonic"), keys: try PerfKeyGenerator(arguments),
            total: total,
            warmup: try arguments.number("warmup-records", in: 0...total) ?? 0, rate: rate,
            interval: .milliseconds(
                try arguments.number("reporting-interval", in: 1...1 << 31) ?? 5_000))
        let length = try arguments.number("transaction-duration-ms", in: 1...Int64(Int32.max))
        let admin = try await host.admin(arguments)
        try await admin.requireTopic(load.topic)
        settings.transactionalID =
            arguments.identifier("transactional-id")
            ?? length.map { _ in Identifier(Self.transactionalID) }
        let transactionDuration = settings.transactionalID.map { _ in
            Duration.milliseconds(length ?? 3000)
        }
        if let transactionDuration {
            guard settings.usesSequenceNumbers else {
                throw .failed("Transactions require acks=all and enable.idempotence=true.")
            }
            settings.transactionTimeout = settings.transactionTimeout + transactionDuration
        }
        let runtime = try host.runtime()
        let output = host.output
        let finalSettings = settings
        let failures = await withCheckedContinuation { continuation in
            runtime.loop.post {
                let test = ProducerPerfRun(
                    load, client, finalSettings, transactionDuration, runtime, output)
                test.start { continuation.resume(returning: $0) }
            }
        }
        await admin.close()
        guard failures == 0 else {
            throw .failed("\(failures) records were not written")
        }
        return ExitCode.success
    }

    private static func payloads(
        _ arguments: Arguments, _ host: ToolContext
    ) throws(ToolFailure) -> [SharedBytes] {
        try arguments.checkMutuallyExclusive("record-size", "payload-file")
        if arguments.has("payload-monotonic") { return [] }
        if let path = arguments.value("payload-file") {
            let delimiter = (arguments.value("payload-delimiter") ?? "\\n")
                .replacing("\\n", with: "\n")
            let text = try host.text(ofFile: path)
            let values = text.split(separator: delimiter).map { SharedBytes(utf8: String($0)) }
            guard !values.isEmpty else { throw .failed("Payload file is empty: \(path)") }
            return values
        }
        guard let size = try arguments.number("record-size", in: 1...1 << 30) else {
            throw .usage(
                "one of the arguments --record-size --payload-file --payload-monotonic "
                    + "is required")
        }
        var random = PRNG(seed: try PerfKeyGenerator.seed(arguments))
        let letters = (0..<Int(size)).map { _ in UInt8(ascii: "A") + UInt8(random.nextInt(26)) }
        return [SharedBytes(letters)]
    }
}

/// The record key generator of the producer performance test.
struct PerfKeyGenerator: Sendable {
    enum Distribution: String, CaseIterable {
        case none
        case range
        case random
    }

    let distribution: Distribution
    let count: Int
    private var random: PRNG

    init(_ arguments: Arguments) throws(ToolFailure) {
        let range = try arguments.number("record-key-range", in: 1...1 << 31)
        let name = arguments.value("key-distribution") ?? (range == nil ? "none" : "range")
        guard let distribution = Distribution(rawValue: name.lowercased()) else {
            throw .usage("Cannot parse argument '\(name)' of option key-distribution")
        }
        guard range != nil || distribution == .none else {
            throw .usage("Option \"[key-distribution]\" needs option \"[record-key-range]\"")
        }
        self.distribution = distribution
        count = Int(range ?? 1)
        random = PRNG(seed: try Self.seed(arguments))
    }

    static func seed(_ arguments: Arguments) throws(ToolFailure) -> UInt64 {
        UInt64(bitPattern: try arguments.number("random-seed") ?? 0)
    }

    /// Returns the key for the record with index `number`.
    mutating func key(of number: Int64) -> SharedBytes? {
        switch distribution {
        case .none: nil
        case .range: SharedBytes(utf8: String(number % Int64(count)))
        case .random: SharedBytes(utf8: String(random.nextInt(count)))
        }
    }
}

/// The workload of the producer performance test.
struct ProducerPerfWorkload: Sendable {
    let topic: Identifier
    /// The record values, used round-robin. Empty with `--payload-monotonic`.
    let payloads: [SharedBytes]
    let isMonotonic: Bool
    let keys: PerfKeyGenerator
    let total: Int64
    let warmup: Int64
    /// The maximum number of records per second, or -1 for no limit.
    let rate: Int64
    let interval: Duration
}
