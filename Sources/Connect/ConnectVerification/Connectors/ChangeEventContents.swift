package import ConnectAPI

/// Functions that extract the row from a decoded record of a change data capture connector. The record's value is
/// either Debezium's envelope, or a row that a transform such as `ExtractNewRecordState` has extracted.
package enum ChangeEventContents {
    /// The fields of an event's `source` that are the same in all events of a table.
    private static let constantSourceFields = ["connector", "name", "db", "schema", "table"]
    /// The amount added to a timestamp to change it. The amount exceeds a day in every unit, so the date changes too.
    private static let largeIncrement: Int64 = 100_000_000_000_001

    /// Returns the write, deletion or truncation that a change event represents, or nil if a required key is missing.
    package static func rowEffect(of record: ConnectRecord, isPlaceholder: (Value) -> Bool)
        -> RowEffect?
    {
        var row = record.value.value
        if let envelope = row.namedFields, envelope.contains(where: { $0.name == "before" }),
            let after = envelope.first(where: { $0.name == "after" })?.value,
            after.isNull || after.namedFields != nil
        {
            if envelope.contains(where: { $0 == ("op", .string("t")) }) { return .truncate }
            row = after
        }
        guard !record.key.value.isNull else { return nil }
        let key = RowKey(record.key.value)
        let fields = row.namedFields ?? [("value", row)]
        guard !row.isNull, !fields.contains(where: { $0 == ("__deleted", .string("true")) }) else {
            return .delete(key)
        }
        let columns = fields.map {
            ($0.name, isPlaceholder($0.value) ? .unavailable : ValueDigest($0.value))
        }
        return .write(DigestedRow(key: key, columns: columns))
    }

    /// Converts a snapshot event into an update event that has the same row but different metadata values.
    ///
    /// Transforms can copy metadata into the row under any name. The fields that differ between the two events after
    /// the transforms are therefore the fields that a verification must not compare.
    package static func changingMetadata(of event: ConnectRecord) -> ConnectRecord {
        guard var envelope = event.value.value.struct else { return event }
        for field in envelope.schema.fields where field.name != "after" {
            envelope.values[field.index] =
                switch field.name {
                case "before": envelope["after"] ?? .null
                case "op": .string("u")
                default: makeDifferentValue(than: envelope.values[field.index], field.schema)
                }
        }
        var changed = event
        changed.value = SchemaAndValue(envelope)
        return changed
    }

    private static func makeDifferentValue(than value: Value, _ schema: Schema) -> Value {
        switch schema.kind {
        case .int64: return .int64((value.integer ?? 0) &+ largeIncrement)
        case .int32: return .int32(Int32(truncatingIfNeeded: (value.integer ?? 0) &+ 1))
        case .string: return .string((value.string ?? "") + "0")
        case .struct:
            var contents = value.struct ?? Struct(schema)
            for field in contents.schema.fields where !constantSourceFields.contains(field.name) {
                contents.values[field.index] = makeDifferentValue(
                    than: contents.values[field.index], field.schema)
            }
            return .struct(contents)
        case .boolean, .int8, .int16, .float32, .float64, .bytes, .array, .map: return value
        }
    }
}
