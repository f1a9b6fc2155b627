internal import Bytes
internal import ConnectAPI
internal import ConnectWorker

/// The binary form of a value whose schema the reader knows.
///
/// An optional value starts with a byte that is 0 for null. Integers, times and lengths are zigzag varints, a
/// floating-point number has its bits, a decimal has its scale and its unscaled bytes, and a struct has its fields.
struct CompactValue {
    static let malformed = ConnectError(.data, "The record was not written by this copy.")
    private static let sourceBytesMax = 4 << 10

    /// The latest field `source` of a change event, and its bytes. The rows of a snapshot share this field, which has
    /// more values than most rows.
    private var latestSource: (schema: Schema, value: Struct, bytes: SharedBytes)?

    mutating func write(_ value: Value, as schema: Schema, to writer: inout ByteWriter)
        throws(ConnectError)
    {
        if schema.isOptional {
            writer.bool(!value.isNull)
            if value.isNull { return }
        } else if value.isNull, !schema.defaultValue.isNull {
            return try write(schema.defaultValue, as: schema, to: &writer)
        }
        guard value.kind == schema.kind, (value.logicalType == nil) == (schema.logicalType == nil)
        else {
            throw ConnectError(
                .data, "A value of the type \(value.typeName) does not fit \(schema).")
        }
        switch value {
        case .null: break
        case .boolean(let flag): writer.bool(flag)
        case .int8, .int16, .int32, .int64: writer.varlong(value.integer ?? 0)
        case .date(let number), .time(let number): writer.varlong(Int64(number))
        case .timestamp(let number): writer.varlong(number)
        case .float32(let number): writer.uint32(number.bitPattern)
        case .float64(let number): writer.float64(number)
        case .string(let text):
            writer.varlong(Int64(text.utf8.count))
            writer.utf8(text)
        case .bytes(let bytes): write(bytes, to: &writer)
        case .decimal(let number):
            writer.varlong(Int64(number.scale))
            write(number.unscaledBytes, to: &writer)
        case .array(let elements):
            writer.varlong(Int64(elements.count))
            for element in elements {
                try write(element, as: part(schema.valueSchema), to: &writer)
            }
        case .map(let entries):
            writer.varlong(Int64(entries.count))
            for entry in entries {
                try write(entry.key, as: part(schema.keySchema), to: &writer)
                try write(entry.value, as: part(schema.valueSchema), to: &writer)
            }
        case .struct(let contents):
            guard contents.values.count == schema.fields.count else {
                throw ConnectError(.data, "A struct does not have the fields of \(schema).")
            }
            for index in contents.values.indices {
                if case .struct(let source) = contents.values[index],
                    schema.fields[index].name == "source"
                {
                    try write(source: source, as: schema.fields[index].schema, to: &writer)
                } else {
                    try write(contents.values[index], as: schema.fields[index].schema, to: &writer)
                }
            }
        }
    }

    private mutating func write(source: Struct, as schema: Schema, to writer: inout ByteWriter)
        throws(ConnectError)
    {
        if let latestSource, latestSource.schema === schema,
            latestSource.value.values.sharesStorage(with: source.values)
        {
            return writer.bytes(latestSource.bytes)
        }
        var own = ByteWriter()
        try write(.struct(source), as: schema, to: &own)
        let bytes = own.finish()
        writer.bytes(bytes)
        latestSource = bytes.count <= Self.sourceBytesMax ? (schema, source, bytes) : nil
    }

    private func write(_ bytes: [UInt8], to writer: inout ByteWriter) {
        writer.varlong(Int64(bytes.count))
        writer.bytes(bytes)
    }

    mutating func read(_ schema: Schema, from reader: inout ByteReader) throws -> Value {
        if schema.isOptional, try !reader.bool() { return .null }
        switch schema.logicalType {
        case .date: return .date(try integer(&reader))
        case .time: return .time(try integer(&reader))
        case .timestamp: return .timestamp(try reader.varlong())
        case .decimal:
            let scale: Int32 = try integer(&reader)
            guard let number = BigDecimal(unscaledBytes: try bytes(&reader), scale: scale) else {
                throw Self.malformed
            }
            return .decimal(number)
        case nil: return try readPhysical(schema, from: &reader)
        }
    }

    private mutating func readPhysical(_ schema: Schema, from reader: inout ByteReader) throws
        -> Value
    {
        switch schema.kind {
        case .boolean: .boolean(try reader.bool())
        case .int8: .int8(try integer(&reader))
        case .int16: .int16(try integer(&reader))
        case .int32: .int32(try integer(&reader))
        case .int64: .int64(try reader.varlong())
        case .float32: .float32(Float(bitPattern: try reader.uint32()))
        case .float64: .float64(try reader.float64())
        case .string: .string(try text(&reader))
        case .bytes: .bytes(try bytes(&reader))
        case .array:
            .array(
                try (0..<length(&reader)).map { _ in
                    try read(part(schema.valueSchema), from: &reader)
                })
        case .map:
            .map(
                try (0..<length(&reader)).map { _ in
                    MapEntry(
                        key: try read(part(schema.keySchema), from: &reader),
                        value: try read(part(schema.valueSchema), from: &reader))
                })
        case .struct:
            .struct(
                Struct(
                    schema,
                    values: try schema.fields.map {
                        $0.schema.kind == .struct && $0.name == "source"
                            ? try readSource($0.schema, from: &reader)
                            : try read($0.schema, from: &reader)
                    }))
        }
    }

    private mutating func readSource(_ schema: Schema, from reader: inout ByteReader) throws
        -> Value
    {
        var start = reader
        // No encoding of a schema's values is a prefix of another.
        if let (known, value, bytes) = latestSource, known === schema,
            bytes.count <= reader.remaining
        {
            if try reader.bytes(bytes.count) == bytes { return .struct(value) }
            reader = start
        }
        let value = try read(schema, from: &reader)
        let count = reader.position - start.position
        if let source = value.struct, count <= Self.sourceBytesMax {
            latestSource = (schema, source, try start.bytes(count).detached())
        }
        return value
    }

    private func part(_ schema: Schema?) throws(ConnectError) -> Schema {
        guard let schema else { throw Self.malformed }
        return schema
    }

    private func integer<Number: FixedWidthInteger>(_ reader: inout ByteReader) throws
        -> Number
    {
        guard let number = Number(exactly: try reader.varlong()) else { throw Self.malformed }
        return number
    }

    /// Reads a number of bytes or of elements. Each element of a captured column has at least one byte.
    private func length(_ reader: inout ByteReader) throws -> Int {
        let count: Int = try integer(&reader)
        guard (0...reader.remaining).contains(count) else { throw Self.malformed }
        return count
    }

    private func text(_ reader: inout ByteReader) throws -> String {
        let count = try length(&reader)
        // The writer has stored a `String`, so the bytes are valid. This method is much faster than `string`.
        return try reader.repairedString(count)
    }

    private func bytes(_ reader: inout ByteReader) throws -> [UInt8] {
        let count = try length(&reader)
        return try reader.bytes(count).array
    }
}
