internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import IcebergRecords
internal import Model
internal import TextFormats

/// The signal that a load of a table has invalidated the batches. It ends the task's current call.
struct Rewind: Error {
    let table: TableIdentifier
    /// True if an operator has changed the offsets, so that the task must determine its start again.
    let restarts: Bool
}

/// One destination table or staging table of a task, with its batch and its commit loop.
///
/// The methods with untyped errors throw `ConnectError`, `CopyNeeded` or `Rewind`.
final class SinkTable {
    /// A change of the schema, which is valid only for the shape from which it was derived.
    struct Evolution {
        fileprivate enum Change {
            case schema(IcebergSchema, lastColumnID: Int)
            case rewrite(column: Int, DecimalRange)
        }

        fileprivate let base: TableShape
        fileprivate let change: Change
    }

    /// The number of dotted names of ignored fields that a warning lists.
    private static let ignoredFieldsMax = 20
    /// The size of a table's schemas above which the sink adds no schema. The metadata keeps every earlier schema, and
    /// must stay small enough to be read.
    private static let schemasBytesMax = TableMetadata.fileBytesMax / 8
    /// The time between the loads of a table without a batch. It doubles while the table does not change.
    private static let idleDelays = Duration.seconds(15)...Duration.seconds(600)
    /// The age at which a batch of a staging table is written. No reader waits for such a batch.
    private static let stagingDelay = Duration.seconds(300)

    var progress: TableProgress
    /// The uptime at which `maintainWhileIdle` is due, or nil after a permanent error.
    private(set) var idleDeadline: Duration?
    private var idleDelay = SinkTable.idleDelays.lowerBound
    private(set) var head: TableHead
    /// True once the `GapWarning` has considered the table.
    var isCheckedForGap: Bool
    private(set) var batch: TableBatch?
    let session: CatalogSession
    let options: RowOptions
    private let services: TaskServices
    private var shape: TableShape
    private var converter: RowConverter
    /// The positions of the key's columns in the batch's schema.
    private var keyPositions: [Int] = []
    private var ignoredFields: Set<String> = []
    private var textNumberColumns: [String] = []
    private var commitDuration: Duration?
    private(set) var commitFailure: SinkTableStatus.CommitFailure?

    var name: TableIdentifier { progress.name }
    var branch: String { progress.position.owner.branch }
    var isStaging: Bool { session !== services.session }
    /// True if a copy may replace the schema. All branches share the schema, so only the main branch decides.
    var followsSchemaOfSource: Bool {
        options.isCreatedBySink && options.evolvesSchema && branch == SnapshotRef.main
    }
    private var context: any OffsetStoringSinkTaskContext { services.context }

    /// - Parameter staging: The session of a staging table's catalog, or nil for a destination table.
    init(_ table: LoadedTable, services: TaskServices, staging: CatalogSession? = nil)
        throws(ConnectError)
    {
        var settings = services.settings.settings(of: table.identifier)
        settings.rowOptions.isCreatedBySink =
            table.metadata.properties[TableOwnership.property] != nil
        (session, isCheckedForGap) = (staging ?? services.session, staging != nil)
        let owner = PositionOwner(
            connector: services.context.connectorName, branch: settings.branch)
        (self.services, options) = (services, settings.rowOptions)
        progress = try TableProgress(table.metadata, named: table.identifier, owner: owner)
        shape = TableShape(table.metadata, writeProperties: services.settings.writeProperties)
        converter = try shape.makeConverter(options: options)
        converter.hasUnrelatedKeys = progress.position.key?.hasUnrelatedKeys ?? false
        head = TableHead(table.metadata, branch: settings.branch)
        idleDeadline = services.context.uptime + Self.idleDelays.lowerBound
        if services.settings.upserts, shape.formatVersion == 1 {
            throw SinkStop.upsertsInVersion1(name).error
        }
    }

    func status(partitions: [SinkPartition]) -> SinkTableStatus {
        var status = SinkTableStatus(name: name.description, partitions: partitions)
        status.lastCommit = progress.position.anchor.map {
            .init(time: $0.timestamp.rawValue, snapshotID: $0.snapshotID, duration: commitDuration)
        }
        (status.uncommittedRows, status.uncommittedSince) = (
            batch?.recordCount ?? 0, batch?.startTime
        )
        status.commitFailure = commitFailure
        return status
    }

    // MARK: Loads

    /// Loads and validates the table.
    @discardableResult
    func reload(in session: CatalogSession) throws -> LoadedTable {
        let table = try session.reload(name)
        try adopt(table)
        return table
    }

