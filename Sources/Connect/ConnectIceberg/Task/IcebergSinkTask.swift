internal import ConnectAPI
internal import ConnectorKit
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import IcebergRecords
internal import Model

/// The task of the Iceberg sink, which adds records to the batches of their tables and commits the batches
/// (docs/design/iceberg.md).
///
/// The task never waits for a failing catalog. It throws a retriable error, so that the worker keeps the group
/// membership and repeats the `put` with backoff. Each `put` completes the sealed batches before it takes a record.
final class IcebergSinkTask: SinkTask {
    /// The time for the commits before a stop or a rebalance. By default, the worker abandons a task after 5 seconds.
    private static let finalCommitTimeMax = Duration.seconds(3)
    private static let finalLoadTimeMax = Duration.seconds(1)
    private static let statusInterval = Duration.milliseconds(500)
    /// The number of tables with a batch at which the task commits early.
    private static let batchesMax = SinkTables.countMax / 2
    /// The default of the topic config `delete.retention.ms`.
    private static let tombstoneRetentionMillis: Int64 = 86_400_000

    private let services: TaskServices
    private let tables: SinkTables
    private let retrier: PutRetrier
    private let bufferBytesMax: Int
    private var reader: ChangeReader
    private var router: TableRouter
    private var consumer = ConsumerProgress()
    private var searches = DeleteEventSearches()
    private var gapWarning = GapWarning()
    private var assignment: Set<SinkPartition> = [] {
        didSet { services.assignment = assignment }
    }
    /// The assigned partitions whose start is not determined yet. The task takes no records while one exists.
    private var unstarted: Set<SinkPartition> = []
    /// The assigned partitions of each table, or nil if any partition can reach any table.
    private var sources: [TableIdentifier: [SinkPartition]]?
    /// The tables that have a batch, in the order of their first records.
    private var batched: [SinkTable] = []
    private var bufferedBytes = 0
    private var putDeadline = Duration.zero
    private var nextStatusTime = Duration.zero

    private var context: any OffsetStoringSinkTaskContext { services.context }

    init(settings: SinkSettings, context: any OffsetStoringSinkTaskContext) {
        services = TaskServices(settings: settings, context: context)
        tables = SinkTables(services: services)
        retrier = PutRetrier(settings.config, context: context, retriesMax: .max, backoff: .zero)
        bufferBytesMax = settings.config[IcebergSetting.bufferBytesMax]
        (reader, router) = (ChangeReader(mode: settings.changeMode), settings.router)
    }

    // MARK: The worker's calls

