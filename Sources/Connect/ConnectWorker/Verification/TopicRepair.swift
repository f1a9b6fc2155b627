internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectVerification
internal import Model
internal import Records

/// One repair of a capture connector's topics (decision 0375). The repair compares the differing keys again, and has
/// the connector's task write a snapshot event or a delete event for each key that still differs.
struct TopicRepair {
    /// The records with which the connector deletes a row of a topic, after the transforms.
    private struct DeletionTemplate {
        let records: [ConnectRecord]
        /// The connector's `topic.prefix`.
        let connectorName: String?
    }

    struct Outcome {
        /// The number of corrected rows in each topic.
        var counts: [String: Int64] = [:]
        /// The reason why the repair cannot remove all differences from a topic, by topic.
        var obstacles: [String: String] = [:]
        /// True if concurrent changes have prevented some corrections, so that another repair may succeed.
        var isUnfinished = false
    }

    /// The reason why a repair cannot delete a row from a topic.
    private struct Obstacle: Error {
        let cause: String
    }

    private static let hiddenTables = Obstacle(
        cause:
            "they may belong to a captured table that the database user cannot see. Grant SELECT on all databases, or "
            + "list only readable tables by name in table.include.list")

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    private let router: TableRouter
    private let task: VerifiedTask

    init(
        _ session: VerificationSession, reader: any CapturedTableReader, router: TableRouter,
        task: VerifiedTask
    ) {
        (self.session, self.reader, self.router, self.task) = (session, reader, router, task)
    }

    /// Repairs the topics of `tables`, and returns when Kafka has the records.
    func run(_ tables: [RoutedTable], keys: KeyFilter) throws -> Outcome {
        guard !tables.isEmpty else { return Outcome() }
        let topics = Set(tables.map { Identifier($0.topic) })
        try session.waitForTask("waiting for another repair") { task.beginRepair(of: topics) }
        defer { task.endRepair() }
        // A table that the user cannot see can share another table's topic only if a transform routes it there.
        let mayShareTopics = try !session.pipeline.steps.isEmpty && reader.mayHideTables()
        let scan = SourceScan(session, reader: reader, router: router, repairing: keys)
        try scan.readTables(tables)
        var templates: [Int: DeletionTemplate] = [:]
        for table in tables {
            guard let group = scan.groups[table.topic], templates[group] == nil else { continue }
            templates[group] = try deletionTemplate(of: table)
        }
        // Write the scanned rows only after the task has delivered all changes that the scan has seen.
        try session.waitUntilStreamed(by: reader)
        try scan.readNewRecords()
        var obstacles: [Int: String] = [:]
        // Write all deletions first. A deleted row and a new row can have different record keys although a consumer
        // treats them as one row, for example after a column was added to the primary key.
        _ = try session.compareTablesWithTopics { difference in
            guard difference.inTopic.count > difference.inTable.count,
                let template = templates[difference.group]
            else { return }
            do {
                guard !mayShareTopics else { throw Self.hiddenTables }
                try deleteSurplusRows(difference, template: template, scan: scan)
            } catch let error as Obstacle {
                obstacles[difference.group] =
                    "A repair cannot delete the rows that are only in the topic, because \(error.cause)."
            }
        }
        let results = try session.compareTablesWithTopics { difference in
            let (inTable, inTopic) = (difference.inTable, difference.inTopic)
            guard inTable.count >= inTopic.count, templates[difference.group] != nil else { return }
            try enqueue(
                Correction(payload: inTable.payload), times: max(inTable.count - inTopic.count, 1))
        }
        try session.waitForTask("writing the corrections") { task.repairSummary != nil }
        var outcome = Outcome()
        for (topic, count) in task.repairSummary?.counts ?? [:] {
            outcome.counts[topic.text] = count
        }
        for (group, text) in obstacles { outcome.obstacles[results[group].topics[0]] = text }
        outcome.isUnfinished =
            task.repairSummary?.hasOmissions == true || results.contains(where: \.isAbandoned)
        return outcome
    }

    /// Gives the task the records that delete a row that is only in the topic.
    ///
    /// If the topic has too many copies of a row without a key, this method deletes all copies and then adds the
    /// table's copies again. The result is then also correct for a consumer that has discarded the duplicates, or that
    /// applies a delete event to all identical rows.
    private func deleteSurplusRows(
        _ difference: TableComparison.DifferingKey, template: DeletionTemplate, scan: SourceScan
    ) throws {
        let (inTable, inTopic) = (difference.inTable, difference.inTopic)
        var row = inTable.count > 0 ? try Correction(payload: inTable.payload) : nil
        guard !scan.groupsWithSkippedRows.contains(difference.group) else {
            throw Obstacle(cause: "some rows of the table cannot be compared")
        }
        // A tombstone without a key deletes nothing.
        let isKeyless = scan.keylessColumns[difference.group] != nil
        guard template.records.contains(where: { !isKeyless || !$0.value.value.isNull }) else {
            throw Obstacle(cause: "the connector's settings or transforms discard delete events")
        }
        let last = try Correction(payload: inTopic.payload).records[0]
        guard let records = try deletion(after: last, template) else {
            throw Obstacle(cause: "a connector with another topic.prefix has written these rows")
        }
        try enqueue(Correction(records: records, rowHash: row?.rowHash), times: inTopic.count)
        // Use the partition of the delete events, so that consumers receive the rows after these events.
        row?.records[0].partition = last.partition
        try enqueue(row, times: inTable.count)
    }

