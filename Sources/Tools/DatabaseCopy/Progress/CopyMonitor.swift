internal import ConnectAPI
internal import ConnectCapture
internal import ConnectVerification
internal import ConnectWorker
internal import ConnectorKit
internal import IcebergCatalog
internal import IcebergFormat
internal import IcebergRecords
internal import TextFormats
internal import ToolKit

/// The driver of `CatchUpRound`. It observes the connectors, trims the topics, and prints the progress.
final class CopyMonitor {
    private static let trimInterval = Duration.milliseconds(500)
    /// The time that the sink has to list a table before the monitor looks for the table itself.
    private static let lookupDelay = Duration.seconds(3)
    /// How long `--once` waits for a database, a cluster or a store that is unavailable.
    private static let outageMax = Duration.seconds(60)
    /// The number of uncommitted records above which a table that the sink has stopped gets no further records.
    private static let stoppedBacklogMax: Int64 = 100_000
    /// The time that the sink has for its first retry of a stopped table before `stoppedBacklogMax` applies.
    private static let retryGrace = Duration.seconds(15)

    let worker: EmbeddedWorker
    private let context: CopyContext
    private var topics: CopyTopics
    private var output: CopyOutput
    private var cutChannel: CutChannel
    /// The connection that marks the positions of the rounds, or nil after it has failed.
    private var reader: (any ConsistentTableReader)?
    private var round: CatchUpRound?
    /// The start and the duration of the latest round that has ended.
    private var latest: (start: Duration, delay: Duration, isFirst: Bool)?
    /// The group's offset in each topic, and the time to read the offsets again.
    private var committed: (offsets: [String: Int64], expiry: Duration) = ([:], .zero)
    /// The topic of each table of the round.
    private var topicNames: [String: String] = [:]
    /// The time since which each table has waited for a copy that nothing is working on.
    private var idleSince: [String: Duration] = [:]
    /// The tables that the sink does not list, and that have been looked up in the catalog.
    private var lookedUp: Set<String> = []
    private var nextBacklogCheck = Duration.zero
    private var outageStart: Duration?
    /// With `--once`, the wait that follows the first round, and the tables that have failed in the latest round.
    private var ending: (tag: TagWait, failed: [String])?

    private var plan: CopyPlan { context.plan }

    /// Begins the first round. Call it before the connectors start, whose first check for DDL then covers that round.
    init(_ context: CopyContext, worker: EmbeddedWorker, topics: CopyTopics, output: ToolOutput)
        throws
    {
        (self.context, self.worker, self.topics) = (context, worker, topics)
        self.output = CopyOutput(context.plan, to: output)
        cutChannel = CutChannel(context.plan.state)
        try beginRound()
        let names = try reader?.tables().map(\.topic) ?? []
        try topics.create(names.filter { $0.utf8.count <= SourceTopicName.lengthMax })
    }

    /// Does the work that is due. Returns the exit code if `--once` has finished.
    ///
    /// - Parameter problems: The caller's own errors, which count like those of the connectors.
    func tick(problems callerProblems: [String]) throws -> Int32? {
        let reports = (
            capture: try worker.report(of: plan.captureName),
            sink: try worker.report(of: plan.sinkName)
        )
        if plan.exitsWhenCaughtUp, let failure = reports.capture.failure ?? reports.sink.failure {
            throw ToolFailure.failed(failure)
        }
        var errors =
            callerProblems
            + [reports.capture, reports.sink].compactMap { $0.failure ?? $0.retryCause }
        var verdict = CatchUpRound.Verdict.waiting
        do {
            try cutChannel.serve(
                worker.checks(of: plan.captureName)?.cuts, now: context.currentTimeMillis)
            verdict = try advance(sink: reports.sink)
        } catch {
            try context.interruption.check()
            (reader, round) = (nil, nil)
            errors.append(plan.message(of: error))
        }
        output.show(reports.capture.progress, now: context.uptime)
        // The sink has no topic before the first event, and needs no warning about that.
        let sinkWarnings = reports.sink.tables.isEmpty ? [] : reports.sink.warnings
        output.show(problems: errors + reports.capture.warnings + sinkWarnings)
        try limitOutage(errors.first)
        if case .ended(let failed) = verdict, let start = round.take()?.start {
            endRound(startedAt: start, failed: failed, sink: reports.sink)
        }
        if output.isSummaryDue(now: context.uptime) { showSummary() }
        return try exitCode()
    }

    func showFarewell() { output.showFarewell(slotBytes: slotBytes()) }

    private func limitOutage(_ error: String?) throws {
        outageStart = error == nil ? nil : outageStart ?? context.uptime
        guard plan.exitsWhenCaughtUp, let error, let outageStart,
            context.uptime - outageStart > Self.outageMax
        else { return }
        throw ToolFailure.failed("The copy has not caught up. \(error)")
    }

    // MARK: Rounds

