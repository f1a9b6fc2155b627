internal import ClientRuntime
internal import ConnectAPI
internal import ConnectVerification
internal import Model
internal import Records

/// The comparison of a capture connector's tables with its topics (decision 0211).
///
/// The topics lag behind the tables, so a row may match any record in a *window* of offsets. The window starts at the
/// topic's end offsets before the table scan, and ends when the connector has delivered every change that the scan may
/// have seen. Each row passes through the connector's transforms and converters before it is compared with a record.
final class SourceVerification {
    private static let rowsPerProgressReport: Int64 = 256

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    /// Maps each compared topic to the number of its group in `TableComparison`.
    private var groups: [String: Int] = [:]
    private var windowStarts: [TopicPartition: Offset] = [:]
    private var positions: [TopicPartition: Offset] = [:]

    init(_ session: VerificationSession, reader: any CapturedTableReader) {
        (self.session, self.reader) = (session, reader)
    }

    func run() throws -> [TableComparisonResult] {
        if session.options.repairs { try reader.checkSnapshotsCanBeRequested() }
        let tables = try reader.tables()
        if let unknown = session.options.tables.first(where: { name in
            !tables.contains { $0.name == name }
        }) {
            throw ConnectError(
                .failed, "The connector captures no table named \(unknown).",
                remedy: "Use a qualified name, such as \(tables.first?.name ?? "public.orders").")
        }
        let routed = try tables.map { (table: $0, event: try transformedSample(of: $0.name)) }
        // If a selected table shares its topic with other tables, all of these tables must be scanned.
        let topics = Set(
            routed.filter { session.options.selects($0.table.name) }.map(\.event.topic))
        for (table, event) in routed where topics.contains(event.topic) {
            try scanTable(table, sample: event)
        }
        try reader.markLogPosition()
        var ranges = try readNewRecords()
        var results = try session.compareTablesWithTopics()
        // Wait for the connector only if some rows differ, because undelivered changes may explain those differences.
        if results.contains(where: \.hasFindings) {
            try session.waitForConnector {
                let offsets = try session.services.storedOffsets().read(
                    session.services.interruption)
                return (offsets, try reader.isMarkReached(by: offsets))
            }
            ranges = try readNewRecords()
            results = try session.compareTablesWithTopics()
        }
        session.warnOfDeletedRecords(in: ranges, results: results)
        return session.options.repairs ? try results.map(requestingSnapshots) : results
    }

    /// Returns a table's sample event after the transforms, which determine the table's topic and key.
    private func transformedSample(of table: String) throws -> ConnectRecord {
        try session.reportProgress("listing the tables")
        let event = try reader.sampleEvent(of: table)
        do { return try session.pipeline.transform(event) ?? event } catch {
            // Ignore a data error in the sample. If the transform also rejects real rows, the scan reports the error.
            guard error.error.kind == .data else { throw error.error }
            return event
        }
    }

    private func scanTable(_ table: CapturedTableDescription, sample: ConnectRecord) throws {
        let topic = sample.topic
        let (group, index) = try session.comparison.addToGroup(table: table.name, topic: topic)
        guard !sample.key.value.isNull else {
            return session.comparison.countAsSkipped(
                0, in: group,
                because:
                    "The events of \(table.name) have no key. Add a primary key, or set message.key.columns."
            )
        }
        if groups.updateValue(group, forKey: topic) == nil {
            for (partition, range) in try session.scanner.offsetRanges(of: [topic]) {
                windowStarts[partition] = range.upperBound
            }
        }
        var (count, metadataFields) = (Int64(0), Set<String>?.none)
        try reader.readRows(of: table.name) { event, locator in
            if count.isMultiple(of: Self.rowsPerProgressReport) {
                try session.reportProgress(
                    "reading \(table.name)", completed: count, total: table.estimatedRows)
            }
            count += 1
            let row: DigestedRow
            do throws(ConnectError) {
                guard let expected = try expectedRow(for: event, in: topic) else { return }
                let excluded =
                    if let metadataFields {
                        metadataFields
                    } else {
                        try findMetadataFields(in: expected, of: event, topic: topic)
                    }
                metadataFields = excluded
                row = DigestedRow(
                    key: expected.key,
                    columns: expected.columns.filter { !excluded.contains($0.name) })
            } catch {
                return try session.countAsSkipped("A row of \(table.name)", in: group, after: error)
            }
            let origin = TableRowOrigin(
                table: index, number: count, locator: session.options.repairs ? locator : "")
            try session.comparison.add(row, from: origin, to: group)
        }
        // The rows were converted like the events, so the comparison cannot find a value that the conversion loses.
        if let cause = reader.missingValuesCause(in: table.name) {
            session.comparison.countAsSkipped(0, in: group, because: cause)
        }
    }

    /// Returns the row that a consumer would decode from the record of an event, or nil if a transform drops the event.
    private func expectedRow(for event: ConnectRecord, in topic: String) throws(ConnectError)
        -> DigestedRow?
    {
        let decoded: ConnectRecord
        do throws(RecordFailure) {
            guard let record = try session.pipeline.transform(event) else { return nil }
            let encoded = try session.pipeline.encode(record)
            decoded = try session.decode(
                ConsumerRecord(
                    partition: TopicPartition(encoded.topic, 0), offset: .zero, timestamp: .none,
                    timestampType: .createTime, leaderEpoch: .none, key: encoded.key,
                    value: encoded.value,
                    headers: encoded.headers))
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
        guard
            case .write(let row) = ChangeEventContents.rowEffect(
                of: decoded, isPlaceholder: reader.isPlaceholder)
        else {
            throw ConnectError(.data, "The record for this row has a null key or a null value.")
        }
        return row
    }

    /// Returns the fields of `row` that depend on the metadata of `event`, such as a timestamp that a transform adds.
    private func findMetadataFields(in row: DigestedRow, of event: ConnectRecord, topic: String)
        throws(ConnectError) -> Set<String>
    {
        let other =
            try expectedRow(for: ChangeEventContents.changingMetadata(of: event), in: topic) ?? row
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
    private func readNewRecords() throws -> TopicScanner.OffsetRanges {
        let ranges = try session.scanner.offsetRanges(of: groups.keys.sorted())
        try session.readTopics(ranges.starting(at: positions)) { records in
            for record in records { try addTopicRecord(record) }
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
        guard
            let effect = ChangeEventContents.rowEffect(
                of: decoded, isPlaceholder: reader.isPlaceholder)
        else {
            return try session.countAsSkipped(
                subject, in: group, after: ConnectError(.data, "The record has no key."))
        }
        let origin = session.scanner.origin(
            of: record.partition, offset: record.offset.rawValue,
            timestamp: record.timestamp.rawValue,
            isInWindow: record.offset >= windowStarts[record.partition] ?? .zero)
        try session.comparison.add(effect, from: origin, to: group)
    }

    /// Requests a snapshot of the rows that are missing or different in a topic. A failed request becomes a warning, so
    /// that the user still receives the findings.
    private func requestingSnapshots(for result: TableComparisonResult) throws
        -> TableComparisonResult
    {
        var result = result
        for (index, rows) in result.repairableRows.sorted(by: { $0.key < $1.key }) {
            do {
                try reader.requestSnapshot(of: result.tables[index], rows: rows)
                result.isSnapshotRequested = true
            } catch {
                try session.services.interruption.check()
                session.addWarning(
                    "The snapshot of \(result.tables[index]) could not be requested. \(error)")
            }
        }
        return result
    }
}