    private func enqueue(_ correction: Correction?, times count: Int64) throws {
        guard let correction else { return }
        for _ in 0..<count {
            try session.waitForTask("writing the corrections") { task.enqueue(correction) }
        }
    }

    private func deletionTemplate(of table: RoutedTable) throws -> DeletionTemplate {
        // Read a new sample, so that the delete event's `source` field is newer than that of the key's last record.
        let sample = try reader.sampleEvent(of: table.name)
        let (hasEvent, hasTombstone) = task.checks.settings.deletions
        var tombstone = sample
        tombstone.value = .null
        let events =
            (hasEvent ? [ChangeEventContents.deleteEvent(from: sample)] : [])
            + (hasTombstone ? [tombstone] : [])
        let records = try events.compactMap { event -> ConnectRecord? in
            do throws(RecordFailure) { return try session.pipeline.transform(event) } catch {
                throw error.error
            }
        }
        return DeletionTemplate(
            records: records, connectorName: ChangeEventContents.connectorName(of: sample))
    }

    /// Returns the records that delete the key of `last`, which is the key's latest record. Returns nil if another
    /// connector has written that record.
    private func deletion(after last: ProducerRecord, _ template: DeletionTemplate)
        throws(ConnectError) -> [ProducerRecord]?
    {
        do throws(RecordFailure) {
            let decoded = try session.decode(last)
            let writer = ChangeEventContents.connectorName(of: decoded)
            guard writer == nil || writer == template.connectorName else { return nil }
            return try template.records.map { model throws(RecordFailure) in
                var record = ConnectRecord(
                    topic: decoded.topic, value: .null, headers: model.headers)
                if !model.value.value.isNull {
                    record.value = decoded.value
                    record.value.value = ChangeEventContents.deleteValue(
                        after: decoded.value.value, template: model.value.value)
                }
                // Keep the key's bytes and partition, so that compaction removes the earlier records.
                var encoded = try session.pipeline.encode(record)
                (encoded.key, encoded.partition) = (last.key, last.partition)
                return encoded
            }
        } catch {
            throw error.error
        }
    }
}

/// The serialization of a correction with one record, which a comparison keeps as the payload of a row or a record.
extension Correction {
    /// Creates the correction that writes `record`, which is the encoded form of the snapshot event `event`.
    init(_ record: ProducerRecord, for event: ConnectRecord) {
        self.init(records: [record], rowHash: ChangeEventContents.keylessRowHashes(of: event).last)
    }

    var payload: [UInt8] {
        let record = records[0]
        var writer = ByteWriter()
        writer.bool(rowHash != nil)
        if let rowHash { writer.varlong(Int64(rowHash)) }
        writer.varlong(Int64(record.partition ?? -1))
        writer.varlong(record.timestamp?.rawValue ?? -1)
        writer.varlong(Int64(record.headers.count))
        var fields = [SharedBytes(utf8: record.topic.text), record.key, record.value]
        for header in record.headers { fields += [header.key, header.value] }
        for field in fields {
            writer.varlong(Int64(field?.count ?? -1))
            if let field { writer.bytes(field) }
        }
        return writer.finish().array
    }

    fileprivate init(payload: [UInt8]) throws {
        var reader = ByteReader(SharedBytes(payload))
        func readField() throws -> SharedBytes? {
            let count = Int(try reader.varlong())
            return count < 0 ? nil : try reader.bytes(count)
        }
        let rowHash = try reader.bool() ? Int(reader.varlong()) : nil
        let (partition, time, headerCount) = try (
            reader.varlong(), reader.varlong(), reader.varlong()
        )
        var record = ProducerRecord(
            topic: Identifier(try readField()?.utf8 ?? ""),
            partition: partition < 0 ? nil : Int32(partition), key: try readField(),
            value: try readField(), timestamp: time < 0 ? nil : Timestamp(time))
        for _ in 0..<headerCount {
            record.headers.append(
                RecordHeader(key: try readField() ?? SharedBytes([]), value: try readField()))
        }
        self.init(records: [record], rowHash: rowHash)
    }
}
