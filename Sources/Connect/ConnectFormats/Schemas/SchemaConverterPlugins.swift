public import ConnectAPI

/// The converters that use a schema registry.
public enum SchemaConverterPlugins {
    public static var all: [Plugin] {
        [AvroFormat.plugin, ProtobufFormat.plugin, JSONSchemaFormat.plugin]
    }
}

extension RegistryFormat {
    fileprivate static var plugin: Plugin {
        Plugin(
            descriptor,
            .converter { config, isKey throws(ConnectError) in
                try RegistryConverter(Self(config), config: config, isKey: isKey)
            })
    }
}
