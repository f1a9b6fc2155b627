internal import ConnectAPI

/// The methods that create sample change events from a snapshot event. Each method changes one part of the event, such
/// as the row or the timestamp.
///
/// The samples show what the connector's transforms do with each part. For example, the caller transforms two events
/// that differ only in their timestamps. If a field differs between the two results, that field depends on the
/// timestamp.
extension ConnectRecord {
    /// The fields of an event's `source` that are the same in all events of a table.
    private static let constantSourceFields = ["connector", "name", "db", "schema", "table"]
    private static let connectorHeader = "__debezium.context.connectorLogicalName"
    /// A number that is large enough to move a timestamp to a different date, even if the timestamp is in nanoseconds.
    ///
    /// `withOtherMetadata` adds this number to the timestamps and other 64-bit metadata fields of a sample change
    /// event.
    private static let largeIncrement: Int64 = 100_000_000_000_001

    var createEvent: ConnectRecord { replacing(["op": .string("c")]) }
    var updateEvent: ConnectRecord { replacing(["op": .string("u"), "before": row]) }
    var deleteEvent: ConnectRecord {
        replacing(["op": .string("d"), "before": row, "after": .null])
    }

    var tombstone: ConnectRecord {
        var record = self
        record.value = .null
        return record
    }

    /// A copy of this change event that has the same row but different metadata. The time, the log position, the
    /// transaction and the header `__debezium.context.runId` differ.
    var withOtherMetadata: ConnectRecord {
        var changes: [String: Value] = [:]
        for field in value.value.struct?.schema.fields ?? []
        where !["before", "after", "op"].contains(field.name) {
            changes[field.name] = Self.otherMetadata(
                than: value.value[field: field.name] ?? .null, field.schema)
        }
        return replacing(changes).changingHeader(WriterID.headerName)
    }

    /// A copy of this change event that has a different key and different column values.
    var withOtherRow: ConnectRecord {
        var record = replacing(["after": Self.otherRow(than: row)])
        record.key.value = Self.otherRow(than: key.value)
        return record
    }

    /// A copy of this change event that appears to come from a connector with a different `topic.prefix`.
    var fromOtherConnector: ConnectRecord {
        changingSourceFields(["name"]).changingHeader(Self.connectorHeader)
    }

    var fromOtherDatabase: ConnectRecord { changingSourceFields(["db", "schema"]) }
    var fromOtherTable: ConnectRecord { changingSourceFields(["table"]) }

    private var row: Value { value.value[field: "after"] ?? .null }

    private func replacing(_ changes: [String: Value]) -> ConnectRecord {
        var record = self
        record.value.value = value.value.replacingFields(changes)
        return record
    }

    private func changingSourceFields(_ names: [String]) -> ConnectRecord {
        let source = value.value[field: "source"] ?? .null
        var changes: [String: Value] = [:]
        for name in names { changes[name] = source[field: name]?.string.map { .string($0 + "0") } }
        return replacing(["source": source.replacingFields(changes)])
    }

    private func changingHeader(_ name: String) -> ConnectRecord {
        var record = self
        for index in headers.indices where headers[index].key == name {
            record.headers[index].value.value = Self.otherMetadata(
                than: headers[index].value.value, .string)
        }
        return record
    }

    private static func otherMetadata(than value: Value, _ schema: Schema) -> Value {
        switch schema.kind {
        case .int64: return .int64((value.integer ?? 0) &+ largeIncrement)
        case .int32: return .int32(Int32(truncatingIfNeeded: (value.integer ?? 0) &+ 1))
        case .string: return .string((value.string ?? "") + "0")
        case .struct:
            var contents = value.struct ?? Struct(schema)
            for field in contents.schema.fields where !constantSourceFields.contains(field.name) {
                contents.values[field.index] = otherMetadata(
                    than: contents.values[field.index], field.schema)
            }
            return .struct(contents)
        case .boolean, .int8, .int16, .float32, .float64, .bytes, .array, .map: return value
        }
    }

    private static func otherRow(than row: Value) -> Value {
        guard var contents = row.struct else { return row }
        for field in contents.schema.fields {
            contents.values[field.index] = otherColumnValue(
                than: contents.values[field.index], field.schema)
        }
        return .struct(contents)
    }

    /// Returns a value that differs from `value` and that a transform is likely to accept. Nested values, and strings
    /// in the format of a date or a time, are returned unchanged.
    private static func otherColumnValue(than value: Value, _ schema: Schema) -> Value {
        switch value {
        case .boolean(let flag): .boolean(!flag)
        case .int8(let number): .int8(number ^ 1)
        case .int16(let number): .int16(number ^ 1)
        case .int32(let number): .int32(number ^ 1)
        case .int64(let number): .int64(number ^ 1)
        case .float32(let number): .float32(number == 0 ? 1 : 0)
        case .float64(let number): .float64(number == 0 ? 1 : 0)
        case .date(let days): .date(days ^ 1)
        case .time(let milliseconds): .time(milliseconds ^ 1)
        case .timestamp(let milliseconds): .timestamp(milliseconds ^ 1)
        case .bytes(let bytes): .bytes(bytes + [0])
        case .decimal(let number): .decimal(BigDecimal(unscaled: 1, scale: number.scale))
        case .string(let text):
            schema.name?.hasPrefix("io.debezium.time.") == true ? value : .string(text + "0")
        case .null, .array, .map, .struct: value
        }
    }
}

extension Value {
    /// Returns a copy of this struct or map in which the fields in `changes` have new values. This method adds no
    /// field.
    func replacingFields(_ changes: [String: Value]) -> Value {
        if var contents = self.struct {
            for field in contents.schema.fields {
                if let value = changes[field.name] { contents.values[field.index] = value }
            }
            return .struct(contents)
        }
        guard case .map(let entries) = self else { return self }
        return .map(
            entries.map { MapEntry(key: $0.key, value: changes[$0.key.string ?? ""] ?? $0.value) })
    }
}
