internal import ConnectAPI
internal import ConnectVerification
internal import Model

/// The verification of a capture connector (decisions 0211 and 0375). It compares the selected tables with their
/// topics, repairs the topics on request, and records the outcomes for the status of the connector's task.
final class SourceVerification {
    /// The maximum number of repairs in one verification. Several repairs may be necessary, because a repair skips the
    /// keys that change while it runs.
    private static let repairsMax = 3
    private static let detailLengthMax = 400
    private static let undecided = TableCheckLedger.Outcome.failed(
        "Some rows changed during the check, so the check could not decide whether they match their records."
    )

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    private let router: TableRouter
    /// The reason why a repair has left differences in a topic, by topic.
    private var repairObstacles: [String: String] = [:]
    /// The topics whose oldest records Kafka has deleted.
    private var shortenedTopics: Set<String> = []
    /// The states that the topics had before the first comparison, by name.
    private var topicStates: [String: TableCheckLedger.TopicState] = [:]

    init(_ session: VerificationSession, reader: any CapturedTableReader) {
        (self.session, self.reader) = (session, reader)
        router = TableRouter(session, reader: reader)
    }

    func run() throws -> [TableComparisonResult] {
        guard !session.options.repairs || session.task != nil else {
            throw ConnectError(
                .failed, "Only a running task can repair a topic.",
                remedy: "Resume or restart the connector, and repeat the command.")
        }
        let ticket = session.task?.checks.withState { $0.ledger.ticket }
        let tables = try router.selectedTables()
        // Wait for the events of all earlier changes. An old event that arrives after the comparison could overwrite
        // the latest record of its key, although the status shows the table as verified.
        if ticket != nil {
            try session.waitUntilStreamed(by: reader)
            let topics = Set(tables.map(\.topic))
            topicStates = try session.scanner.topicStates { $0.filter(topics.contains) }
        }
        var (results, differingKeys) = try compare(tables)
        var isRepairUnfinished = false
        for _ in 0..<Self.repairsMax {
            guard session.options.repairs, let task = session.task else { break }
            // Also compare the topics with undecided keys again, because these keys may turn out to differ.
            let topics = Set(results.filter(\.hasFindings).flatMap(\.topics))
            guard !topics.isEmpty else { break }
            record(results, ticket: .intermediate)
            let differing = Set(results.filter { $0.differingCount > 0 }.flatMap(\.topics))
            let repair = try TopicRepair(session, reader: reader, router: router, task: task)
                .run(tables.filter { differing.contains($0.topic) }, keys: differingKeys)
            repairObstacles = repair.obstacles
            isRepairUnfinished = repair.isUnfinished || results.contains(where: \.hasUndecidedKeys)
            let repeated: [TableComparisonResult]
            (repeated, differingKeys) = try compare(tables.filter { topics.contains($0.topic) })
            results = results.map { earlier in
                var result = repeated.first { $0.topics == earlier.topics } ?? earlier
                result.repairedCount =
                    earlier.repairedCount + repair.counts[earlier.topics[0], default: 0]
                return result
            }
            if repair.counts.isEmpty, !isRepairUnfinished { break }
        }
        if let ticket { record(results, ticket: ticket, isRepairUnfinished: isRepairUnfinished) }
        for result in results where result.differingCount > 0 {
            repairObstacle(of: result).map { session.addWarning("\(result.topics[0]): \($0)") }
        }
        return results
    }

    private func repairObstacle(of result: TableComparisonResult) -> String? {
        guard result.hasDuplicateKeys else { return repairObstacles[result.topics[0]] }
        return
            "Several rows have the same key, and a repair cannot store them all under that key. "
            + "Make the key unique, for example with message.key.columns."
    }

    /// Compares tables with their topics. Returns the results, and the differing keys if a repair needs them.
    private func compare(_ tables: [RoutedTable]) throws -> ([TableComparisonResult], KeyFilter) {
        let scan = SourceScan(session, reader: reader, router: router)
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

    private func record(
        _ results: [TableComparisonResult], ticket: TableCheckLedger.Ticket,
        isRepairUnfinished: Bool = false
    ) {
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
            // If concurrent changes have prevented an exact count or a complete repair, show the differences that are
            // known, and repeat the check with a backoff as after a failure.
            let needsRetry =
                ticket != .intermediate && result.differingCount > 0
                && (result.hasUndecidedKeys || isRepairUnfinished)
            checks.withState { state in
                for table in result.tables {
                    let topic = result.topics[0]
                    state.ledger.recordTopic(topic, state: topicStates[topic], of: table)
                    state.ledger.record(
                        outcome, of: table, ticket: needsRetry ? .intermediate : ticket, now: now,
                        readingTime: readingTime)
                    guard needsRetry else { continue }
                    state.ledger.record(
                        Self.undecided, of: table, ticket: ticket, now: now,
                        readingTime: readingTime)
                }
            }
        }
    }

    private func outcome(of result: TableComparisonResult) -> TableCheckLedger.Outcome {
        let cause = result.skipCause.map { String($0.prefix(Self.detailLengthMax)) }
        if result.differingCount > 0 {
            let mayHaveExpired =
                result.onlyLacksRows && !shortenedTopics.isDisjoint(with: result.topics)
            return .differs(
                rows: result.differingCount, mayHaveExpired: mayHaveExpired,
                repairObstacle: repairObstacle(of: result))
        }
        if let cause { return result.isAbandoned ? .failed(cause) : .unverifiable(cause) }
        return result.hasFindings ? Self.undecided : .equal
    }
}
