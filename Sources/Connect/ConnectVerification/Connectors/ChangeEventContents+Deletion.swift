package import ConnectAPI

/// The construction of the delete events with which a repair removes a key from a topic.
///
/// The row no longer exists, and a record cannot be converted back into a row. A repair therefore builds the delete
/// event from the key's last record and the metadata of a *template*. The template is a delete event for another row of
/// the table, to which the transforms have been applied.
extension ChangeEventContents {
    private static let connectorHeader = "__debezium.context.connectorLogicalName"

    /// Converts a snapshot event into the delete event of the same row.
    package static func deleteEvent(from snapshotEvent: ConnectRecord) -> ConnectRecord {
        guard let envelope = snapshotEvent.value.value.struct else { return snapshotEvent }
        var event = snapshotEvent
        event.value.value = replacing(
            ["before": envelope["after"] ?? .null, "after": .null, "op": .string("d")],
            in: event.value.value)
        return event
    }

    /// Returns the value of a delete event for the row in `last`, which is the value of a decoded record.
    package static func deleteValue(after last: Value, template: Value) -> Value {
        let fields = template.namedFields ?? []
        guard let row = last.namedFields?.first(where: { $0.name == "after" })?.value,
            fields.contains(where: { $0.name == "before" })
        else {
            // By default, `ExtractNewRecordState` adds the metadata to the row as fields with the prefix `__`.
            return overlaying(fields.filter { $0.name.hasPrefix("__") }, on: last)
        }
        let metadata = fields.filter { $0.name != "before" && $0.name != "after" }
        return replacing(["before": row, "after": .null], in: overlaying(metadata, on: last))
    }

    /// Returns the `topic.prefix` of the connector that has written a record, or nil if the record does not show it.
    package static func connectorName(of record: ConnectRecord) -> String? {
        let source = record.value.value.namedFields?.first { $0.name == "source" }?.value
        let fields = source?.namedFields ?? []
        guard fields.contains(where: { $0.name == "connector" }) else {
            let header = record.headers.last { $0.key == connectorHeader }?.value.value
            return header?.string
        }
        return fields.first { $0.name == "name" }?.value.string
    }

    /// Copies each value into the field of `target` that has the same name. The method adds no field to `target`,
    /// because `target` may have an older schema that lacks the field.
    private static func overlaying(_ fields: [(name: String, value: Value)], on target: Value)
        -> Value
    {
        var changes: [String: Value] = [:]
        for (name, old) in target.namedFields ?? [] {
            guard let new = fields.first(where: { $0.name == name })?.value else { continue }
            if let nested = new.namedFields {
                changes[name] = overlaying(nested, on: old)
            } else if let schema = target.struct?.schema.field(name)?.schema {
                if new.isNull ? schema.isOptional : new.kind == schema.kind { changes[name] = new }
            } else {
                changes[name] = new
            }
        }
        return replacing(changes, in: target)
    }

    private static func replacing(_ changes: [String: Value], in target: Value) -> Value {
        if var contents = target.struct {
            for field in contents.schema.fields {
                if let value = changes[field.name] { contents.values[field.index] = value }
            }
            return .struct(contents)
        }
        guard case .map(let entries) = target else { return target }
        return .map(
            entries.map { MapEntry(key: $0.key, value: changes[$0.key.string ?? ""] ?? $0.value) })
    }
}
