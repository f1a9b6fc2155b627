package import ConnectAPI
package import SchemaFormats

/// A converter from the values of one Avro type to Connect values, with the default settings of `AvroConverter`. The
/// converter needs no schema registry.
package struct AvroValueConverter {
    private let reader: AvroReader

    /// Throws if the type has no Connect equivalent, for example because the type is recursive.
    package init(for type: AvroTypeID, in schema: AvroSchema) throws(ConnectError) {
        var builder = AvroReaderBuilder(
            schema, options: AvroOptions(writesMetadata: true, isEnhanced: false))
        reader = try builder.reader(for: type)
    }

    /// Converts a value, which must be valid for the converter's type.
    package func convert(_ value: AvroValue) throws(ConnectError) -> SchemaAndValue {
        var expansion = ValueExpansionLimit(payloadSize: 0)
        return SchemaAndValue(reader.schema, try reader.connectValue(value, &expansion))
    }
}
