package import ConnectAPI
internal import ConnectFormats
internal import ConnectorKit

/// The reader that decides whether a record appends, upserts, deletes, truncates or does nothing.
package struct ChangeReader {
    package enum Mode: Hashable, Sendable {
        /// Every value is stored as it is, and tombstones are ignored.
        case append
        /// Records change rows by key. `cdcField` is the dotted name of a field that holds `I`, `U` or `D`.
        case upsert(cdcField: String? = nil)
    }

    private let mode: Mode
    private let cdcField: FieldPath?
    /// The previous record of each partition, if that record was a delete event.
    private var deleteEvents: [SinkPartition: (key: Value, offset: Int64)] = [:]

    package init(mode: Mode) {
        self.mode = mode
        cdcField = if case .upsert(let name?) = mode { FieldPath(name) } else { nil }
    }

    /// Returns the change that a record causes, or nil if the record changes no table.
    ///
    /// A tombstone that directly follows the delete event of its key changes no table. The event has already deleted
    /// the row, and only the event may have the route field and the key columns.
    ///
    /// - Throws: An error of the kind `data` if the record's operation is missing or unknown.
    package mutating func change(for sinkRecord: SinkRecord) throws(ConnectError) -> RecordChange? {
        let record = sinkRecord.record
        let isTombstone = record.value.value.isNull
        if mode == .append {
            var change = RecordChange(.append, row: record.value, key: record.key)
            change.isCaptured = record.headers.contains { $0.key == ChangeEventHeader.runID }
            return isTombstone ? nil : change
        }
        let previous =
            deleteEvents.isEmpty ? nil : deleteEvents.removeValue(forKey: sinkRecord.origin)
        if isTombstone {
            if let previous, previous.offset < sinkRecord.offset,
                previous.key.javaText.utf8.elementsEqual(record.key.value.javaText.utf8)
            {
                return nil
            }
            return RecordChange(.delete, row: .null, key: record.key)
        }
        var change: RecordChange
        switch DebeziumRecord(record) {
        case .heartbeat, .schemaChange, .transaction, .message: return nil
        case .envelope: change = try RecordChange(envelopeOf: record)
        case nil:
            change = RecordChange(
                try action(ofRow: record.value.value), row: record.value, key: record.key)
        }
        change.isSuperseded = record.headers.contains { $0.key == ChangeEventHeader.superseded }
        if change.action == .delete {
            deleteEvents[sinkRecord.origin] = (record.key.value, sinkRecord.offset)
        }
        return change
    }

    /// Notes a record that an earlier task has processed, because the next record may be its tombstone.
    package mutating func recall(_ record: SinkRecord) {
        // The earlier task has reported a bad record.
        do { _ = try change(for: record) } catch { deleteEvents[record.origin] = nil }
    }

    private func action(ofRow row: Value) throws(ConnectError) -> RecordChange.Action {
        guard let cdcField, let operation = row.field(at: cdcField.names) else {
            let marker = row[field: "__deleted"] ?? .null
            if let cdcField, marker.isNull {
                throw ConnectError(
                    .data, "The record has no operation in the field '\(cdcField.text)'.",
                    remedy: "Correct iceberg.tables.cdc-field.")
            }
            return marker == .string("true") || marker == .boolean(true) ? .delete : .upsert
        }
        switch operation.string?.uppercased() {
        case "I", "U", "C", "R": return .upsert
        case "D": return .delete
        case "T": return .truncate
        default:
            throw ConnectError(
                .data, "The field '\(cdcField.text)' has an operation other than I, U or D.",
                remedy: "Correct iceberg.tables.cdc-field.")
        }
    }
}

extension RecordChange {
    /// Unwraps Debezium's envelope. A create event is an upsert too, so that a repeated snapshot adds no duplicates.
    init(envelopeOf record: ConnectRecord) throws(ConnectError) {
        let envelope = record.value.value
        func row(_ name: String) -> SchemaAndValue {
            let value = envelope[field: name] ?? .null
            return SchemaAndValue(value.struct?.schema, value)
        }
        switch envelope[field: "op"]?.string {
        case "c", "r", "u":
            self.init(.upsert, row: row("after"), key: record.key)
            previousRow = row("before")
        case "d": self.init(.delete, row: row("before"), key: record.key)
        case "t": self.init(.truncate, row: .null)
        default:
            throw ConnectError(
                .data, "The change event has an operation other than c, r, u, d or t.")
        }
        self.envelope = envelope
    }
}
