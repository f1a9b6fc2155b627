internal import ConnectAPI
internal import ConnectVerification
internal import Model

/// A captured table, and the topic that receives its events after the transforms.
struct RoutedTable {
    let description: CapturedTableDescription
    let topic: String
    /// An event of the table before the transforms, or the reason why the table cannot be compared.
    let sample: Result<ConnectRecord, ConnectError>
    let hasKey: Bool

    var name: String { description.name }
}

/// The verification of a capture connector (decisions 0211 and 0375). It compares the selected tables with their
/// topics, repairs the topics on request, and records the outcomes for the status of the connector's task.
final class SourceVerification {
    /// The maximum number of repairs in one verification. A repair omits the keys that change meanwhile.
    private static let repairsMax = 3
    private static let detailLengthMax = 400

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    /// The captured tables whose topics are known. The topic of a table that could not be read is unknown.
    private var tablesWithKnownTopics: Set<String> = []
    /// The topics whose oldest records Kafka has deleted.
    private var shortenedTopics: Set<String> = []

    init(_ session: VerificationSession, reader: any CapturedTableReader) {
        (self.session, self.reader) = (session, reader)
    }

    func run() throws -> [TableComparisonResult] {
        guard !session.options.repairs || session.task != nil else {
            throw ConnectError(
                .failed, "Only a running task can repair a topic.",
                remedy: "Resume or restart the connector, and repeat the command.")
        }
        let ticket = session.task?.checks.withState { $0.ledger.ticket }
        let tables = try selectedTables()
        // Wait for the events of all earlier changes. An old event that arrives after the comparison could overwrite the
        // latest record of its key, although the status shows the table as verified.
        if ticket != nil { try session.waitUntilStreamed(by: reader) }
        var (results, differingKeys) = try compare(tables)
        for _ in 0..<Self.repairsMax {
            guard session.options.repairs, let task = session.task else { break }
            let topics = Set(results.filter { $0.differingCount > 0 }.flatMap(\.topics))
            guard !topics.isEmpty else { break }
            record(results, ticket: .intermediate)
            let differing = tables.filter { topics.contains($0.topic) }
            let repair = TopicRepair(session, reader: reader, task: task)
            let counts = try repair.run(
                differing, keys: differingKeys, tablesWithKnownTopics: tablesWithKnownTopics)
            let repeated: [TableComparisonResult]
            (repeated, differingKeys) = try compare(differing)
            results = results.map { earlier in
                var result = repeated.first { $0.topics == earlier.topics } ?? earlier
                result.repairedCount = earlier.repairedCount + counts[earlier.topics[0], default: 0]
                return result
            }
            if counts.isEmpty { break }
        }
        if let ticket { record(results, ticket: ticket) }
        return results
    }

    /// Returns the selected tables, and all other tables that share a topic with a selected table.
    private func selectedTables() throws -> [RoutedTable] {
        let (tables, options) = (try reader.tables(), session.options)
        let unknown = options.tables.first { name in !tables.contains { $0.name == name } }
        if let unknown, options.backgroundRate == nil {
            throw ConnectError(
                .failed, "The connector captures no table named \(unknown).",
                remedy: "Use a qualified name, such as \(tables.first?.name ?? "public.orders").")
        }
        tablesWithKnownTopics = Set(tables.map(\.name))
        // Without transforms, the topics are known without a query of each table.
        let ownTopics = Set(tables.filter { options.selects($0.name) }.map(\.topic))
        let routed = try tables.filter {
            !session.pipeline.steps.isEmpty || ownTopics.contains($0.topic)
        }.map(route)
        let topics = Set(routed.filter { options.selects($0.name) }.map(\.topic))
        return routed.filter { topics.contains($0.topic) }
    }

    /// Passes a table's sample event through the transforms, which determine the table's topic and key.
    private func route(_ table: CapturedTableDescription) throws -> RoutedTable {
        try session.reportProgress("listing the tables")
        let event: ConnectRecord
        do { event = try reader.sampleEvent(of: table.name) } catch {
            try session.services.interruption.check()
            tablesWithKnownTopics.remove(table.name)
            return RoutedTable(
                description: table, topic: table.topic, sample: .failure(error), hasKey: false)
        }
        var transformed = event
        do { transformed = try session.pipeline.transform(event) ?? event } catch {
            // Ignore a data error in the sample. If the transform also rejects real rows, the scan reports the error.
            guard error.error.kind == .data else { throw error.error }
        }
        return RoutedTable(
            description: table, topic: transformed.topic, sample: .success(event),
            hasKey: !transformed.key.value.isNull)
    }

    /// Compares tables with their topics. Returns the results, and the differing keys if a repair needs them.
    private func compare(_ tables: [RoutedTable]) throws -> ([TableComparisonResult], KeyFilter) {
        let scan = SourceScan(session, reader: reader)
        try scan.readTables(tables)
        try reader.markLogPosition()
        var keys = KeyFilter()
        var ranges = try scan.readNewRecords()
        var results = try session.compareTablesWithTopics()
        // Wait for the connector only if some rows differ, because undelivered changes may explain those differences.
        if results.contains(where: \.hasFindings) {
            try session.waitUntilMarkIsReached(by: reader)
            ranges = try scan.readNewRecords()
            results = try session.compareTablesWithTopics { keys.insert($0.key) }
        }
        session.warnOfDeletedRecords(in: ranges, results: results)
        shortenedTopics.formUnion(ranges.filter { $1.lowerBound > .zero }.map(\.key.topic.text))
        return (results, keys)
    }

    private func record(_ results: [TableComparisonResult], ticket: TableCheckLedger.Ticket) {
        guard let checks = session.task?.checks else { return }
        let now = session.services.currentTimeMillis
        let readingTime = session.readCount * 1_000 / Int64(checks.settings.rowsPerSecond)
        for result in results {
            let outcome = outcome(of: result)
            session.services.log.info(
                "tableChecked",
                [
                    "tables": result.tables.joined(separator: ","),
                    "outcome": result.outcome.rawValue, "rows": result.rowCount,
                    "differingRows": result.differingCount, "repairedRows": result.repairedCount,
                    "skipCause": result.skipCause ?? "",
                ])
            checks.withState { state in
                for table in result.tables {
                    state.ledger.record(
                        outcome, of: table, ticket: ticket, now: now, readingTime: readingTime)
                }
            }
        }
    }

    private func outcome(of result: TableComparisonResult) -> TableCheckLedger.Outcome {
        let cause = result.skipCause.map { String($0.prefix(Self.detailLengthMax)) }
        if result.differingCount > 0 {
            let mayHaveExpired =
                result.onlyLacksRows && !shortenedTopics.isDisjoint(with: result.topics)
            return .differs(rows: result.differingCount, mayHaveExpired: mayHaveExpired)
        }
        if let cause { return result.isAbandoned ? .failed(cause) : .unverifiable(cause) }
        return result.hasFindings
            ? .failed("Some rows changed during the check, and matched none of their records.")
            : .equal
    }
}
