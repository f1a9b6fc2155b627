internal import ConnectAPI

/// The settings of the CloudEvents converter. They have the same names as in Debezium's converter.
enum CloudEventsSettings {
    enum Serializer: String, CaseIterable {
        case json, avro
    }

    enum NameAdjustment: String, CaseIterable {
        case avro, none
    }

    struct MetadataSource {
        /// Whether the fields `source`, `op` and `transaction` are read from record headers instead of from the value.
        let isInHeaders: Bool
        /// The attributes that are read from the header with the same name, instead of being generated.
        private(set) var headerAttributes: Set<String>

        init(_ items: [String]) throws(InvalidValue) {
            let attributes = ["id", "type", "traceparent", "dataSchemaName"]
            let invalid = InvalidValue(
                "The list must start with value or header. Each further element must be NAME:generate or "
                    + "NAME:header, where NAME is one of: \(attributes.joined(separator: ", ")).")
            guard items.first == "value" || items.first == "header" else { throw invalid }
            isInHeaders = items.first == "header"
            headerAttributes = isInHeaders ? Set(attributes) : []
            for parts in items.dropFirst().map({ $0.split(separator: ":").map(\.trimmedAsInJava) })
            {
                guard parts.count == 2, attributes.contains(parts[0]) else { throw invalid }
                switch parts[1] {
                case "header": headerAttributes.insert(parts[0])
                case "generate": headerAttributes.remove(parts[0])
                default: throw invalid
                }
            }
        }
    }

    static let serializer = ConfigKey<Serializer>.choice(
        "serializer.type", default: .json,
        "The format of the CloudEvent. The value avro also requires data.serializer.type=avro.")
    static let dataSerializer = ConfigKey<Serializer>.choice(
        "data.serializer.type", default: .json,
        "The format of the event's data attribute. The json.* or avro.* settings configure the data's converter."
    )
    static let addsExtensions = ConfigKey.boolean(
        "extension.attributes.enable", default: true,
        "Whether the change event's op, source and transaction fields are added as CloudEvent extension attributes."
    )
    static let addsTracing = ConfigKey.boolean(
        "opentelemetry.tracing.attributes.enable", default: false,
        "Whether the record's traceparent header is copied to an attribute of the CloudEvent.")
    static let nameAdjustment = ConfigKey<NameAdjustment>.choice(
        "schema.name.adjustment.mode", default: .avro,
        "With avro, characters that Avro forbids in a name are replaced with underscores in the event's schema name."
    )
    static let schemaName = ConfigKey.string(
        "schema.cloudevents.name",
        "The name of the event's Avro schema, instead of a generated name."
    ).optional()
    static let readsDataSchemaName = ConfigKey.boolean(
        "schema.data.name.source.header.enable", default: false,
        "Whether the header dataSchemaName may provide the name of the data's schema.")
    static let metadataSource = ConfigKey.list(
        "metadata.source",
        default: [
            "value", "id:generate", "type:generate", "traceparent:header",
            "dataSchemaName:generate",
        ],
        "The source of the metadata (value or header), followed by NAME:generate or NAME:header for each attribute."
    ).map(MetadataSource.init)

    static let descriptor = PluginDescriptor(
        className: "io.debezium.converters.CloudEventsConverter",
        summary: "Converts change events to and from structured CloudEvents.",
        config: [
            serializer, dataSerializer, addsExtensions, addsTracing, nameAdjustment, schemaName,
            readsDataSchemaName, metadataSource,
        ],
        usage: SettingUsage(
            unlisted: JSONConverter.descriptor.settingNames.map { "json." + $0 }
                + AvroFormat.descriptor.settingNames.map { "avro." + $0 },
            rules: [
                .requires("json.", if: "data.serializer.type is json") {
                    $0[dataSerializer] == .json
                },
                .requires("avro.", if: "data.serializer.type is avro") {
                    $0[dataSerializer] == .avro
                },
                .requires(schemaName.name, if: "serializer.type is avro") {
                    $0[serializer] == .avro
                },
            ]))
}

extension PluginDescriptor {
    fileprivate var settingNames: [String] { config.entries.map(\.name) + (usage?.unlisted ?? []) }
}