    private func beginRound() throws {
        let (start, opened) = (context.uptime, try reader ?? context.openTables())
        try opened.markLogPosition()
        (reader, round) = (opened, CatchUpRound(start: start))
    }

    private func advance(sink: EmbeddedWorker.Report) throws -> CatchUpRound.Verdict {
        if context.uptime >= committed.expiry {
            committed = (try topics.trim(), context.uptime + Self.trimInterval)
        }
        guard let checks = worker.checks(of: plan.captureName) else { return .waiting }
        let capture = checks.withState { $0 }
        let tables = tableStates(capture: capture, causes: checks.staleTables, sink: sink)
        output.show(tables)
        try limitBacklogs(of: tables, sink: sink, checks: checks)
        if round == nil {
            guard context.uptime >= (latest?.start ?? .zero) + max(plan.interval, .seconds(2))
            else { return .waiting }
            try beginRound()
        }
        guard var current = round, let reader else { return .waiting }
        try observeCapture(checks, tables: tables, reader: reader, round: &current)
        try requestCopiesOfDeletedTables(among: tables, from: checks)
        requestCopiesOfRestoredTables(in: sink, from: checks)
        let verdict = current.verdict(
            committed: topicNames.compactMapValues { committed.offsets[$0] }, tables: tables)
        round = verdict == .inconclusive ? CatchUpRound(start: current.start) : current
        return verdict
    }

    private func observeCapture(
        _ checks: TableChecks, tables: [String: CopiedTable], reader: any CapturedTableReader,
        round: inout CatchUpRound
    ) throws {
        if case .committing = round.phase { return }
        let offsets = worker.offsets(of: plan.captureName)
        let isMarkReached = try reader.isMarkReached(by: offsets)
        // The state is read after the offsets, so it has the requests for copies up to the mark.
        let capture = checks.withState { state in
            if !state.isSnapshotRunning { state.isOffsetRequested = true }
            return state
        }
        guard isMarkReached else { return }
        if round.phase == .readingLog, !capture.isSnapshotRunning, capture.tracker.isComplete {
            round.logWasRead(progress: capture.tracker.copyProgress)
        }
        let key = TableCheckTracker.offsetKey
        guard let json = try offsets.values.first?.json(of: key, named: key),
            let names = round.copiedTables(
                stored: TableCheckTracker(stored: json, settingsDigest: "").copyProgress,
                tables: tables)
        else { return }
        let ends = try topics.endOffsets()
        topicNames = Dictionary(
            ends.keys.compactMap { topic in sourceTable(of: topic).map { ($0, topic) } }
        ) { $1 }
        round.topicsWereMeasured(
            ends: Dictionary(names.map { ($0, topicNames[$0].flatMap { ends[$0] }) }) { $1 })
    }

    /// Makes the capture task stop each table that the sink has stopped and whose topic keeps growing. The next run of
    /// the command resumes the table with a copy.
    private func limitBacklogs(
        of tables: [String: CopiedTable], sink: EmbeddedWorker.Report, checks: TableChecks
    ) throws {
        let stopped = Set(
            sink.tables.filter { $0.state == .stopped }.flatMap(\.partitions).map(\.topic))
        let candidates = stopped.sorted().compactMap { topic -> (topic: String, table: String)? in
            guard let name = sourceTable(of: topic), tables[name]?.hasFailed == true,
                isIdle(name, longerThan: Self.retryGrace),
                checks.withState({ $0.tracker.stopReasons[name] == nil })
            else { return nil }
            return (topic, name)
        }
        guard !candidates.isEmpty, context.uptime >= nextBacklogCheck else { return }
        nextBacklogCheck = context.uptime + Self.lookupDelay
        let ends = try topics.endOffsets()
        for (topic, name) in candidates
        where (ends[topic] ?? 0) - (committed.offsets[topic] ?? 0) > Self.stoppedBacklogMax {
            let reason =
                "The table's changes are no longer read, because they would fill the disk. "
                + (tables[name]?.reason ?? "")
            checks.withState { $0.tracker.stop(name, because: reason) }
        }
    }

    /// Requests a copy of each table that was deleted from the destination. The sink would notice that only at
    /// the table's next event.
    private func requestCopiesOfDeletedTables(
        among tables: [String: CopiedTable], from checks: TableChecks
    ) throws {
        lookedUp = lookedUp.filter { tables[$0]?.state == .waiting }
        for (name, topic) in topicNames
        where tables[name]?.state == .waiting
            && isIdle(name, longerThan: Self.lookupDelay)
            && committed.offsets[topic] ?? 0 > 0 && !lookedUp.contains(name)
        {
            guard let table = plan.table(ofTopic: topic) else { continue }
            if try context.openCatalog().loadTable(table) == nil {
                checks.withState { $0.tracker.requestCopy(of: name) }
            }
            lookedUp.insert(name)
        }
    }

