internal import ConnectAPI
internal import ConnectorKit
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import IcebergRecords
internal import Model

/// The task of the Iceberg sink, which determines where the consumer reads, and routes the records to a `TableWriter`
/// (docs/design/iceberg.md).
///
/// The task never waits for a failing catalog. It throws a retriable error, so that the worker keeps the group
/// membership and repeats the `put` with backoff. Each `put` completes the sealed batches before it takes a record.
final class IcebergSinkTask: SinkTask {
    /// The time for the commits before a stop or a rebalance. By default, the worker abandons a task after 5 seconds.
    private static let finalCommitTimeMax = Duration.seconds(3)
    private static let finalCleanupTimeMax = Duration.seconds(1)
    private static let statusInterval = Duration.milliseconds(500)
    /// The number of tables with a batch at which the task commits early.
    private static let batchesMax = SinkTables.countMax / 2

    private let services: TaskServices
    private let writer: TableWriter
    private let cuts: CutCommitter
    private let retrier: PutRetrier
    private let bufferBytesMax: Int
    private var reader: ChangeReader
    private var events = SourceEventReader()
    private var router: TableRouter
    private var searches = DeleteEventSearches()
    /// The assigned partitions whose start is not determined yet. The task takes no records while one exists.
    private var unstarted: Set<SinkPartition> = []

    private var context: any OffsetStoringSinkTaskContext { services.context }
    private var tables: SinkTables { writer.tables }

    init(settings: SinkSettings, context: any OffsetStoringSinkTaskContext) {
        services = TaskServices(settings: settings, context: context)
        writer = TableWriter(services: services)
        cuts = CutCommitter(writer: writer, services: services)
        retrier = PutRetrier(settings.config, context: context, retriesMax: .max, backoff: .zero)
        bufferBytesMax = settings.config[IcebergSetting.bufferBytesMax]
        (reader, router) = (ChangeReader(mode: settings.changeMode), settings.router)
    }

    // MARK: The worker's calls