    func open(_ partitions: [SinkPartition]) throws(ConnectError) {
        guard !partitions.isEmpty else { return }
        commitWithinTimeLimit()
        assignment.formUnion(partitions)
        unstarted.formUnion(partitions)
        rewind()
        do { try handlingRewinds(start) } catch {
            // The next `put` tries again, and the worker shows its error in the task's status.
            guard error.isRetriable else { throw error }
        }
    }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        putDeadline = retrier.putDeadline()
        tables.forgetMissingTables()
        let firstRecords = consumer.beginPut(records)
        defer { if context.uptime >= nextStatusTime { reportStatus() } }
        try handlingRewinds {
            // `start` seeks in every partition, so the records arrive again if the tables need them.
            guard unstarted.isEmpty else { return try start() }
            try commit(batched.filter(\.progress.isSealed))
            try verifyAgain(at: firstRecords)
            for record in records {
                guard try process(record) else { return rewind() }
            }
            let now = context.uptime
            try commit(batched.filter { $0.batch?.deadline ?? now <= now })
            if context.uptime < putDeadline { try tables.maintainIdleTable() }
            consumer.endPut()
        }
    }

    func preCommit(_ current: [SinkPartition: Int64]) -> [SinkPartition: Int64] {
        if context.interruption.isRequested { commitWithinTimeLimit() }
        return consumer.groupOffsets(
            consumed: current.filter {
                !unstarted.contains($0.key) && !searches.isBeforeTombstone($0.value, in: $0.key)
            },
            tables: batched.map(\.progress))
    }

    /// A commit is safe even if the partitions were lost, because the tables reject records that they already have.
    func close(_ partitions: [SinkPartition]) {
        commitWithinTimeLimit()
        assignment.subtract(partitions)
        unstarted.subtract(partitions)
        consumer.remove(partitions)
        if !batched.isEmpty { rewind() }
        reportStatus()
    }

    /// Repairs the version hint of the path catalog, because the stop may have interrupted a commit and left the hint
    /// stale. A stale hint would otherwise remain until the connector runs again.
    func stop() {
        let settings = services.settings
        guard settings.catalog.isPathCatalog, let name = services.session.lastReloaded else {
            return
        }
        do {
            try TimeLimitedContext.run(for: Self.finalLoadTimeMax, basedOn: context) {
                _ = try CatalogSession(settings: settings, context: $0).catalog.loadTable(name)
            }
        } catch {
            context.log.warn("versionHintNotChecked", ["table": name, "cause": "\(error)"])
        }
    }

    // MARK: Starts and rewinds

    /// Loads the tables that the settings determine, and moves the consumer to the first records that they lack.
    private func start() throws {
        let topics = Set(assignment.map(\.topic)).sorted()
        var fixed: [String: [TableIdentifier]] = [:]
        var loaded: [TableIdentifier: SinkTable?] = [:]
        for table in tables.all { table.progress.forgetVerification() }
        for topic in topics {
            fixed[topic] = try services.settings.fixedTables(ofTopic: topic)
            for name in fixed[topic] ?? [] where !loaded.keys.contains(name) {
                loaded[name] = .some(try tables.load(name))
            }
        }
        let logs = try assignedLogs()
        try tables.verify(tables.all.filter { loaded.keys.contains($0.name) }, against: logs)
        var starts: [SinkPartition: Int64] = [:]
        for (partition, log) in logs where unstarted.contains(partition) {
            searches.remove(partition)
            if fixed[partition.topic] == nil { gapWarning.startAtGroupOffset(partition, log: log) }
            let offsets = fixed[partition.topic]?.map {
                loaded[$0]??.progress.position.partitions[partition]?.nextOffset
            }
            starts[partition] =
                offsets.map { log.startOffset(tableOffsets: $0, reset: context.autoOffsetReset) }
                ?? log.committedOffset
        }
        sources = fixed.isEmpty ? nil : [:]
        for partition in assignment.sorted() {
            for name in fixed[partition.topic] ?? [] {
                sources?[name, default: []].append(partition)
            }
        }
        unstarted = []
        rewind(starts: starts)
    }

    /// Repeats the verification of the positions in the partitions that deliver their first records after a seek.
    ///
    /// The consumer detects a truncation by the leader epoch of its last record, which it lacks after a seek. The log
    /// may therefore have diverged unnoticed since the earlier verification.
    private func verifyAgain(at firstRecords: [SinkRecord]) throws(ConnectError) {
        guard !firstRecords.isEmpty else { return }
        let verified = tables.all.filter { table in
            firstRecords.contains {
                table.progress.position.partitions[$0.origin] != nil
                    && !table.progress.needsVerification(for: $0)
            }
        }
        guard !verified.isEmpty else { return }
        let partitions = Set(firstRecords.map(\.origin))
        let logs = try context.partitionStates(of: Set(partitions.map(\.topic)).sorted())
        try tables.verify(verified, against: logs.filter { partitions.contains($0.key) })
    }

    private func assignedLogs() throws(ConnectError) -> [SinkPartition: SinkPartitionState] {
        let logs = try context.partitionStates(of: Set(assignment.map(\.topic)).sorted())
        services.partitionCounts = Dictionary(logs.keys.map { ($0.topic, 1) }, uniquingKeysWith: +)
        return logs.filter { assignment.contains($0.key) }
    }

    /// Discards all batches, and moves the consumer back to the offsets that all tables have committed.
    private func rewind(starts: [SinkPartition: Int64] = [:]) {
        let offsets = consumer.rewind(before: batched.map(\.progress), starts: starts)
        context.seek(to: searches.extending(offsets))
        for table in batched { table.discardBatch() }
        (batched, bufferedBytes, nextStatusTime) = ([], 0, .zero)
    }

    private func handlingRewinds(_ body: () throws -> Void) throws(ConnectError) {
        try ConnectError.catching {
            do { try body() } catch let cause as Rewind {
                context.log.info(
                    "rewind", ["table": cause.table, "offsetsChanged": cause.restarts])
                if cause.restarts { unstarted = assignment }
                rewind()
            }
        }
    }

    // MARK: Records

    /// Returns false if the task must rewind to search for the delete event of a tombstone.
    private func process(_ record: SinkRecord) throws -> Bool {
        if searches.covers(record) {
            if consumer.lastProcessed(in: record.origin) == nil { reader.recall(record) }
            return true
        }
        switch consumer.arrival(of: record) {
        case .processed: return true
        case .new: break
        case .discontinuity:
            // The batches may have the only copy of the earlier log's last records.
            try commit(batched)
            for table in tables.all { table.progress.forgetVerification() }
            consumer.restart(at: record)
            searches.remove(record.origin)
        }
        // A record that is bad for one table still reaches the others, and is reported once.
        var failure: ConnectError?
        func noting(_ step: () throws -> Void) throws {
            do { try step() } catch let error as ConnectError where error.kind == .data {
                failure = failure ?? error
            }
        }
        try noting {
            guard let change = try reader.change(for: record) else { return }
            let routes = try router.routes(for: change, topic: record.record.topic)
            if routes.isEmpty { warnAboutUnroutedRecords(of: record.origin.topic) }
            for route in routes { try noting { try write(route, of: record) } }
        }
        if let failure {
            if try beginsSearch(before: record) { return false }
            try services.report(record, failure)
        }
        consumer.didProcess(record)
        if bufferedBytes >= bufferBytesMax || batched.count >= Self.batchesMax {
            try commit(batched)
        }
        return true
    }

    private func warnAboutUnroutedRecords(of topic: String) {
        services.setWarning(
            "recordsNotRouted", about: topic,
            "Records of the topic \(topic) were skipped, because their route field is missing or matches no "
                + "route-regex. Check \(IcebergSetting.routeField.name). To skip records without this warning, use "
                + "a filter transform.")
    }

    /// Begins a search if a bad record is a tombstone whose predecessor the task has not read.
    private func beginsSearch(before record: SinkRecord) throws(ConnectError) -> Bool {
        guard record.record.value.value.isNull, consumer.lastProcessed(in: record.origin) == nil,
            !searches.hasSearched(record.origin), let log = try assignedLogs()[record.origin]
        else { return false }
        searches.begin(before: record, logStart: log.offsets.lowerBound)
        return true
    }

    private func write(_ route: TableRouter.Route, of record: SinkRecord) throws {
        guard let table = try tables.table(for: route) else { return }
        if table.progress.needsVerification(for: record) { try verify(table, for: record) }
        guard try table.progress.lacks(record) else { return }
        if !table.isCheckedForGap {
            gapWarning.check(table, topic: record.origin.topic, services: services)
            table.isCheckedForGap = true
        }
        if route.change.action == .truncate { try checkHasOneSource(table, record) }
        guard let evolution = try add(route.change, of: record, to: table) else { return }
        var pending = evolution
        _ = try services.session.retryingConflicts(on: table.name) { () -> Bool? in
            if table.batch != nil { try commit([table]) }
            try table.evolve(by: pending)
            // The table was loaded again, so another task may have written the record.
            if table.progress.needsVerification(for: record) { try verify(table, for: record) }
            guard try table.progress.lacks(record),
                let next = try add(route.change, of: record, to: table)
            else { return true }
            pending = next
            return nil
        }
    }

    /// Returns nil, or the change of the schema that the table needs first.
    private func add(_ change: RecordChange, of record: SinkRecord, to table: SinkTable)
        throws(ConnectError) -> SinkTable.Evolution?
    {
        let size = table.batch?.memorySize
        if let evolution = try table.add(change, of: record) { return evolution }
        bufferedBytes += (table.batch?.memorySize ?? 0) - (size ?? 0)
        if size == nil {
            batched.append(table)
            warnIfTombstonesMayBeLost(before: record, in: table)
        }
        return nil
    }

    private func verify(_ table: SinkTable, for record: SinkRecord) throws(ConnectError) {
        try tables.verify([table], against: assignedLogs())
        guard table.progress.needsVerification(for: record) else { return }
        throw ConnectError(
            .failed,
            "The topic \(record.origin.topic) was deleted or recreated while the task was reading it."
        )
    }

    private func checkHasOneSource(_ table: SinkTable, _ record: SinkRecord) throws(ConnectError) {
        let known = table.progress.sourcePartitions.union(sources?[table.name] ?? [])
        guard known.isSubset(of: [record.origin]),
            services.partitionCounts[record.origin.topic] == 1
        else {
            throw SinkStop.unorderedTruncate(table.name, record.origin, offset: record.offset).error
        }
    }

    /// Warns if upserts resume so late that compaction may have removed a tombstone that the table has not received.
    private func warnIfTombstonesMayBeLost(before record: SinkRecord, in table: SinkTable) {
        let limit = context.currentTimeMillis - Self.tombstoneRetentionMillis
        guard services.settings.upserts, let anchor = table.progress.position.anchor,
            anchor.timestamp.rawValue < limit, let time = record.record.timestamp, time < limit
        else { return }
        services.setWarning(
            "tombstonesMayBeLost", about: table.name,
            "The table \(table.name) is more than a day behind the topic \(record.origin.topic). If the topic is "
                + "compacted and its delete.retention.ms has passed, the table may keep deleted rows. Compare the "
                + "table with its source.")
    }

    // MARK: Commits

    private func commit(_ due: [SinkTable]) throws {
        guard !due.isEmpty else { return }
        for table in due { table.progress.seal(at: consumer) }
        defer { didCommit() }
        for table in due {
            guard context.uptime < putDeadline else {
                context.setRetryBackoff(.zero)
                throw PutRetrier.deadlineReached
            }
            try table.maintain(table.commit(in: services.session))
        }
    }

    /// Tries once to commit the open batches before a stop or a rebalance. The records of a batch that remains are read
    /// again, so a failure is only logged.
    private func commitWithinTimeLimit() {
        guard !batched.isEmpty, !batched.contains(where: \.progress.isSealed) else { return }
        for table in batched { table.progress.seal(at: consumer) }
        defer { didCommit() }
        do {
            try handlingRewinds {
                try TimeLimitedContext.run(for: Self.finalCommitTimeMax, basedOn: context) {
                    let session = CatalogSession(settings: services.settings, context: $0)
                    for table in batched { _ = try table.commit(in: session) }
                }
            }
        } catch {
            let cause =
                error.kind == .interrupted ? "The time limit has passed." : error.description
            context.log.warn("batchesNotCommitted", ["cause": cause])
        }
    }

    private func didCommit() {
        let count = batched.count
        batched.removeAll { $0.batch == nil }
        bufferedBytes = batched.reduce(0) { $0 + ($1.batch?.memorySize ?? 0) }
        if batched.count < count { context.requestCommit() }
        reportStatus()
    }

    private func reportStatus() {
        nextStatusTime = context.uptime + Self.statusInterval
        let assigned = assignment.sorted()
        context.reportTables(
            tables.all.compactMap { table in
                let partitions =
                    sources.map { $0[table.name, default: []].filter(assignment.contains) }
                    ?? assigned
                return partitions.isEmpty ? nil : table.status(partitions: partitions)
            })
    }
}
