package import ConnectAPI
internal import ConnectDatabase
internal import ConnectVerification
internal import ConnectorKit
internal import TextFormats

/// The copies that a capture task writes for sinks (docs/design/iceberg.md).
///
/// The task reads a copy as an incremental snapshot, enclosed by the headers `copyBegin` and `copyEnd`. The table's
/// events from the first header to the second, including streamed changes, describe all its rows. The task writes a
/// copy if a sink requests one, or if a sink follows a table whose rows may have changed without events. With
/// `verification.mode=copy`, every table counts as followed, and a table without rows gets an empty copy.
package final class TableCopies {
    /// The copy that the task is reading. A **pass** reads the table from its first row.
    private struct Reading {
        let request: JSONValue
        let table: EventTable
        /// The field `source` of a truncate event.
        let source: Value
        var hasBegun: Bool
        var passHasEvents: Bool
        /// True while the task streams changes that the first chunk includes, and that are no part of the copy.
        var awaitsFirstChunk: Bool
    }

    private static let pollInterval = Duration.milliseconds(200)
    /// The pause before the task copies a table again by itself, as a multiple of the previous copy's duration.
    /// Sinks do not commit a table that awaits a copy after DDL, so that pause lasts only as long as the previous copy.
    private static let pauseFactor = 10
    /// The shortest pause before the task repeats a copy that has ended early.
    private static let retryDelay = Duration.seconds(1)

    /// False if `snapshot.mode` omits the existing rows, which a copy must then omit too.
    package var readsExistingRows = true
    /// True if a chunk omits the rows that change while the chunk waits for the stream, as in MySQL.
    package var chunksOmitChangedRows = true
    /// The tables that only copies write. Their latest copy is a state that they have had, even if another is due.
    package var unloggedTables: Set<String> = []
    /// Returns a table and the field `source` of a truncate event, or nil if the table is gone.
    package var describe: (TableName) throws -> (EventTable, Value)? = { _ in nil }
    /// The captured tables, by their qualified names.
    var captured: [String: TableName] = [:] { didSet { examinedTopics = [] } }
    /// The topics that have had an event since `captured` was set, and whose table has been looked up in `captured`.
    private var examinedTopics: Set<String> = []

    private let writer: EventWriter
    private let warnings: TaskWarnings
    private var reading: Reading?
    /// The number of the batch's records that `inspectRecords` has seen.
    private var inspectedCount = 0
    private var served: Set<SinkSource> = []
    private var running: (table: String, start: Duration)?
    /// The table of the latest copy, until that copy is complete.
    private var incompleteTable: String?
    /// The end of each table's pause after DDL, and of its pause after any other change.
    private var pauseEnds: [String: (short: Duration, long: Duration)] = [:]
    private var nextPoll = Duration.zero
    /// True if the batch may have rows of the initial snapshot.
    private var wasInitialSnapshot = true

    init(writer: EventWriter, warnings: TaskWarnings) {
        (self.writer, self.warnings) = (writer, warnings)
    }

    // MARK: Requests

    /// Returns the next copy, or nil if none is due or another snapshot is pending.
    ///
    /// - Parameter refresh: Looks for DDL first, so that the same DDL does not cause a second copy.
    package func nextRequest(
        after pending: [SnapshotRequest], now: Duration, refresh: () throws -> Void = {}
    ) throws -> SnapshotRequest? {
        guard pending.isEmpty, now >= nextPoll else { return nil }
        nextPoll = now + Self.pollInterval
        if let (table, start) = running.take() {
            pauseEnds = pauseEnds.filter { $0.value.long > now }
            let shortest = pauseEnds[table]?.short ?? now
            pauseEnds[table] = (
                max(shortest, now + (now - start)),
                max(shortest, now + (now - start) * Self.pauseFactor)
            )
        }
        let mode = writer.checks.settings.mode
        let (sources, changed) = writer.checks.withState {
            ($0.followedTables.sources, $0.changedTables(mode: mode))
        }
        served.formIntersection(sources)
        let requested = sources.filter { $0.copyRequest != nil && !served.contains($0) }
        let withheld = changed.isEmpty ? [] : try tablesAwaitingCopy()
        let due =
            requested.map(\.table)
            + changed.sorted().filter { name in
                now >= pauseEnds[name].map { withheld.contains(name) ? $0.short : $0.long } ?? now
            }
        guard let table = try due.first(where: canCopy) else { return nil }
        // The look for DDL reads the whole catalog, which would dominate the copies of many empty tables.
        if !writer.checks.withState({ $0.tracker.isUnwritten(table) }) { try refresh() }
        served.formUnion(sources.filter { $0.table == table })
        writer.checks.withState {
            $0.tracker.didRequestCopy(of: table)
            if mode == .copy { $0.tracker.replaceRepairByCopy(of: table) }
        }
        (running, reading, nextPoll) = ((table, now), nil, now)
        incompleteTable = table
        return SnapshotRequest(.incremental, signal: ["data-collections": [table], "copy": true])
    }

    private func canCopy(_ name: String) throws -> Bool {
        guard let table = captured[name], !writer.isStopped(table) else { return false }
        let omits = try settingsOmitRows(of: table)
        if omits {
            warnings.set(
                "tableNotCopied", about: name,
                "A sink needs a new copy of \(name), but the snapshot settings or skipped.operations omit rows or "
                    + "changes. To replace the sink's rows with all current rows, send the signal execute-snapshot "
                    + "with \"copy\": true.")
        }
        return !omits
    }

    private func settingsOmitRows(of table: TableName) throws -> Bool {
        try writer.skips(.truncate)
            || writer.settings.omission(in: table, readsExistingRows: readsExistingRows) != nil
    }

    /// Returns the tables that sinks must not commit before their next copy, such as a table that was created again or
    /// renamed. The events of such a table do not fit its earlier rows.
    func tablesAwaitingCopy() throws -> Set<String> {
        guard writer.settings.copiesTables else {
            return try writer.checks.withState { $0.followedTables.changed }.filter { name in
                try captured[name].map { try !writer.isStopped($0) && !settingsOmitRows(of: $0) }
                    ?? false
            }
        }
        let names = writer.checks.withState {
            $0.tracker.tablesNeedingCopy + $0.tracker.unlistedTables
        }
        return Set(names).subtracting(writer.stoppedTables).subtracting(unloggedTables)
    }

    // MARK: Headers

    /// Prepares the headers before the task queries a part of a snapshot.
    ///
    /// If `chunksOmitChangedRows`, the next event of a table with a key begins the copy, even if it is a streamed
    /// change. Otherwise the copy begins at the first chunk, because an earlier change may have the columns from before
    /// a migration.
    ///
    /// - Parameter isListed: False if the table was dropped, or if a signal has removed it from the snapshot.
    func willRead(_ request: SnapshotRequest, isListed: Bool) throws {
        inspectRecords()
        if let name = request.copiedTable { incompleteTable = request.stopped.isEmpty ? name : nil }
        guard isListed, let name = request.copiedTable.flatMap({ captured[$0] }) else {
            return abandon()
        }
        if reading?.request != request.signal { reading = nil }
        guard request.isAtFirstRow || reading == nil else { return }
        let hasBegun = reading?.hasBegun ?? !request.isAtFirstRow
        reading = try describe(name).map { table, source in
            Reading(
                request: request.signal, table: table, source: source, hasBegun: hasBegun,
                passHasEvents: !request.isAtFirstRow,
                awaitsFirstChunk: !hasBegun && !chunksOmitChangedRows)
        }
    }

    /// Writes a truncate event before the copy of a table without a key. Consumers would otherwise hold each row twice.
    func willWrite(_ request: SnapshotRequest) {
        inspectRecords()
        reading?.awaitsFirstChunk = false
        guard let reading, reading.request == request.signal, reading.table.keySchema == nil,
            request.isAtFirstRow
        else { return }
        writeTruncation(reading, headers: [ChangeEventHeader.copyBegin])
        self.reading?.hasBegun = true
        self.reading?.passHasEvents = false
        inspectedCount = writer.records.count
    }

    /// Ends the copy after the last part. Returns false if the batch has no event for the header, because the last
    /// rows were deleted in the meantime. The task must then read the table in another pass.
    func finish(_ request: SnapshotRequest) -> Bool {
        inspectRecords()
        guard let copy = reading.take(), copy.request == request.signal,
            !writer.isStopped(copy.table.name)
        else { return true }
        if copy.hasBegun, let last = writer.records.lastIndex(where: { isEvent($0, of: copy) }) {
            writer.records[last].record?.headers.append(Self.header(ChangeEventHeader.copyEnd))
        } else if !copy.passHasEvents {
            let begin = copy.hasBegun ? [] : [ChangeEventHeader.copyBegin]
            writeTruncation(copy, headers: begin + [ChangeEventHeader.copyEnd])
            if writer.settings.copiesTables { describeKey(of: copy.table) }
        } else {
            reading = copy
            return false
        }
        warnings.set("tableNotCopied", about: copy.table.name.description, nil)
        let name = copy.table.name.description
        writer.checks.withState { $0.tracker.setUnwritten(name, false) }
        incompleteTable = nil
        return true
    }

    /// Gives the truncate event that ends an empty copy an arbitrary key, whose schema shows the key's columns.
    private func describeKey(of table: EventTable) {
        guard let schema = table.keySchema, let last = writer.records.indices.last else { return }
        writer.records[last].record?.key = SchemaAndValue(
            Struct(schema, values: table.sampleRow.key))
    }

    /// Forgets a copy whose table is gone. The sink keeps its rows.
    func abandon() { reading = nil }

    func finishBatch(snapshots: [SnapshotRequest]) {
        let isInitialSnapshot = snapshots.first?.kind == .initial
        // A copy that has ended early, for example because its table was renamed, remains due.
        if !snapshots.contains(where: { $0.copiedTable == incompleteTable }),
            let name = incompleteTable.take(), writer.settings.copiesTables
        {
            writer.checks.withState { $0.tracker.requestCopy(of: name) }
            pauseEnds[name] = (nextPoll + Self.retryDelay, nextPoll + Self.retryDelay)
        }
        inspectRecords()
        inspectedCount = 0
        if writer.settings.copiesTables, wasInitialSnapshot || isInitialSnapshot {
            noteTablesWithRows()
        }
        wasInitialSnapshot = isInitialSnapshot
        noteUnlistedTables()
    }

    private func noteUnlistedTables() {
        guard writer.settings.copiesTables else { return }
        var previous = ""
        for case let topic? in writer.records.lazy.map({ $0.record?.topic }) where topic != previous
        {
            previous = topic
            guard examinedTopics.insert(topic).inserted, let name = tableName(ofTopic: topic),
                captured[name] == nil
            else { continue }
            writer.checks.withState { $0.tracker.noteEvent(ofUnlistedTable: name) }
        }
    }

    private func tableName(ofTopic topic: String) -> String? {
        SourceTopicName.table(ofTopic: topic, prefix: writer.settings[CaptureKeys.topicPrefix])
            .map { "\($0.schema).\($0.table)" }
    }

    /// Spares the tables whose rows the initial snapshot writes the copy that makes an empty table known.
    private func noteTablesWithRows() {
        var previous = ""
        for case let record? in writer.records.lazy.map(\.record)
        where record.topic != previous && record.value.value[field: "op"] == .string("r") {
            previous = record.topic
            guard let name = tableName(ofTopic: record.topic) else { continue }
            writer.checks.withState { $0.tracker.setUnwritten(name, false) }
        }
    }

    private func inspectRecords() {
        defer { inspectedCount = writer.records.count }
        guard let copy = reading, !copy.passHasEvents, !copy.awaitsFirstChunk,
            let first = writer.records.dropFirst(inspectedCount).firstIndex(where: {
                isEvent($0, of: copy)
            })
        else { return }
        reading?.passHasEvents = true
        guard !copy.hasBegun, copy.table.keySchema != nil else { return }
        writer.records[first].record?.headers.append(Self.header(ChangeEventHeader.copyBegin))
        reading?.hasBegun = true
    }

    private func isEvent(_ record: SourceRecord, of copy: Reading) -> Bool {
        record.record.map { $0.topic == copy.table.topic && !$0.value.value.isNull } ?? false
    }

    private func writeTruncation(_ copy: Reading, headers: [String]) {
        writer.write(
            .truncate, to: copy.table, rows: (nil, nil), blocks: (copy.source, .null),
            extraHeaders: headers.map(Self.header))
    }

    private static func header(_ name: String) -> Header {
        Header(name, SchemaAndValue(.boolean, .boolean(true)))
    }
}

extension SnapshotRequest {
    fileprivate var isAtFirstRow: Bool { cursor?.key.isEmpty ?? true }
}
