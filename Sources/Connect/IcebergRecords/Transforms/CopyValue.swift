internal import ConnectAPI
internal import ConnectFormats
internal import ConnectorKit

/// The transform that copies a top-level field of the value to a new field.
final class CopyValue: Transformation {
    private static let source = ConfigKey.string("source.field", "The name of the field to copy.")
        .nonEmpty().importance(.high)
    private static let target = ConfigKey.string("target.field", "The name of the new field.")
        .nonEmpty().importance(.high)
    static let plugin = Plugin(
        PluginDescriptor(
            icebergTransform: "CopyValue", "Copies a field of the value.", [source, target]),
        .transformation { CopyValue($0) })

    private let source: String
    private let target: String
    private var appender = FieldAppender()

    private init(_ config: Config) { (source, target) = (config[Self.source], config[Self.target]) }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        let value = record.value.value
        guard !value.isNull else { return record }
        // The appender ignores the schema of a field that it adds to a schemaless map.
        let schema = try value.struct?.schema.requireField(source).schema ?? .optionalString
        var result = record
        result.value = try appender.append(
            [(target, schema, value[field: source] ?? .null)], to: value, for: "CopyValue")
        return result
    }
}