    func open(_ partitions: [SinkPartition]) throws(ConnectError) {
        guard !partitions.isEmpty else { return }
        commitWithinTimeLimit()
        services.assignment.formUnion(partitions)
        unstarted.formUnion(partitions)
        rewind()
        do { try handlingRewinds(start) } catch {
            // The next `put` tries again, and the worker shows its error in the task's status.
            guard error.isRetriable else { throw error }
        }
    }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        services.putDeadline = retrier.putDeadline()
        tables.forgetMissingTables()
        if !records.isEmpty { cuts.leaveCuts() }
        let firstRecords = services.consumer.beginPut(records)
        defer { if context.uptime >= services.nextStatusTime { reportStatus() } }
        try handlingRewinds {
            // `start` seeks in every partition, so the records arrive again if the tables need them.
            guard unstarted.isEmpty else { return try start() }
            try writer.commit(writer.batched.filter(\.progress.isSealed))
            if writer.states.isRetryDue(now: context.uptime) {
                try writer.commit(writer.batched)
                return try start()
            }
            try verifyAgain(at: firstRecords)
            for record in records {
                guard try process(record) else { return rewind() }
            }
            let now = context.uptime
            try writer.commit(
                writer.batched.filter {
                    $0.batch?.deadline ?? now <= now
                        && ($0.isStaging || !services.followsCuts($0.progress))
                })
            try cuts.run()
            if context.uptime < services.putDeadline {
                try tables.maintainIdleTable(states: writer.states)
            }
            services.consumer.endPut()
        }
        if !writer.states.isEmpty, let all = try services.settings.allTables(),
            let failure = writer.states.failure(ofTaskWith: all)
        {
            throw failure
        }
    }

    func preCommit(_ current: [SinkPartition: Int64]) -> [SinkPartition: Int64] {
        if context.interruption.isRequested { commitWithinTimeLimit() }
        let offsets = services.consumer.groupOffsets(
            consumed: current.filter {
                !unstarted.contains($0.key) && !searches.isBeforeTombstone($0.value, in: $0.key)
            },
            tables: writer.batched.map(\.progress))
        let held = writer.states.heldOffsets.merging(
            writer.deferred.heldOffsets, uniquingKeysWith: min)
        return offsets.merging(held.filter { offsets[$0.key] != nil }, uniquingKeysWith: min)
    }

    /// A commit is safe even if the partitions were lost, because the tables reject records that they already have.
    func close(_ partitions: [SinkPartition]) {
        commitWithinTimeLimit()
        services.assignment.subtract(partitions)
        unstarted.subtract(partitions)
        services.consumer.remove(partitions)
        if !writer.batched.isEmpty { rewind() }
        reportStatus()
    }

    /// Repairs the version hint of the path catalog, because the stop may have interrupted a commit and left the hint
    /// stale. A stale hint would otherwise remain until the connector runs again. Also deletes the files of
    /// unfinished copies and of deferred commits.
    func stop() {
        let settings = services.settings
        let sessions =
            settings.catalog.isPathCatalog ? [services.session, services.directSession] : []
        let (names, deferred) = (sessions.compactMap(\.lastReloaded), writer.deferred)
        guard !names.isEmpty || !writer.copies.isEmpty || !deferred.entries.isEmpty else { return }
        do {
            try TimeLimitedContext.run(for: Self.finalCleanupTimeMax, basedOn: context) {
                let session = CatalogSession(settings: settings, context: $0)
                for name in names { _ = try session.catalog.loadTable(name) }
                for name in deferred.entries.keys { deferred.discard(name, in: session) }
                for copy in writer.copies.values { copy.deleteUnusedFiles(in: session) }
            }
        } catch {
            context.log.warn(
                "versionHintNotChecked",
                ["table": names.first?.description ?? "", "cause": "\(error)"])
        }
    }

    // MARK: Starts and rewinds

    /// Loads the tables that the settings determine, and moves the consumer to the first records that they lack. The
    /// tables that were stopped or were being copied start again too.
    private func start() throws {
        let assignment = services.assignment
        if !writer.states.isEmpty {
            unstarted = assignment
            rewind(toHeldOffsets: true)
            writer.resetStates()
        }
        var fixed: [String: [TableIdentifier]] = [:]
        var loaded: Set<TableIdentifier> = []
        for table in tables.all { table.progress.forgetVerification() }
        for topic in Set(assignment.map(\.topic)).sorted() {
            fixed[topic] = try services.settings.fixedTables(ofTopic: topic)
            for name in fixed[topic] ?? [] where loaded.insert(name).inserted {
                try writer.confiningErrors(to: name) { _ = try tables.load(name) }
            }
        }
        let logs = try services.assignedLogs()
        if services.settings.copiesDatabase {
            let candidates = tables.all.filter { loaded.contains($0.name) }
            let outdated = candidates.filter { $0.progress.position.isBeforeStart(of: logs) }
            let diverged = try tables.verify(candidates, against: logs).map(\.0)
            for name in diverged + outdated.map(\.name).filter({ !diverged.contains($0) }) {
                try writer.confiningErrors(to: name) { try tables.awaitCopy(of: name) }
            }
        }
        try verify(tables.all.filter { loaded.contains($0.name) }, against: logs)
        var starts: [SinkPartition: Int64] = [:]
        for (partition, log) in logs where unstarted.contains(partition) {
            searches.remove(partition)
            starts[partition] = startOffset(of: partition, log: log, tables: fixed[partition.topic])
        }
        services.sources = fixed.isEmpty ? nil : [:]
        for partition in assignment.sorted() {
            for name in fixed[partition.topic] ?? [] {
                services.sources?[name, default: []].append(partition)
            }
        }
        unstarted = []
        rewind(starts: starts)
    }

    /// - Parameter names: The tables of the partition, or nil if the records determine them.
    private func startOffset(
        of partition: SinkPartition, log: SinkPartitionState, tables names: [TableIdentifier]?
    ) -> Int64? {
        guard let names else {
            writer.gapWarning.startAtGroupOffset(partition, log: log)
            return log.committedOffset
        }
        writer.gapWarning.startAtPositions(partition, log: log)
        let offsets = names.filter(writer.states.isFollowing).map {
            tables[$0]?.progress.position.partitions[partition]?.nextOffset
        }
        guard !offsets.isEmpty else { return log.committedOffset }
        return log.startOffset(tableOffsets: offsets, reset: context.autoOffsetReset)
    }

    /// Repeats the verification of the positions in the partitions that deliver their first records after a seek.
    ///
    /// The consumer detects a truncation by the leader epoch of its last record, which it lacks after a seek. The log
    /// may therefore have diverged unnoticed since the earlier verification.
    private func verifyAgain(at firstRecords: [SinkRecord]) throws {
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
        try verify(verified, against: logs.filter { partitions.contains($0.key) })
    }

    private func verify(
        _ candidates: [SinkTable], against logs: [SinkPartition: SinkPartitionState]
    )
        throws
    {
        let following = candidates.filter { writer.states.isFollowing($0.name) }
        for (name, error) in try tables.verify(following, against: logs) {
            try writer.confiningErrors(to: name) { throw error }
        }
    }

    /// Discards all batches, and moves the consumer back to the offsets that all following tables have committed.
    private func rewind(starts: [SinkPartition: Int64] = [:], toHeldOffsets: Bool = false) {
        let offsets = services.consumer.rewind(
            before: writer.batched.map(\.progress), starts: starts,
            held: toHeldOffsets ? writer.states.heldOffsets : [:])
        context.seek(to: searches.extending(offsets))
        writer.discardBatches()
        cuts.leaveCuts()
        services.nextStatusTime = .zero
    }

    private func handlingRewinds(_ body: () throws -> Void) throws(ConnectError) {
        try ConnectError.catching {
            do { try body() } catch let cause as Rewind {
                context.log.info(
                    "rewind", ["table": cause.table, "offsetsChanged": cause.restarts])
                if cause.restarts { unstarted = services.assignment }
                rewind()
            }
        }
    }

    // MARK: Records

    /// Returns false if the task must rewind to search for the delete event of a tombstone.
    private func process(_ record: SinkRecord) throws -> Bool {
        if searches.covers(record) {
            if services.consumer.lastProcessed(in: record.origin) == nil { reader.recall(record) }
            return true
        }
        switch services.consumer.arrival(of: record) {
        case .processed: return true
        case .new: break
        case .discontinuity:
            // The batches may have the only copy of the earlier log's last records.
            try writer.commit(writer.batched)
            for table in tables.all + writer.copies.values.compactMap(\.staging) {
                table.progress.forgetVerification()
            }
            services.consumer.restart(at: record)
            searches.remove(record.origin)
        }
        guard try deliver(record) else { return false }
        services.consumer.didProcess(record)
        if writer.bufferedBytes >= bufferBytesMax || writer.batched.count >= Self.batchesMax {
            try writer.commit(writer.batched)
        }
        return true
    }

    /// Passes a record to its tables. A record that is bad for one table still reaches the others.
    private func deliver(_ record: SinkRecord) throws -> Bool {
        let (delivery, routes): (Delivery, [TableRouter.Route])
        do {
            guard var change = try reader.change(for: record) else { return true }
            delivery = Delivery(record: record, event: events.event(for: change, of: record))
            if delivery.event?.endsCopy == true, services.settings.copiesDatabase {
                change.describeEmptyTable(key: record.record.key)
            }
            routes = try router.routes(for: change, topic: record.record.topic)
        } catch {
            if try beginsSearch(before: record) { return false }
            try rejectUnroutable(record, error)
            return true
        }
        if routes.isEmpty { warnAboutUnroutedRecords(of: record.origin.topic) }
        let rejections = try routes.compactMap { try writer.write($0, delivery) }
        if !rejections.isEmpty {
            if try beginsSearch(before: record) { return false }
            try writer.reject(delivery, rejections)
        }
        for route in routes { try writer.finishCopy(of: route.table, delivery) }
        return true
    }

    /// Reports a record whose change or tables are unknown. If the record could belong to any table, the task fails
    /// unless the error is tolerated.
    private func rejectUnroutable(_ record: SinkRecord, _ error: ConnectError) throws {
        if let names = try services.settings.fixedTables(ofTopic: record.origin.topic) {
            return try writer.reject(
                Delivery(record: record, event: nil), names.map { ($0, error) })
        }
        do { try services.report(record, error) } catch {
            throw ConnectError(
                error.kind == .data ? .fatal : error.kind, error.message, remedy: error.remedy)
        }
        services.setWarning(
            "recordsSkipped", about: record.origin.topic,
            "Records of the topic \(record.origin.topic) were skipped because of errors.tolerance. \(error.message)"
        )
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
        guard record.record.value.value.isNull,
            services.consumer.lastProcessed(in: record.origin) == nil,
            !searches.hasSearched(record.origin),
            let log = try services.assignedLogs()[record.origin]
        else { return false }
        searches.begin(before: record, logStart: log.offsets.lowerBound)
        return true
    }

    // MARK: Commits

    /// Tries once to commit the open batches before a stop or a rebalance. The records of a batch that remains are read
    /// again, so a failure is only logged.
    private func commitWithinTimeLimit() {
        guard !writer.batched.isEmpty, !writer.batched.contains(where: \.progress.isSealed) else {
            return
        }
        defer { reportStatus() }
        do {
            try handlingRewinds {
                try TimeLimitedContext.run(for: Self.finalCommitTimeMax, basedOn: context) {
                    try writer.commitFinally(
                        in: CatalogSession(settings: services.settings, context: $0),
                        where: cuts.isWhole)
                }
            }
        } catch {
            let cause =
                error.kind == .interrupted ? "The time limit has passed." : error.description
            context.log.warn("batchesNotCommitted", ["cause": cause])
        }
    }

    private func reportStatus() {
        services.nextStatusTime = context.uptime + Self.statusInterval
        context.reportTables(writer.statuses)
    }
}
