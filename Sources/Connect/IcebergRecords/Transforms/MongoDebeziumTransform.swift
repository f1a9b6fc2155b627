internal import ConnectAPI
internal import ConnectFormats
internal import ConnectorKit

/// A transform for the change events of Debezium's MongoDB connector. It parses their JSON documents into structs, so
/// the result has the form of a relational database's change event.
final class MongoDebeziumTransform: Transformation {
    private enum ArrayHandling: String, CaseIterable { case array, document }

    private static let arrayHandling = ConfigKey<ArrayHandling>.choice(
        "array_handling_mode", default: .array,
        "Whether an array stays an array, whose elements need one type, or becomes a struct with the fields _0, _1 "
            + "and so on.")
    static let plugin = Plugin(
        PluginDescriptor(
            icebergTransform: "MongoDebeziumTransform",
            "Turns the documents of a MongoDB change event into structs.", [arrayHandling]),
        .transformation { MongoDebeziumTransform($0) })

    private let arrayHandling: ArrayHandling

    private init(_ config: Config) { arrayHandling = config[Self.arrayHandling] }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        guard !record.value.value.isNull else { return record }
        let kind = DebeziumRecord(record)
        guard kind == .envelope || kind == nil else { return nil }
        guard kind == .envelope, let envelope = record.value.value.struct,
            let idText = record.key.value[field: "id"]?.string
        else {
            throw ConnectError(
                .data,
                "MongoDebeziumTransform received a record that is not a MongoDB change event.",
                remedy:
                    "Use converters that provide the schemas of the key and the value, such as JsonConverter with "
                    + "schemas.enable=true.")
        }
        let id = try BSONValue(parsing: idText, field: "id")
        let before = try Self.document("before", in: .struct(envelope))
        var after = try Self.document("after", in: .struct(envelope))
        if after == nil, let update = envelope["updateDescription"], !update.isNull {
            after = try Self.applying(update, to: before ?? [], id: id)
        }
        guard before != nil || after != nil else {
            throw ConnectError(
                .data, "MongoDebeziumTransform received a change event without a document.",
                remedy:
                    "A delete event needs the document's pre-image. Set capture.mode="
                    + "change_streams_update_full_with_pre_image in the source connector.")
        }
        var result = record
        let key = try converted(id, path: "id")
        result.key = SchemaAndValue(Struct(.struct(["id": key.schema]), values: [key.value]))
        result.value = SchemaAndValue(try replacing(before: before, after: after, in: envelope))
        return result
    }

    private func converted(_ value: BSONValue, path: String) throws(ConnectError)
        -> (schema: Schema, value: Value)
    {
        try (arrayHandling == .document ? value.withArraysAsDocuments : value).converted(path: path)
    }

    /// Returns the envelope with the converted documents. The result has no field for a document that is nil.
    private func replacing(
        before: [BSONValue.Field]?, after: [BSONValue.Field]?, in envelope: Struct
    )
        throws(ConnectError) -> Struct
    {
        var builder = SchemaBuilder(.struct, name: envelope.schema.name)
        var values: [Value] = []
        for field in envelope.schema.fields {
            var entry = (schema: field.schema, value: envelope.values[field.index])
            if field.name == "before" || field.name == "after" {
                guard let fields = field.name == "before" ? before : after else { continue }
                entry = try converted(.document(fields), path: field.name)
            }
            builder.addField(field.name, entry.schema)
            values.append(entry.value)
        }
        return Struct(builder.build(), values: values)
    }

    /// Parses the document in a field of `container`. Returns nil if the field is missing or null.
    private static func document(_ name: String, in container: Value) throws(ConnectError)
        -> [BSONValue.Field]?
    {
        guard let value = container.field(at: [name]) else { return nil }
        guard let text = value.string, let fields = try BSONValue(parsing: text, field: name).fields
        else { throw ConnectError(.data, "The field '\(name)' is not the text of a document.") }
        return fields
    }

    /// Returns the document after a partial update.
    ///
    /// As in Apache's transform, a dotted name in the update is the name of a top-level field.
    private static func applying(_ update: Value, to before: [BSONValue.Field], id: BSONValue)
        throws(ConnectError) -> [BSONValue.Field]
    {
        var fields = before
        for field in try document("updatedFields", in: update) ?? [] {
            if let index = fields.firstIndex(where: { $0.name.utf8.elementsEqual(field.name.utf8) })
            {
                fields[index] = field
            } else {
                fields.append(field)
            }
        }
        if case .array(let names)? = update[field: "removedFields"] {
            let removed = Set(names.compactMap(\.string).map(ExactName.init))
            fields.removeAll { removed.contains(ExactName($0.name)) }
        }
        if !fields.contains(where: { $0.name == "_id" }) { fields.append(("_id", id)) }
        return fields
    }
}
