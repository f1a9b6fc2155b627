internal import ConnectAPI

/// The effect of one record on a table.
struct RowChange {
    enum Action { case write, delete, truncate }

    /// The record. The value of a change event has been replaced by its row.
    var record: SinkRecord
    var action: Action
    /// The values of `DebeziumSinkSettings.sourceFields`, if the table's name depends on them.
    var source: [String] = []
}

/// The interpretation of records as changes. Only Debezium's sink reads change events, and ignores some of them.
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

    /// Returns nil for a record that the settings ignore.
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
        if let event = value.struct, Self.isChangeEvent(event.schema) {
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
            // A tombstone names neither the table nor the row in these cases. The delete event before it does.
            if debezium.usesSource || hasKeyInValue { return nil }
        } else if value.struct?.schema.name?.hasSuffix("SchemaChangeValue") == true {
            return nil
        } else if debezium.usesSource {
            throw ConnectError(
                .data,
                "The table's name needs the field source, and the record is not a change event.",
                remedy: "Remove ExtractNewRecordState, or use ${topic} in collection.name.format.")
        } else {
            hasFlattenedRecords = true
        }
        switch change.action {
        case .delete where !deletes: ignore(change, setting: SinkSettings.deletes.name)
        case .truncate where !truncates:
            ignore(change, setting: DebeziumSinkSettings.truncates.name)
        case .write, .delete, .truncate: return change
        }
        return nil
    }

    /// Warns that a row is not deleted. Among flattened records, no delete event precedes a tombstone.
    private func warnOfTombstone(_ record: SinkRecord) {
        warnings.set(
            "tombstoneIgnored", about: record.record.topic,
            "The sink cannot delete the rows for the tombstones of \(record.record.topic), because it takes the key "
                + "from the value. Set primary.key.mode=record_key, or remove ExtractNewRecordState."
        )
    }

    /// Warns once, unless the user has chosen to ignore such events.
    private func ignore(_ change: RowChange, setting: String) {
        guard ignoredActions.insert(change.action).inserted,
            debezium?.config.properties[setting] == nil
        else { return }
        warnings.set(
            "\(change.action)Ignored",
            "The sink ignores \(change.action) events by default, such as the one at offset \(change.record.offset) "
                + "of \(change.record.origin). Set \(setting)=true to apply them, or to false to accept this."
        )
    }

    /// Some converters drop the names of schemas.
    private static func isChangeEvent(_ schema: Schema) -> Bool {
        schema.field("op") != nil
            && (schema.name?.hasSuffix(".Envelope") ?? (schema.field("after") != nil))
    }
}
