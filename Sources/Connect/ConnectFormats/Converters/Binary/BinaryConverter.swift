internal import ConnectAPI

/// The converter for one primitive type: raw bytes, a boolean as one byte, or a big-endian number.
final class BinaryConverter: Converter, HeaderConverter {
    static var variants: [(PluginDescriptor, Schema)] {
        let schemas: KeyValuePairs<String, Schema> = [
            "ByteArray": .optionalBytes, "Boolean": .optionalBoolean, "Short": .optionalInt16,
            "Integer": .optionalInt32, "Long": .optionalInt64, "Float": .optionalFloat32,
            "Double": .optionalFloat64,
        ]
        return schemas.map { name, schema in
            let summary = "Converts \(schema.kind.rawValue) values to and from their binary form."
            let className = "org.apache.kafka.connect.converters.\(name)Converter"
            return (
                PluginDescriptor(className: className, summary: summary, usage: SettingUsage()),
                schema
            )
        }
    }

    private let schema: Schema

    init(schema: Schema) { self.schema = schema }

    func encode(_ data: SchemaAndValue, topic: String) throws(ConnectError) -> [UInt8]? {
        switch (data.value, schema.kind) {
        case (.null, _): return nil
        case (.bytes(let bytes), .bytes): return bytes
        case (.boolean(let flag), .boolean): return [flag ? 1 : 0]
        case (.int16(let number), .int16): return Self.bigEndianBytes(of: number)
        case (.int32(let number), .int32): return Self.bigEndianBytes(of: number)
        case (.int64(let number), .int64): return Self.bigEndianBytes(of: number)
        case (.float32(let number), .float32): return Self.bigEndianBytes(of: number.bitPattern)
        case (.float64(let number), .float64): return Self.bigEndianBytes(of: number.bitPattern)
        default:
            throw ConnectError(
                .data,
                "The converter for \(schema) received a value of the type \(data.value.typeName).",
                remedy: "Use another converter, or convert the value with a transform.")
        }
    }

    func decode(_ bytes: [UInt8]?, topic: String) throws(ConnectError) -> SchemaAndValue {
        guard let bytes else { return SchemaAndValue(schema, .null) }
        let bits = bytes.prefix(8).reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
        let value: Value
        switch (schema.kind, bytes.count) {
        case (.bytes, _): value = .bytes(bytes)
        case (.boolean, 1) where bits <= 1: value = .boolean(bits == 1)
        case (.int16, 2): value = .int16(Int16(truncatingIfNeeded: bits))
        case (.int32, 4): value = .int32(Int32(truncatingIfNeeded: bits))
        case (.int64, 8): value = .int64(Int64(bitPattern: bits))
        case (.float32, 4): value = .float32(Float(bitPattern: UInt32(bits)))
        case (.float64, 8): value = .float64(Double(bitPattern: bits))
        default:
            throw ConnectError(
                .data, "The \(bytes.count) bytes of the record are not a valid \(schema).",
                remedy: "Use the converter that matches the topic's format.")
        }
        return SchemaAndValue(schema, value)
    }

    private static func bigEndianBytes<Number: FixedWidthInteger>(of number: Number) -> [UInt8] {
        stride(from: Number.bitWidth - 8, through: 0, by: -8).map {
            UInt8(truncatingIfNeeded: number >> $0)
        }
    }
}