    func adopt(_ table: LoadedTable) throws {
        let verdict = try progress.validate(table.metadata)
        let loaded = TableShape(table.metadata, writeProperties: services.settings.writeProperties)
        if !loaded.convertsRecords(like: shape) {
            let hasUnrelatedKeys = converter.hasUnrelatedKeys
            converter = try loaded.makeConverter(options: options)
            converter.hasUnrelatedKeys = hasUnrelatedKeys
        }
        shape = loaded
        let previous = exchange(&head, with: TableHead(table.metadata, branch: branch))
        // A tag changes the table without work for the maintenance.
        if head.lastUpdated != previous.lastUpdated,
            head.highestCutNumber == previous.highestCutNumber
                || head.snapshotID != previous.snapshotID
        {
            idleDelay = Self.idleDelays.lowerBound
        }
        idleDeadline = context.uptime + idleDelay
        services.setWarning("idleTableUnusable", about: name, nil)
        switch verdict {
        case .proceed: break
        case .committed: discardBatch()
        case .rewind, .restart: throw Rewind(table: name, restarts: verdict == .restart)
        }
    }

    func discardBatch() {
        progress.discardBatch()
        (batch, commitFailure) = (nil, nil)
    }

    // MARK: Records

    /// Adds a change to the batch, unless the table needs another schema first.
    ///
    /// - Returns: Nil, or the evolution that the table needs.
    /// - Throws: An error of the kind `data` if the record is bad.
    func add(_ change: RecordChange, _ delivery: Delivery) throws -> Evolution? {
        let (record, observed) = (delivery.record, delivery.event.map(progress.observe))
        if batch == nil, services.settings.copiesDatabase { try checkContinuesCopy(record) }
        let isOfOneTable = observed?.history.hasSeveralTables == false
        let hasRows = progress.position.key != nil || batch != nil
        if isOfOneTable, let found = converter.migration(before: change, hasRows: hasRows) {
            throw CopyNeeded(SinkStop.migrated(name, change: found).error)
        }
        let conversion = try converter.convert(change)
        let target = if let batch { batch } else { try makeBatch() }
        switch conversion {
        case .evolve(let schema, let lastColumnID):
            return Evolution(base: shape, change: .schema(schema, lastColumnID: lastColumnID))
        case .rewrite(let column, let range):
            return Evolution(base: shape, change: .rewrite(column: column, range))
        case .append(let row): try target.append(row)
        case .upsert(let upsert):
            try useKey(at: upsert.key.columns, in: target)
            try target.upsert(upsert, of: record, isSuperseded: change.isSuperseded)
        case .delete(let key):
            try useKey(at: key.columns, in: target)
            target.delete(key)
        case .replace(let old, let new):
            try checkKeylessEvent(record, overlap: observed?.overlap, in: target)
            try target.replace(old, by: new)
        case .truncate:
            guard services.hasOneSource(name, progress, record.origin),
                observed == nil || isOfOneTable
            else {
                throw SinkStop.unorderedTruncate(name, record.origin, offset: record.offset).error
            }
            target.truncate()
        }
        batch = target
        progress.add(record, history: observed?.history)
        if observed?.overlap == .newSnapshot {
            progress.note(
                TableDefect(
                    "The source has started again with a new snapshot at offset \(record.offset) of "
                        + "\(record.origin), so the table may keep rows that were deleted before that snapshot.",
                    copyRequest: record.offset))
        }
        if !converter.ignoredFields.isEmpty { warnAboutIgnoredFields() }
        if converter.textNumberColumns != textNumberColumns { warnAboutTextNumbers() }
        return nil
    }

    /// Notes that the table lacks a record that `errors.tolerance` has skipped.
    func noteSkipped(_ record: SinkRecord, _ error: ConnectError) {
        progress.note(
            TableDefect(
                "The record at offset \(record.offset) of \(record.origin) was skipped because of errors.tolerance. "
                    + error.message, copyRequest: isStaging ? nil : record.offset))
    }

    private func checkContinuesCopy(_ record: SinkRecord) throws {
        guard services.hasOneSource(name, progress, record.origin) else {
            throw ConnectError(
                .fatal, "The table \(name) holds the copy of another database.",
                remedy: "Use another catalog or warehouse, or drop the table.")
        }
        if let reason = progress.position.reasonToAwaitCopy {
            throw CopyNeeded(ConnectError(.fatal, reason))
        }
    }

    private func checkKeylessEvent(
        _ record: SinkRecord, overlap: SourceHistory.Overlap?, in batch: TableBatch
    ) throws {
        if batch.keylessChanges == nil {
            try checkKeyIsUnchanged([], in: batch)
            guard services.hasOneSource(name, progress, record.origin) else {
                throw SinkStop.unorderedKeylessEvents(name).error
            }
        }
        guard overlap != nil else { return }
        throw CopyNeeded(SinkStop.repeatedEvents(name, record.origin, offset: record.offset).error)
    }

