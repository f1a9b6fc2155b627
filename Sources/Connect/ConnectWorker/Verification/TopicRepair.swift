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

    private let session: VerificationSession
    private let reader: any CapturedTableReader
    private let task: VerifiedTask

    init(_ session: VerificationSession, reader: any CapturedTableReader, task: VerifiedTask) {
        (self.session, self.reader, self.task) = (session, reader, task)
    }

    /// Returns the number of corrected keys in each topic, once Kafka has the records.
    ///
    /// - Parameter tablesWithKnownTopics: The captured tables that are either among `tables` or have other topics.
    func run(_ tables: [RoutedTable], keys: KeyFilter, tablesWithKnownTopics: Set<String>) throws
        -> [String:
        Int64]
    {
        let topics = Set(tables.map { Identifier($0.topic) })
        try session.waitForTask("waiting for another repair") { task.beginRepair(of: topics) }
        defer { task.endRepair() }
        let scan = SourceScan(session, reader: reader, repairing: keys)
        try scan.readTables(tables)
        // Any other table, such as a partition that was created meanwhile, may share a topic to which a transform
        // routes records.
        let areAllTopicsKnown = try tablesWithKnownTopics.isSuperset(
            of: reader.tables().map(\.name))
        var templates: [Int: DeletionTemplate] = [:]
        for table in tables {
            // A key may be deleted only if the scan has seen every row of the topic.
            guard let group = scan.groups[table.topic], !scan.groupsWithSkippedRows.contains(group),
                areAllTopicsKnown || table.topic == table.description.topic, templates[group] == nil
            else { continue }
            templates[group] = try deletionTemplate(of: table)
        }
        // The scanned rows may be written only after all changes that the scan has seen.
        try session.waitUntilStreamed(by: reader)
        try scan.readNewRecords()
        _ = try session.compareTablesWithTopics { difference in
            let record = try ProducerRecord(payload: difference.payload)
            let records =
                try difference.isInTable
                ? [record]
                : templates[difference.group].map { try deletion(after: record, $0) } ?? []
            guard !records.isEmpty else { return }
            try session.waitForTask("writing the corrections") { task.enqueue(records) }
        }
        try session.waitForTask("writing the corrections") { task.repairedKeyCounts != nil }
        let counts = (task.repairedKeyCounts ?? [:]).map { ($0.key.text, $0.value) }
        return Dictionary(uniqueKeysWithValues: counts)
    }

    private func deletionTemplate(of table: RoutedTable) throws -> DeletionTemplate {
        // Read a new sample, whose field `source` is newer than the key's last record.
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

    /// Returns the records that delete the key of `last`, which is the key's latest record. A key that another
    /// connector has written to the topic is not deleted.
    private func deletion(after last: ProducerRecord, _ template: DeletionTemplate)
        throws(ConnectError) -> [ProducerRecord]
    {
        do throws(RecordFailure) {
            let decoded = try session.decode(last)
            let writer = ChangeEventContents.connectorName(of: decoded)
            guard writer == nil || writer == template.connectorName else { return [] }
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

/// The form in which a comparison keeps a record for a repair.
extension ProducerRecord {
    var payload: [UInt8] {
        var writer = ByteWriter()
        writer.varlong(Int64(partition ?? -1))
        writer.varlong(timestamp?.rawValue ?? -1)
        writer.varlong(Int64(headers.count))
        var fields: [SharedBytes?] = [SharedBytes(utf8: topic.text), key, value]
        for header in headers { fields += [header.key, header.value] }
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
        let (partition, time, headerCount) = try (
            reader.varlong(), reader.varlong(), reader.varlong()
        )
        self.init(
            topic: Identifier(try readField()?.utf8 ?? ""),
            partition: partition < 0 ? nil : Int32(partition), key: try readField(),
            value: try readField(), timestamp: time < 0 ? nil : Timestamp(time))
        for _ in 0..<headerCount {
            headers.append(
                RecordHeader(key: try readField() ?? SharedBytes([]), value: try readField()))
        }
    }
}
