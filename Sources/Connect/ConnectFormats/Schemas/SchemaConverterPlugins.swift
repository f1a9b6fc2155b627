public import ConnectAPI

/// The converters that use a schema registry.
public enum SchemaConverterPlugins {
    public static var all: [Plugin] {
        [
            Plugin(
                AvroFormat.descriptor,
                .converter { config, isKey throws(ConnectError) in
                    try RegistryConverter(AvroFormat(config), config: config, isKey: isKey)
                }),
            Plugin(
                ProtobufFormat.descriptor,
                .converter { config, isKey throws(ConnectError) in
                    try RegistryConverter(ProtobufFormat(config), config: config, isKey: isKey)
                }),
            Plugin(
                JSONSchemaFormat.descriptor,
                .converter { config, isKey throws(ConnectError) in
                    try RegistryConverter(JSONSchemaFormat(config), config: config, isKey: isKey)
                }),
        ]
    }
}