    private func makeBatch() throws(ConnectError) -> TableBatch {
        let delay =
            isStaging
            ? Self.stagingDelay
            : services.settings.commitDelay(isFirstCommit: progress.position.anchor == nil)
        return try TableBatch(
            shape: shape, startTime: context.currentTimeMillis, deadline: context.uptime + delay)
    }

    private func useKey(at positions: [Int], in batch: TableBatch) throws {
        guard batch.keyedChanges == nil || positions != keyPositions else { return }
        let ids = positions.map { shape.schema.fields[$0].id }
        try checkKeyIsUnchanged(ids, in: batch)
        try batch.setKey(
            ConnectError.catching { try KeyColumns(fieldIDs: ids, schema: shape.schema) },
            hasPlaceholders: options.placeholder != nil)
        keyPositions = positions
    }

    private func checkKeyIsUnchanged(_ ids: [Int], in batch: TableBatch) throws {
        let current =
            batch.keylessChanges == nil ? batch.keyedChanges?.columns.fields.map(\.id) : []
        if let earlier = current ?? progress.position.key?.fieldIDs, Set(earlier) != Set(ids) {
            throw CopyNeeded(SinkStop.keyChanged(name, from: earlier, to: ids).error)
        }
    }

    private func warnAboutTextNumbers() {
        textNumberColumns = converter.textNumberColumns
        services.setWarning(
            "numbersStoredAsText", about: name,
            textNumberColumns.isEmpty
                ? nil
                : "The table \(name) stores the numbers of the columns \(textNumberColumns) as exact text, because "
                    + "they may not fit an Iceberg decimal. Cast these columns before you compare or add their values."
        )
    }

    private func warnAboutIgnoredFields() {
        let count = ignoredFields.count
        for field in converter.ignoredFields where ignoredFields.count < Self.ignoredFieldsMax {
            ignoredFields.insert(field)
        }
        guard ignoredFields.count > count else { return }
        services.setWarning(
            "fieldsIgnored", about: name,
            "The table \(name) has no column for these fields, so their values were not stored: "
                + "\(ignoredFields.sorted().joined(separator: ", ")). Add the columns, or set "
                + "\(IcebergSetting.evolvesSchemas.name)=true.")
    }

    // MARK: Commits

    /// Sends a change of the schema once, unless another writer has changed the schema. The table must have no batch.
    ///
    /// - Throws: An error of the kind `data` if the new schema would exceed the size limit of all schemas.
    func evolve(by evolution: Evolution) throws {
        let table = try reload(in: session)
        guard shape.convertsRecords(like: evolution.base) else { return }
        let commit: TableCommit
        switch evolution.change {
        case .schema(let schema, let lastColumnID):
            try checkSize(ofAdding: schema, to: table)
            commit = table.metadata.commit(evolvingTo: schema, lastColumnID: lastColumnID)
        case .rewrite(let column, let range):
            context.log.info(
                "tableRewriteBegan", ["table": name, "column": shape.schema.fields[column].name])
            var rewrite = DecimalRewrite(
                of: TableFiles(table, environment: session.environment), column: column,
                toInclude: range)
            commit = try rewrite.prepare()
        }
        if let evolved = try session.send(commit, to: table) { try adopt(evolved) }
    }

    private func checkSize(ofAdding schema: IcebergSchema, to table: LoadedTable)
        throws(ConnectError)
    {
        let size = (table.metadata.schemas + [schema]).reduce(0) { $0 + $1.json.text().utf8.count }
        guard size <= Self.schemasBytesMax else {
            throw ConnectError(
                .data,
                "The record needs a new schema, but the schemas of the table \(name) would then exceed "
                    + "\(Self.schemasBytesMax) bytes.",
                remedy:
                    "Store objects with many different names as maps, for example with JsonToMapTransform. To allow "
                    + "a new schema, remove unused schemas with another engine.")
        }
    }

    /// Commits the sealed batch, and returns the version of the table that has it. After a retriable error, the caller
    /// must call this method again before the batch's partitions continue.
    func commit(in session: CatalogSession) throws -> LoadedTable {
        let start = context.uptime
        do {
            let table = try session.retryingConflicts(on: name) { try attemptCommit(in: session) }
            commitDuration = context.uptime - start
            return table
        } catch let error as ConnectError where error.isRetriable {
            commitFailure = .init(
                cause: error.description, since: commitFailure?.since ?? context.currentTimeMillis)
            throw error
        } catch let error as ConnectError where error.kind == .data {
            // The error is not about the record that the caller is processing, so it must not make that record bad.
            throw CopyNeeded(
                ConnectError(
                    .fatal, "A change cannot be applied to the table \(name). \(error.message)",
                    remedy: error.remedy))
        }
    }

