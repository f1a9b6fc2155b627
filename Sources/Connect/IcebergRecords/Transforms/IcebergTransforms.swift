package import ConnectAPI
internal import ConnectFormats

/// The record transforms of Apache's Iceberg sink.
package enum IcebergTransforms {
    package static let all: [Plugin] = [
        CopyValue.plugin, DebeziumTransform.plugin, DmsTransform.plugin, JSONToMapTransform.plugin,
        KafkaMetadataTransform.plugin, MongoDebeziumTransform.plugin,
    ]
}

extension PluginDescriptor {
    /// Creates the descriptor of a transform with Apache's class name, and with Tabular's class name as an alias.
    init(icebergTransform name: String, _ summary: String, _ config: ConfigDefinition = []) {
        self.init(
            className: "org.apache.iceberg.connect.transforms.\(name)",
            aliases: ["io.tabular.iceberg.connect.transforms.\(name)"], summary: summary,
            config: config, usage: SettingUsage())
    }
}

/// The step that appends fields to a struct or a schemaless map. It never replaces a null by a default.
struct FieldAppender {
    typealias NewField = (name: String, schema: Schema, value: Value)

    private var schemas = SchemaCache<Schema>()

    mutating func append(_ fields: [NewField], to data: Value, for transform: String)
        throws(ConnectError) -> SchemaAndValue
    {
        guard let contents = data.struct else {
            var entries = try data.requireMap(for: transform)
            for field in fields { entries[field.name] = field.value }
            return SchemaAndValue(nil, .map(entries))
        }
        func extended(_ schema: Schema) throws(ConnectError) -> Schema {
            try SchemaBuilder(.struct, metadataOf: schema).build(
                adding: schema.fields.map { ($0.name, $0.schema) }
                    + fields.map { ($0.name, $0.schema) })
        }
        var schema = try schemas.entry(for: contents.schema, compute: extended)
        // The schemas of the new fields can change while the struct's schema does not.
        if !schema.fields.suffix(fields.count).elementsEqual(fields, by: { $0.schema == $1.schema })
        {
            schemas = SchemaCache()
            schema = try schemas.entry(for: contents.schema, compute: extended)
        }
        return SchemaAndValue(Struct(schema, values: contents.values + fields.map(\.value)))
    }
}
