internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-transactions` tool, which describes transactions and active producers, and finds and aborts hanging
/// transactions (KIP-664).
package enum TransactionsCommand: Tool {
    package static let name = "transactions"
    package static let summary = "List, describe or abort transactions; find hanging ones."
    package static let synopsis =
        "(list | describe | describe-producers | find-hanging | abort "
        + "| forceTerminateTransaction)"
    package static let maxPositionals = 1
    package static let lastValueWins = true
    package static let helpExitCode: Int32 = ExitCode.success
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag.json(with: "list", "describe", "describe-producers", "find-hanging"),
        Flag("transactional-id", .value("id"), "With describe: the transactional id."),
        Flag(
            "transactionalId", .value("id"), "With forceTerminateTransaction: the transactional id."
        ),
        Flag(
            "duration-filter", .value("ms"),
            "With list: only transactions that have run longer than this."),
        Flag(
            "transactional-id-pattern", .value("regex"),
            "With list: only ids that match this RE2 expression."),
        Flag("topic", .value("topic"), "The topic."),
        Flag("partition", .value("partition"), "The partition number."),
        Flag(
            "broker-id", .value("id"),
            "With describe-producers: the replica to query. With find-hanging: the broker to search."
        ),
        Flag(
            "max-transaction-timeout", .value("minutes"),
            "With find-hanging: the maximum transaction timeout. Default: 15."),
        Flag("start-offset", .value("offset"), "With abort: the first offset of the transaction."),
        Flag(
            "producer-id", .value("id"), "With abort: the producer id, instead of --start-offset."),
        Flag("producer-epoch", .value("epoch"), "With abort: the producer's epoch."),
        Flag("coordinator-epoch", .value("epoch"), "With abort: the coordinator's epoch."),
    ]

    /// The result of a read-only subcommand, as a table with a header row and as a JSON document.
    typealias Report = (rows: [[String]], json: JSONValue)

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard let action = arguments.positionals.first, subcommands.contains(action) else {
            throw invalidSubcommand(arguments.positionals.first)
        }
        try check(arguments, action)
        let admin = try await host.admin(arguments)
        let report: Report?
        switch action {
        case "list": report = try await list(arguments, admin)
        case "describe": report = try await describe(arguments, admin)
        case "describe-producers": report = try await producers(arguments, admin)
        case "find-hanging": report = try await findHanging(arguments, admin)
        case "forceTerminateTransaction":
            let id = try arguments.required("transactionalId")
            let failure = "Failed to force terminate transactionalId `\(id)`: "
            try await requireSuccess(
                await admin.forceTerminateTransaction(of: Identifier(id)), errorPrefix: failure)
            report = nil
        default:
            try await abort(arguments, admin)
            report = nil
        }
        await admin.close()
        guard let report else { return ExitCode.success }
        let lines =
            arguments.isJSON
            ? [report.json.rendered] : TextFormatting.tabSeparatedTable(report.rows)
        for line in lines { host.output.line(line) }
        return ExitCode.success
    }

    /// Validates the subcommand's arguments before the tool connects to the cluster.
    private static func check(_ arguments: Arguments, _ action: String) throws(ToolFailure) {
        switch action {
        case "list": _ = try arguments.number("duration-filter", in: 0...Int64.max)
        case "describe": _ = try arguments.required("transactional-id")
        case "describe-producers":
            _ = try (partition(arguments), arguments.number("broker-id", in: 0...Int64(Int32.max)))
        case "find-hanging": _ = try HangingTransactionFilter(arguments)
        case "forceTerminateTransaction": _ = try arguments.required("transactionalId")
        default: _ = try (partition(arguments), AbortTarget(arguments))
        }
    }

    // MARK: Transactional ids

    private static func list(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> Report {
        let length = try arguments.number("duration-filter", in: 0...Int64.max)
        let found = try await requireSuccess(
            await admin.listTransactions(
                longerThan: length.map { .milliseconds($0) },
                matching: arguments.value("transactional-id-pattern")))
        let rows: [[String]] =
            [["TransactionalId", "Coordinator", "ProducerId", "TransactionState"]]
            + found.map {
                [$0.id.text, "\($0.coordinator.rawValue)", "\($0.producerID.rawValue)", $0.state]
            }
        return (rows, ["transactions": found])
    }

    private static func describe(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> Report {
        let id = try arguments.required("transactional-id")
        let failure = "Failed to describe transaction state of transactional-id `\(id)`: "
        let found = try await requireSuccess(
            await admin.describeTransaction(Identifier(id)), errorPrefix: failure)
        let now = await admin.wallTime()
        let transactions = [found.jsonValue(now: now)]
        return (description(found, now: now), ["transactions": transactions])
    }

    static func description(_ found: TransactionDescription, now: Timestamp) -> [[String]] {
        let start = found.startedAt.map { "\($0.rawValue)" } ?? "None"
        let length = found.startedAt.map { "\((now - $0).inMilliseconds)" } ?? "None"
        return [
            [
                "CoordinatorId", "TransactionalId", "ProducerId", "ProducerEpoch",
                "TransactionState", "TransactionTimeoutMs", "CurrentTransactionStartTimeMs",
                "TransactionDurationMs", "TopicPartitions",
            ],
            [
                "\(found.coordinator.rawValue)", found.id.text, "\(found.producerID.rawValue)",
                "\(found.producerEpoch)", found.state, "\(found.timeout.inMilliseconds)", start,
                length, found.partitions.map(\.description).joined(separator: ","),
            ],
        ]
    }

    // MARK: Producers

    private static func partition(_ arguments: Arguments) throws(ToolFailure) -> TopicPartition {
        let topic = try arguments.requiredIdentifier("topic")
        _ = try arguments.required("partition")
        return TopicPartition(topic, Int32(try number("partition", arguments)))
    }

    fileprivate static func number(
        _ name: String, _ arguments: Arguments, in range: ClosedRange<Int64> = 0...Int64(Int32.max)
    ) throws(ToolFailure) -> Int64 {
        guard let value = try arguments.number(name, in: range) else {
            throw .usage("Missing required argument: --\(name)")
        }
        return value
    }

    private static func producers(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> Report {
        let partition = try partition(arguments)
        let broker = try arguments.number("broker-id", in: 0...Int64(Int32.max))
        let found = try await requireSuccess(
            await admin.describeProducers(
                of: partition, at: broker.map { BrokerID(Int32($0)) }))
        let header = [
            "ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch", "LastSequence",
            "LastTimestamp", "CurrentTransactionStartOffset",
        ]
        let rows: [[String]] =
            [header]
            + found.map {
                [
                    "\($0.id.rawValue)", "\($0.epoch)", "\($0.coordinatorEpoch)",
                    "\($0.lastSequence)", "\($0.lastTimestamp.rawValue)",
                    $0.transactionStart.map { "\($0.rawValue)" } ?? "None",
                ]
            }
        return (rows, partition.jsonValue.merging(["producers": found]))
    }

    private static func abort(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) {
        let partition = try partition(arguments)
        let start: Offset
        switch try AbortTarget(arguments) {
        case .producer(let id, let epoch, let coordinator):
            return try await requireSuccess(
                await admin.abortTransaction(
                    in: partition, producer: id, epoch: epoch, coordinatorEpoch: coordinator))
        case .startOffset(let offset): start = offset
        }
        let found = try await requireSuccess(await admin.describeProducers(of: partition))
        guard let producer = found.first(where: { $0.transactionStart == start }) else {
            throw .failed(
                "Could not find any open transactions starting at offset \(start.rawValue) on "
                    + "partition \(partition)")
        }
        try await mapClientError { () async throws(ClientError) in
            try await admin.abortTransaction(
                in: partition, producer: producer.id, epoch: producer.epoch,
                // The coordinator epoch is negative until the first transaction marker, and any epoch is then accepted.
                coordinatorEpoch: max(producer.coordinatorEpoch, 0))
        }
    }
}

/// The transaction to abort in a partition, identified by its start offset or by its producer.
private enum AbortTarget {
    case startOffset(Offset)
    case producer(ProducerID, epoch: Int16, coordinatorEpoch: Int32)

    init(_ arguments: Arguments) throws(ToolFailure) {
        guard arguments.has("start-offset") else {
            self = .producer(
                ProducerID(
                    try TransactionsCommand.number("producer-id", arguments, in: 0...Int64.max)),
                epoch: Int16(
                    try TransactionsCommand.number(
                        "producer-epoch", arguments, in: 0...Int64(Int16.max))),
                coordinatorEpoch: Int32(
                    try TransactionsCommand.number("coordinator-epoch", arguments)))
            return
        }
        self = .startOffset(
            Offset(try TransactionsCommand.number("start-offset", arguments, in: 0...Int64.max)))
    }
}
