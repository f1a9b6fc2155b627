internal import ConnectAPI
internal import ConnectFormats

/// The transform that adds a record's topic, partition, offset and timestamp to its value.
final class KafkaMetadataTransform: Transformation {
    private static let standardFields: [(name: String, schema: Schema)] = [
        ("topic", .string), ("partition", .int32), ("offset", .int64),
        ("timestamp", .optionalInt64),
    ]
    private static let fieldName = ConfigKey.string(
        "field_name", default: "_kafka_metadata",
        "The name of the new struct, or the prefix of the new fields."
    ).nonEmpty()
    private static let isNested = ConfigKey.boolean(
        "nested", default: false, "Whether to add one struct instead of top-level fields.")
    private static let external = ConfigKey.string(
        "external_field", "The name and the value of a further text field, separated by a comma."
    ).map { $0.split(separator: ",", omittingEmptySubsequences: false).map(String.init) }
        .require("The value must have the form name,value.") { $0.count == 2 }.optional()
    static let plugin = Plugin(
        PluginDescriptor(
            icebergTransform: "KafkaMetadataTransform",
            "Adds the record's topic, partition, offset and timestamp to its value.",
            [fieldName, isNested, external]),
        .transformation { config throws(ConnectError) in try KafkaMetadataTransform(config) })

    private let fieldName: String
    private let isNested: Bool
    private let metadataSchema: Schema
    private let externalValues: [Value]
    private var appender = FieldAppender()

    private init(_ config: Config) throws(ConnectError) {
        fieldName = config[Self.fieldName]
        isNested = config[Self.isNested]
        var fields = Self.standardFields
        if let external = config[Self.external] { fields.append((external[0], .string)) }
        externalValues = config[Self.external].map { [.string($0[1])] } ?? []
        let prefix = isNested ? "" : fieldName + "_"
        do {
            metadataSchema = try SchemaBuilder(.struct).build(
                adding: fields.map { (prefix + $0.name, $0.schema) })
        } catch { throw ConnectError(.config, error.message, remedy: error.remedy) }
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        let value = record.value.value
        guard !value.isNull else { return record }
        guard let partition = record.partition, let offset = record.offset else {
            throw ConnectError(
                .data, "KafkaMetadataTransform received a record without an offset.",
                remedy: "Use this transform only in a sink connector.")
        }
        let values: [Value] =
            [
                .string(record.topic), .int32(partition), .int64(offset),
                record.timestamp.map(Value.int64) ?? .null,
            ]
            + externalValues
        var fields: [FieldAppender.NewField] = zip(metadataSchema.fields, values).map {
            ($0.name, $0.schema, $1)
        }
        if isNested {
            let nested: Value =
                value.struct == nil
                ? .map(fields.map { MapEntry($0.name, $0.value) })
                : .struct(Struct(metadataSchema, values: values))
            fields = [(fieldName, metadataSchema, nested)]
        }
        var result = record
        result.value = try appender.append(fields, to: value, for: "KafkaMetadataTransform")
        return result
    }
}
