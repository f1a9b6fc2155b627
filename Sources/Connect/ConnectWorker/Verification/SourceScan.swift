internal import ClientRuntime
internal import ConnectAPI
internal import ConnectVerification
internal import Model
internal import Records

/// One pass that reads captured tables and their topics into a new `TableComparison` of the session (decision 0211).
///
/// The topics lag behind the tables, so a row may match any record in a *window* of offsets. The window starts at the
/// topic's end offsets before the table scan, and ends when the connector has delivered every change that the scan may
/// have seen. Each row passes through the connector's transforms and converters before it is compared with a record.
final class SourceScan {
    private static let rowsPerProgressReport: Int64 = 32
    /// How often a background scan checks whether DDL is waiting for the scan's lock.
    private static let lockProbeInterval = Duration.seconds(1)

    /// Maps each compared topic to the number of its group in `TableComparison`.
    private(set) var groups: [String: Int] = [:]
    /// The groups in which the scan has skipped a table row. The key of a skipped row appears to be only in the topic.
    private(set) var groupsWithSkippedRows: Set<Int> = []
    /// The columns that identify a row, for each group whose tables have no key (decision 0415).
    private(set) var keylessColumns: [Int: Set<String>] = [:]

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    private let router: TableRouter
    /// The keys that a repair compares, or nil to compare all keys. For a repair, the comparison also keeps the encoded
    /// records as payloads.
    private let repairedKeys: KeyFilter?
    private var windowStarts: [TopicPartition: Offset] = [:]
    private var positions: [TopicPartition: Offset] = [:]

    init(
        _ session: VerificationSession, reader: any CapturedTableReader, router: TableRouter,
        repairing keys: KeyFilter? = nil
    ) {
        (self.session, self.reader, self.router, repairedKeys) = (session, reader, router, keys)
        session.beginComparison()
    }

    /// Opens the window and reads the tables. A table that cannot be read does not affect the tables of other topics.
    func readTables(_ tables: [RoutedTable]) throws {
        let topics = Set(tables.map(\.topic)).sorted()
        windowStarts = try session.scanner.offsetRanges(of: topics).mapValues(\.upperBound)
        try session.waitUntilStreamIsVisible()
        let tablesByTopic = Dictionary(grouping: tables, by: \.topic)
        for table in tables {
            let group = try session.comparison.addToGroup(table: table.name, topic: table.topic)
            if keylessColumns[group] == nil,
                let columns = Self.keylessColumns(of: tablesByTopic[table.topic] ?? [])
            {
                keylessColumns[group] = columns
                session.comparison.declareKeyless(group)
            }
            do {
                if let cause = try incomparabilityCause(of: table, in: group) {
                    groupsWithSkippedRows.insert(group)
                    session.comparison.countAsSkipped(0, in: group, because: cause)
                } else {
                    try readRows(of: table, into: group)
                }
            } catch {
                try session.services.interruption.check()
                session.comparison.abandon(
                    group, because: "\(error)".masking(session.services.secrets))
            }
        }
        // The records of a table that is created after this query are in the window, so they cause no difference.
        for table in try router.newTables(routedTo: Set(topics)) {
            guard let group = groups[table.topic] else { continue }
            session.comparison.abandon(
                group,
                because:
                    "The table \(table.name) was created during the verification, and shares the topic \(table.topic). "
                    + "Repeat the verification.")
        }
    }

    /// Returns the columns of all tables of a topic, or nil unless the columns identify the rows of each table.
    private static func keylessColumns(of tables: [RoutedTable]) -> Set<String>? {
        var all = Set<String>()
        for table in tables {
            guard case .success(.columns(let columns)) = table.identity else { return nil }
            all.formUnion(columns)
        }
        return all
    }

    /// Returns the reason why the records do not identify the rows of a table. Throws if the table is unreadable.
    private func incomparabilityCause(of table: RoutedTable, in group: Int) throws -> String? {
        switch try table.identity.get() {
        case .key: return nil
        case .unavailable(let cause): return cause
        case .columns:
            guard keylessColumns[group] == nil else { return nil }
            return
                "The events of \(table.name) have no key, but the table shares its topic with a table that has a key. "
                + "Add a primary key, or set message.key.columns."
        }
    }

    private func readRows(of table: RoutedTable, into group: Int) throws {
        var count: Int64 = 0
        // A table without a key compares only the envelope's `after` row, which has no metadata fields.
        var metadataFields: Set<String>? = keylessColumns[group] == nil ? nil : []
        var nextProbe = session.services.uptime + Self.lockProbeInterval
        try reader.readRows(of: table.name) { event in
            if count.isMultiple(of: Self.rowsPerProgressReport) {
                try session.reportProgress(
                    "reading \(table.name)", completed: count,
                    total: table.description.estimatedRows)
                try abortIfBlockingDDL(on: table.name, nextProbe: &nextProbe)
            }
            count += 1
            try session.countRead()
            let (row, record, excluded): (DigestedRow, ProducerRecord, Set<String>)
            do throws(ConnectError) {
                guard let expected = try expectedRow(for: event, in: table.topic, group: group)
                else { return }
                (row, record) = expected
                excluded =
                    if let metadataFields {
                        metadataFields
                    } else {
                        try findMetadataFields(in: row, of: event, topic: table.topic, group: group)
                    }
                metadataFields = excluded
            } catch {
                groupsWithSkippedRows.insert(group)
                return try session.countAsSkipped("A row of \(table.name)", in: group, after: error)
            }
            guard repairedKeys?.mayContain(row.key) != false else { return }
            try session.comparison.add(
                DigestedRow(
                    key: row.key, columns: row.columns.filter { !excluded.contains($0.name) }),
                to: group,
                payload: repairedKeys == nil ? [] : Correction(record, for: event).payload)
        }
        groups[table.topic] = group
        // The scan converts rows as the task does, so the comparison cannot detect a value that the conversion loses.
        if let cause = reader.missingValuesCause(in: table.name) {
            session.comparison.countAsSkipped(0, in: group, because: cause)
        }
    }