    private func attemptCommit(in session: CatalogSession) throws -> LoadedTable? {
        let table = try reload(in: session)
        guard let batch else { return table }
        if let since = commitFailure?.since,
            Timestamp(context.currentTimeMillis) - Timestamp(since) >= OrphanSweep.reuseTimeMax
        {
            throw Rewind(table: name, restarts: false)
        }
        let producer = SnapshotProducer(
            files: TableFiles(table, environment: session.environment), branch: branch,
            mergesManifests: services.settings.maintainsTables && session.owns(table))
        let changes = try batch.writeChanges(to: producer.files, parent: producer.parent) {
            record, error throws(ConnectError) in
            try services.report(record, error)
            noteSkipped(record, error)
        }
        let position = progress.positionAfterBatch(key: upsertKey(of: batch))
        let produced = try producer.produce(changes, summary: position.summary)
        services.setWarning(
            "manifestsNotMerged", about: name,
            produced.mergeFailure.map {
                "The manifests of the table \(name) were not merged. \($0)"
            })
        // A restarted task does not read the records before the position, so it would not report them again.
        try context.flushDeadLetters()
        guard let committed = try session.send(produced.commit(storing: position), to: table) else {
            return nil
        }
        try adopt(committed)
        return self.batch == nil ? committed : nil
    }

    /// Returns the key of the batch's upserts, and warns if the changes of one key may have lost their order.
    private func upsertKey(of batch: TableBatch) -> UpsertKey? {
        let columns = batch.keyedChanges?.columns
        guard columns != nil || batch.keylessChanges != nil else { return nil }
        let topics = Set(progress.sourcePartitions.map(\.topic))
        var key = UpsertKey(
            columns, partitionCounts: services.partitionCounts.filter { topics.contains($0.key) })
        key.hasUnrelatedKeys = converter.hasUnrelatedKeys
        let warning = progress.position.key?.firstRepartitionedTopic(in: key).map {
            "The number of partitions of the topic \($0) or the type of its key has changed, so the changes of one "
                + "key may have reached the table \(name) in the wrong order. Compare the table with its source. To "
                + "remove this warning, stop the connector, and set its offsets to their current values."
        }
        services.setWarning("keysRepartitioned", about: name, warning)
        return key
    }

    /// Performs the maintenance that is due after a commit or a load. A failure only causes a warning.
    func maintain(_ committed: LoadedTable, afterCommit: Bool = true) throws {
        guard services.settings.maintainsTables, !services.deferrals.isDeferring(name) else {
            return
        }
        warnIfOwnerDiffers(committed)
        let lowest = progress.position.partitions.min { $0.key < $1.key }
        guard
            services.settings.hasOneTask
                || schedule.isDue(
                    lowest: lowest.map { ($0.key, $0.value.nextOffset) },
                    assignment: services.assignment, afterCommit: afterCommit)
        else { return }
        var table = committed
        let failures = maintenance.run(
            on: &table, keyFieldIDs: progress.position.key?.fieldIDs ?? [])
        services.setWarning(
            "maintenanceFailed", about: name,
            failures.isEmpty ? nil : failures.map(\.description).joined(separator: " "))
        try adopt(table)
        if maintenance.hasPausedCompaction { idleDeadline = context.uptime + compactionTimeMax }
    }

    private func warnIfOwnerDiffers(_ table: LoadedTable) {
        let identity = services.session.catalog.identity(of: name)
        let differs =
            table.metadata.properties[TableOwnership.property].map { $0 != identity } ?? false
        services.setWarning(
            "tableNotMaintained", about: name,
            differs
                ? "The table \(name) is not maintained, because it was created under another name or catalog address. "
                    + "If the table has moved, set its property \(TableOwnership.property) to '\(identity)'. If it is "
                    + "a copy that shares files with another table, remove the property."
                : nil)
    }

    /// Loads a table without a batch, which repairs a stale version hint, and continues the table's maintenance.
    ///
    /// A failure only causes a warning, because an operator may drop a table that receives no more records.
    func maintainWhileIdle() throws {
        idleDelay = min(idleDelay * 2, Self.idleDelays.upperBound)
        do { try maintain(reload(in: services.session), afterCommit: false) } catch let error
            as ConnectError
            where error.kind != .interrupted
        {
            idleDeadline = error.isRetriable ? context.uptime + idleDelay : nil
            services.setWarning(
                "idleTableUnusable", about: name, "The idle table \(name) cannot be used. \(error)")
        }
    }

    private var schedule = MaintenanceSchedule()
    private lazy var maintenance = TableMaintenance(
        session: services.session, branch: branch, compactionTimeMax: compactionTimeMax)

    /// The time after which a compaction pauses for the next commit.
    private var compactionTimeMax: Duration {
        max(services.settings.config[IcebergSetting.commitInterval] / 2, .milliseconds(250))
    }
}
