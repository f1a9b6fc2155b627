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
    /// A topic whose tables have been read.
    private struct ScannedTopic {
        /// The number of the topic's group in `TableComparison`.
        let group: Int
        /// The layout of each table's records. Either all these layouts have a key, or none has a key.
        let layouts: [RecordLayout]
        /// True if the connector writes the events of only one table to the topic.
        var hasOneTable = false
    }

    private static let rowsPerProgressReport: Int64 = 32
    /// How often a background scan checks whether DDL is waiting for the scan's lock.
    private static let lockProbeInterval = Duration.seconds(1)

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    private let router: TableRouter
    /// The keys that a repair compares, or nil to compare all keys. For a repair, the comparison also keeps the encoded
    /// records as payloads.
    private let repairedKeys: KeyFilter?
    private var topics: [String: ScannedTopic] = [:]
    private var windowStarts: [TopicPartition: Offset] = [:]
    private var positions: [TopicPartition: Offset] = [:]

    init(
        _ session: VerificationSession, reader: any CapturedTableReader, router: TableRouter,
        repairing keys: KeyFilter? = nil
    ) {
        (self.session, self.reader, self.router, repairedKeys) = (session, reader, router, keys)
        session.beginComparison()
    }

    /// Returns the layout of the table for which the connector has written a record, or nil if the record does not show
    /// that it belongs to a compared table.
    func owner(of record: ConnectRecord) -> RecordLayout? {
        topics[record.topic].flatMap { topic in
            topic.layouts.first { $0.isOwner(of: record, isOnlyTable: topic.hasOneTable) }
        }
    }

    // MARK: Tables

    /// Opens the window and reads the tables. A table that cannot be read does not affect the tables of other topics.
    func readTables(_ tables: [RoutedTable]) throws {
        let tablesByTopic = Dictionary(grouping: tables, by: \.topic)
        windowStarts = try session.scanner.offsetRanges(of: tablesByTopic.keys.sorted())
            .mapValues(\.upperBound)
        try session.waitUntilStreamIsVisible()
        // The source partition of a capture connector consists of its `topic.prefix`.
        let otherConnector = try session.services.storedOffsets()
            .otherConnectorWithSamePartition(session.services.interruption)
        for table in tables where tablesByTopic[table.topic]?.first?.name == table.name {
            let members = tablesByTopic[table.topic] ?? []
            let group = try members.map {
                try session.comparison.addToGroup(table: $0.name, topic: $0.topic)
            }[0]
            do { try readTables(members, into: group) } catch {
                try session.services.interruption.check()
                session.comparison.abandon(
                    group, because: "\(error)".masking(session.services.secrets))
            }
            if let otherConnector { declare(.reusedPrefix(connector: otherConnector), in: group) }
        }
        // The records of a table that is created after this query are in the window, so they cause no difference.
        guard try !router.mayMergeTables() else { return }
        for (name, topic) in topics { topics[name]?.hasOneTable = topic.layouts.count == 1 }
    }

    /// Reads the tables that share a topic, unless their comparison would be unable to prove any difference.
    private func readTables(_ tables: [RoutedTable], into group: Int) throws {
        guard let layouts = try deriveLayouts(of: tables, in: group) else { return }
        if layouts[0].isKeyless { session.comparison.declareKeyless(group) }
        for (table, layout) in zip(tables, layouts) {
            if let cause = try reader.omission(in: table.name) { declare(cause, in: group) }
            if layout.discardsDeletes { declare(.discardedDeletes, in: group) }
        }
        if let other = try session.connectorWithSamePrefix(writingTo: tables[0].topic) {
            declare(.sharedPrefix(connector: other), in: group)
        }
        guard session.comparison.canFindDifferences(in: group) else { return }
        for (table, layout) in zip(tables, layouts) {
            try readRows(of: table, layout: layout, into: group)
        }
        topics[tables[0].topic] = ScannedTopic(group: group, layouts: layouts)
    }

    /// Returns the layout of each table's records, or nil if the records of any table cannot be read reliably.
    private func deriveLayouts(of tables: [RoutedTable], in group: Int) throws -> [RecordLayout]? {
        var layouts: [RecordLayout] = []
        for table in tables {
            try session.reportProgress("listing the tables")
            // A repair copies the sample's metadata into delete events, so read the sample after the window has begun.
            let event = try reader.sampleEvent(of: table.name)
            do throws(ConnectError) {
                layouts.append(
                    try RecordLayout(
                        event: event, writesTombstones: reader.writesTombstones, pipeline: session))
            } catch {
                guard error.kind == .data else { throw error }
                let text = "\(table.name): \(error)".masking(session.services.secrets)
                declare(.unreadableLayout(text), in: group)
                return nil
            }
        }
        guard Set(layouts.map(\.isKeyless)).count == 1 else {
            let text =
                "A table without a key shares its topic with a table that has a key. "
                + "Add a primary key, or set message.key.columns."
            declare(.unreadableLayout(text), in: group)
            return nil
        }
        return layouts
    }

    private func declare(_ cause: InconclusiveCause, in group: Int) {
        session.comparison.declare(cause, in: group)
    }

    private func readRows(of table: RoutedTable, layout: RecordLayout, into group: Int) throws {
        var count: Int64 = 0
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
            let expected: (row: DigestedRow, record: ProducerRecord)?
            do throws(ConnectError) {
                expected = try expectedRow(for: event, in: table.topic, layout: layout)
            } catch {
                return try session.countAsSkipped(
                    "A row of \(table.name)", in: group, after: error,
                    as: InconclusiveCause.skippedRow)
            }
            guard let (row, record) = expected else { return }
            try session.comparison.add(
                row, to: group,
                payload: repairedKeys == nil ? [] : Correction(record, for: event).payload)
        }
        // The scan converts rows as the task does, so the comparison cannot detect a value that the conversion loses.
        if let cause = reader.missingValuesCause(in: table.name) {
            declare(.skippedValues(cause), in: group)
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

    /// Returns the record of an event and the row that a consumer would decode from the record. Returns nil if a repair
    /// does not compare the row's key.
    private func expectedRow(for event: ConnectRecord, in topic: String, layout: RecordLayout)
        throws(ConnectError) -> (row: DigestedRow, record: ProducerRecord)?
    {
        guard let record = try session.transform(event), record.topic == topic else {
            throw ConnectError(.data, "The transforms drop the row, or route it to another topic.")
        }
        if repairedKeys != nil {
            let key = ConnectRecord(topic: topic, key: record.key, value: .null)
            guard try isCompared(session.encode(key)) else { return nil }
        }
        let encoded = try session.encode(record)
        let decoded = try session.decode(encoded)
        guard !layout.hasUnknownColumn(decoded) else {
            throw ConnectError(
                .failed,
                "The columns of the records for \(topic) have changed during the verification.",
                remedy: "Repeat the verification.")
        }
        guard
            case .write(let row)? = layout.effects(
                of: decoded, isPlaceholder: reader.isPlaceholder)?
                .last
        else {
            throw ConnectError(
                .data, "The record for this row has no key, or looks like a deletion.")
        }
        return repairedKeys?.mayContain(row.key) == false ? nil : (row, encoded)
    }

    /// Returns false if a record's key shows that a repair does not need the record. This method decodes only the key,
    /// which is much cheaper than decoding the value.
    private func isCompared(_ record: ProducerRecord) throws(ConnectError) -> Bool {
        guard let repairedKeys, record.key != nil else { return true }
        var withoutValue = record
        withoutValue.value = nil
        let key = try session.decode(withoutValue).key.value
        return key.isNull || repairedKeys.mayContain(RowKey(key))
    }

    // MARK: Topics

    /// Adds the topics' unread records to the comparison.
    func readNewRecords() throws {
        let ranges = try session.scanner.offsetRanges(of: topics.keys.sorted())
        for (partition, range) in ranges where range.lowerBound > .zero {
            if let topic = topics[partition.topic.text] {
                declare(.expiredRecords, in: topic.group)
            }
        }
        try session.readTopics(ranges.starting(at: positions)) { records in
            guard let topic = records.first.flatMap({ topics[$0.partition.topic.text] }) else {
                return
            }
            for record in records {
                try session.countRead()
                do { try add(record, of: topic) } catch let error as ConnectError {
                    try session.countAsSkipped(
                        "The record at offset \(record.offset.rawValue) of \(record.partition)",
                        in: topic.group, after: error, as: InconclusiveCause.skippedRecord)
                }
            }
        }
        positions = ranges.mapValues(\.upperBound)
    }

    private func add(_ record: ConsumerRecord, of topic: ScannedTopic) throws {
        let copy = ProducerRecord(
            topic: record.partition.topic, partition: record.partition.partition, key: record.key,
            value: record.value, headers: record.headers)
        guard try isCompared(copy) else { return }
        let decoded = try session.decode(copy)
        let owner = owner(of: decoded)
        let layout = owner ?? topic.layouts[0]
        guard let effects = layout.effects(of: decoded, isPlaceholder: reader.isPlaceholder) else {
            // A consumer that applies events by key cannot use an event from before the table had a key. The row
            // therefore counts as missing until a repair or a change has written the row with its key.
            let isOwnOrEmpty = owner != nil || decoded.value.value.isNull
            if !layout.isKeyless, decoded.key.value.isNull, isOwnOrEmpty { return }
            throw ConnectError(
                .data, "The record lacks a key or a field that the connector's records have now.")
        }
        var origin = session.scanner.origin(
            of: record.partition, offset: record.offset.rawValue,
            timestamp: record.timestamp.rawValue,
            isInWindow: record.offset >= windowStarts[record.partition] ?? .zero)
        for effect in effects {
            if owner == nil, layout.isKeyless { return declare(.foreignRecord, in: topic.group) }
            if let key = effect.key, repairedKeys?.mayContain(key) == false { continue }
            // Only the origin of a write matters, because a deletion by any producer removes the consumer's row.
            if case .write = effect { origin.mayBeForeign = owner == nil }
            try session.comparison.add(
                effect, from: origin, to: topic.group,
                payload: repairedKeys == nil ? [] : Correction(records: [copy]).payload)
        }
    }
}