    /// Requests a copy of each table that waits for one without a request, as after its restore from a backup. The sink
    /// can request a copy only with the table's next event.
    private func requestCopiesOfRestoredTables(
        in sink: EmbeddedWorker.Report, from checks: TableChecks
    ) {
        for status in sink.tables where status.state == .incomplete && status.copyRequest == nil {
            guard let name = status.partitions.first.flatMap({ sourceTable(of: $0.topic) }),
                isIdle(name, longerThan: Self.lookupDelay)
            else { continue }
            checks.withState { $0.tracker.requestCopy(of: name) }
            idleSince[name] = nil
        }
    }

    private func endRound(startedAt start: Duration, failed: [String], sink: EmbeddedWorker.Report)
    {
        let isFirst = latest == nil
        // The first round includes the first copy, so the second round is the first to show the usual delay.
        if latest?.isFirst == true, !plan.exitsWhenCaughtUp { output.makeSummaryDue() }
        latest = (start, context.uptime - start, isFirst)
        let caughtUp = topicNames.filter { output.tables[$0.key]?.takesRecords == true }
            .values.sorted().compactMap(plan.table)
        if plan.exitsWhenCaughtUp {
            let names = Set(caughtUp.map(\.description))
            let tables = sink.tables.filter { names.contains($0.name) }
            ending = (ending?.tag ?? TagWait(for: tables, context: context), failed)
        }
        guard isFirst else { return }
        showSummary()
        // The table with the most records is unlikely to be empty.
        let busiest = committed.offsets.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .compactMap { plan.table(ofTopic: $0.key) }.first(where: caughtUp.contains)
        if let table = busiest ?? caughtUp.first { output.showQuery(of: table) }
    }

    /// Returns nil until `--once` has finished.
    private func exitCode() throws -> Int32? {
        if try ending?.tag.isPublished() == false {
            guard ending?.tag.isOverdue == true else { return nil }
            throw ToolFailure.failed(
                "The tables have caught up, but no tag with all of them was published, so the views are outdated. "
                    + "\(plan.state.workerLog) may have the cause.")
        }
        guard let failed = ending?.failed else { return nil }
        guard failed.isEmpty else {
            throw ToolFailure.failed(
                "The copy is incomplete, because these tables are stopped: \(failed.joined(separator: ", ")). "
                    + "Remove the causes, and run the command again.")
        }
        return ExitCode.success
    }

    // MARK: States

    private func isIdle(_ table: String, longerThan limit: Duration) -> Bool {
        idleSince[table].map { context.uptime - $0 > limit } ?? false
    }

    private func sourceTable(of topic: String) -> String? {
        SourceTopicName.table(ofTopic: topic, prefix: plan.name).map { "\($0.schema).\($0.table)" }
    }

    private func tableStates(
        capture: TableChecks.State, causes: [String: String], sink: EmbeddedWorker.Report
    ) -> [String:
        CopiedTable]
    {
        var statuses: [String: SinkTableStatus] = [:]
        for status in sink.tables {
            if let name = status.partitions.first.flatMap({ sourceTable(of: $0.topic) }) {
                statuses[name] = status
            }
        }
        let (now, stops) = (context.uptime, capture.tracker.stopReasons)
        var (tables, idle) = ([String: CopiedTable](), [String: Duration]())
        for (name, progress) in capture.tracker.copyProgress {
            let status = statuses[name]
            let table = CopiedTable(
                sink: status, stop: stops[name], cause: causes[name], isCopyDue: progress.isDue,
                idleTime: now - (idleSince[name] ?? now))
            // Until the sink lists a table, the sink may be busy with the records of other tables.
            let partitions = status?.partitions ?? Array(sink.unreadOffsets.keys)
            // A stopped table that requests no copy is waiting after a failure, whatever the connectors are doing.
            let isBusy =
                (status?.state != .stopped || status?.copyRequest != nil)
                && (capture.isSnapshotRunning
                    || partitions.contains { sink.unreadOffsets[$0] ?? 1 > 0 })
            if !table.takesRecords, !isBusy || (table.hasFailed && status?.state == .stopped) {
                idle[name] = idleSince[name] ?? now
            }
            tables[name] = table
        }
        idleSince = idle
        return tables
    }

    private func showSummary() {
        let now = context.uptime
        let delay = latest.map {
            max($0.delay, now - (round?.start ?? now), outageStart == nil ? .zero : now - $0.start)
        }
        guard outageStart == nil else { return output.showOutage(delay: delay, now: now) }
        output.showSummary(delay: delay, slotBytes: slotBytes(), now: now)
    }

    /// Returns nil if the database keeps no log for the copy, or cannot be reached.
    private func slotBytes() -> Int64? {
        do {
            return try CopyContext(plan, interruption: Interruption()).openDatabase()
                .retainedLogBytes()
        } catch {
            output.line("The size of the database's log is unknown: \(error)")
            return nil
        }
    }
}
