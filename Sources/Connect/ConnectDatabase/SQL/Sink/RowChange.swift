internal import ConnectAPI
internal import ConnectorKit

/// The effect of one record on a table.
struct RowChange {
    enum Action { case write, delete, truncate }

    /// The record to apply. For a change event, the value is the event's `after` or `before` row.
    var record: SinkRecord
    var action: Action
    /// The values of `DebeziumSinkSettings.sourceFields`, or an empty array if the table's name uses none.
    var source: [String] = []
}

/// A reader that decides whether a record writes a row, deletes a row or truncates the table. The reader unwraps change
/// events only if the user has configured Debezium's JDBC sink connector.
final class RowChangeReader {
    private let debezium: DebeziumSinkSettings?
    private let warnings: TaskWarnings
    private let deletes: Bool
    private let truncates: Bool
    private let hasKeyInValue: Bool
    private var ignoredActions: Set<RowChange.Action> = []
    private var hasFlattenedRecords = false

    init(_ settings: SinkSettings, warnings: TaskWarnings) {
        debezium = settings.debezium
        self.warnings = warnings
        deletes = settings[SinkSettings.deletes]
        truncates = settings.debezium?.config[DebeziumSinkSettings.truncates] ?? false
        hasKeyInValue = settings[SinkSettings.keyMode] == .recordValue
    }

    /// Returns the change that a record causes, or nil if the settings make the sink ignore the record.
    func change(for record: SinkRecord) throws(ConnectError) -> RowChange? {
        let value = record.record.value.value
        var change = RowChange(record: record, action: value.isNull ? .delete : .write)
        guard let debezium else {
            guard change.action == .write || deletes else {
                throw ConnectError(
                    .data, "The record's value is null.",
                    remedy: "Set delete.enabled=true, or filter out tombstones.")
            }
            return change
        }
        if let event = value.struct, DebeziumRecord.isEnvelope(event.schema) {
            let operation = event["op"]?.string
            change.action = operation == "d" ? .delete : operation == "t" ? .truncate : .write
            let row = event[change.action == .delete ? "before" : "after"]?.struct
            change.record.record.value = row.map { SchemaAndValue($0) } ?? .null
            if debezium.usesSource {
                change.source = DebeziumSinkSettings.sourceFields.map {
                    event["source"]?.struct?[$0]?.string ?? ""
                }
            }
        } else if value.isNull {
            if deletes, hasKeyInValue, hasFlattenedRecords { warnOfTombstone(record) }
            // Skip the tombstone, because it has no value that names the table or key. The delete event removes the
            // row.
            if debezium.usesSource || hasKeyInValue { return nil }
        } else if let kind = DebeziumRecord(schemaName: value.struct?.schema.name ?? ""),
            kind != .heartbeat || debezium.usesSource
        {
            // A heartbeat counts as a row unless the table's name depends on the field `source`, which it lacks.
            return nil
        } else if debezium.usesSource {
            throw ConnectError(
                .data,
                "The table name format refers to the field 'source', but the record is not a change event.",
                remedy: "Remove ExtractNewRecordState, or use ${topic} in collection.name.format.")
        } else {
            hasFlattenedRecords = true
        }
        switch change.action {
        case .delete where !deletes: warnOfIgnoredChange(change, setting: SinkSettings.deletes.name)
        case .truncate where !truncates:
            warnOfIgnoredChange(change, setting: DebeziumSinkSettings.truncates.name)
        case .write, .delete, .truncate: return change
        }
        return nil
    }

    /// Warns that the sink ignores a tombstone. Flattened topics have no delete events, so the row is never deleted.
    private func warnOfTombstone(_ record: SinkRecord) {
        warnings.set(
            "tombstoneIgnored", about: record.record.topic,
            "The sink cannot delete the rows for the tombstones of \(record.record.topic), because it takes the key "
                + "from the value. Set primary.key.mode=record_key, or remove ExtractNewRecordState."
        )
    }

    /// Warns about the first ignored delete or truncate event, unless the user has explicitly set `setting` to false.
    private func warnOfIgnoredChange(_ change: RowChange, setting: String) {
        guard ignoredActions.insert(change.action).inserted,
            debezium?.config.properties[setting] == nil
        else { return }
        warnings.set(
            "\(change.action)Ignored",
            "The sink ignores \(change.action) events by default, such as the one at offset \(change.record.offset) "
                + "of \(change.record.origin). Set \(setting)=true to apply such events, or to false to ignore them."
        )
    }
}