    /// Aborts a background scan if a DDL statement is waiting for the scan's lock, because all other queries of the
    /// table are queued behind that statement.
    private func abortIfBlockingDDL(on table: String, nextProbe: inout Duration) throws {
        guard session.options.backgroundRate != nil, session.services.uptime >= nextProbe else {
            return
        }
        guard try !reader.isBlocked(table) else {
            throw ConnectError(
                .retriable,
                "The check of \(table) was interrupted, because DDL was waiting for the table.")
        }
        nextProbe = session.services.uptime + Self.lockProbeInterval
    }

    /// Returns the record of an event and the row that a consumer would decode from it, or nil if a transform drops the
    /// event.
    private func expectedRow(for event: ConnectRecord, in topic: String, group: Int)
        throws(ConnectError)
        -> (row: DigestedRow, record: ProducerRecord)?
    {
        let (encoded, decoded): (ProducerRecord, ConnectRecord)
        do throws(RecordFailure) {
            guard let record = try session.pipeline.transform(event) else { return nil }
            encoded = try session.pipeline.encode(record)
            decoded = try session.decode(encoded)
        } catch {
            throw error.error
        }
        guard decoded.topic == topic else {
            throw ConnectError(
                .failed,
                "The transforms select the topic by the contents of a row, "
                    + "so no topic is a copy of the table of \(event.topic).",
                remedy: "Select other tables with --table.")
        }
        if let columns = keylessColumns[group],
            ChangeEventContents.columnNames(of: decoded)?.isSubset(of: columns) == false
        {
            throw ConnectError(
                .failed,
                "The columns of the records for \(topic) have changed during the verification.",
                remedy: "Repeat the verification.")
        }
        guard case .write(let row) = effects(of: decoded, in: group)?.last else {
            throw ConnectError(.data, "The record for this row has a null key or a null value.")
        }
        return (row, encoded)
    }

    /// Returns the effects of a decoded record on the rows of a group, or nil if the record does not identify its row.
    private func effects(of record: ConnectRecord, in group: Int) -> [RowEffect]? {
        if let columns = keylessColumns[group] {
            return ChangeEventContents.keylessEffects(of: record, columns: columns)
        }
        return ChangeEventContents.rowEffect(of: record, isPlaceholder: reader.isPlaceholder)
            .map { [$0] }
    }

    /// Returns the fields of `row` that depend on the metadata of `event`, such as a timestamp that a transform adds.
    private func findMetadataFields(
        in row: DigestedRow, of event: ConnectRecord, topic: String, group: Int
    )
        throws(ConnectError) -> Set<String>
    {
        let other =
            try expectedRow(
                for: ChangeEventContents.changingMetadata(of: event), in: topic, group: group)?.row
            ?? row
        let changed = row.columns.filter { column in !other.columns.contains { $0 == column } }
        guard changed.count < row.columns.count else {
            throw ConnectError(
                .failed, "The records of \(topic) have no field that depends only on the row.",
                remedy:
                    "Use a value converter that keeps the fields of a record, such as JsonConverter."
            )
        }
        return Set(changed.map(\.name))
    }

    /// Adds the topics' unread records to the comparison. Returns the current offset range of each partition.
    @discardableResult
    func readNewRecords() throws -> TopicScanner.OffsetRanges {
        let ranges = try session.scanner.offsetRanges(of: groups.keys.sorted())
        try session.readTopics(ranges.starting(at: positions)) { records in
            for record in records {
                try session.countRead()
                try addTopicRecord(record)
            }
        }
        positions = ranges.mapValues(\.upperBound)
        return ranges
    }

    private func addTopicRecord(_ record: ConsumerRecord) throws {
        guard let group = groups[record.partition.topic.text] else { return }
        var subject: String {
            "The record at offset \(record.offset.rawValue) of \(record.partition)"
        }
        let decoded: ConnectRecord
        do { decoded = try session.decode(record) } catch {
            return try session.countAsSkipped(subject, in: group, after: error.error)
        }
        guard let effects = effects(of: decoded, in: group) else {
            // A consumer that applies events by key cannot use an event from before the table had a key. The row
            // therefore counts as missing until a repair or a change has written the row with its key.
            let isEventOrTombstone =
                ChangeEventContents.connectorName(of: decoded) != nil || decoded.value.value.isNull
            if keylessColumns[group] == nil, isEventOrTombstone { return }
            let cause =
                keylessColumns[group] == nil
                ? "The record has no key."
                : "The table has no key, but the record has a key or lacks the old or the new row."
            return try session.countAsSkipped(subject, in: group, after: ConnectError(.data, cause))
        }
        let origin = session.scanner.origin(
            of: record.partition, offset: record.offset.rawValue,
            timestamp: record.timestamp.rawValue,
            isInWindow: record.offset >= windowStarts[record.partition] ?? .zero)
        let copy = ProducerRecord(
            topic: record.partition.topic, partition: record.partition.partition, key: record.key,
            value: record.value, headers: record.headers)
        for effect in effects {
            if let key = effect.key, repairedKeys?.mayContain(key) == false { continue }
            try session.comparison.add(
                effect, from: origin, to: group,
                payload: repairedKeys == nil ? [] : Correction(records: [copy]).payload)
        }
    }
}
