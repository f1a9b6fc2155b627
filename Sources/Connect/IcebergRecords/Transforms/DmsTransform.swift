internal import ConnectAPI
internal import ConnectFormats

/// The transform that replaces a schemaless event of AWS Database Migration Service by its row and a field `_cdc`.
final class DmsTransform: Transformation {
    static let plugin = Plugin(
        PluginDescriptor(
            icebergTransform: "DmsTransform", "Flattens an event of AWS Database Migration Service."
        ),
        .transformation { _ in DmsTransform() })

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        guard !record.value.value.isNull else { return record }
        let event = try record.value.value.requireMap(for: "DmsTransform")
        guard case .map(let metadata) = event["metadata"],
            let operation = metadata["operation"]?.string
        else {
            throw ConnectError(
                .data, "DmsTransform received a record without the field metadata.operation.")
        }
        // A control record, such as create-table, has no row.
        guard case .map(var row) = event["data"] else { return nil }
        let source = ["schema-name", "table-name"].map { (metadata[$0] ?? .null).javaText }
        row["_cdc"] = .map([
            MapEntry(
                "op", .string(operation == "update" ? "U" : operation == "delete" ? "D" : "I")),
            MapEntry("ts", metadata["timestamp"] ?? .null),
            MapEntry("source", .string(source.joined(separator: "."))),
        ])
        var result = record
        result.value = SchemaAndValue(nil, .map(row))
        return result
    }
}
