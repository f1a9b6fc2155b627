internal import Bytes
package import ConnectAPI
internal import TextFormats

/// The writer of values and schemas as JSON. It checks each value against its schema as it writes.
struct JSONValueEncoder {
    let writesDecimalsAsNumbers: Bool
    let nulls: NullReplacement

    /// Writes a value. `layout` is nil for a value without a schema.
    func write(_ value: Value, _ layout: JSONLayout?, to writer: inout ByteWriter)
        throws(ConnectError)
    {
        @inline(__always) func requireSchemaKind(_ kind: Schema.Kind) throws(ConnectError) {
            guard let schema = layout?.schema else { return }
            guard schema.kind == kind, case .none = schema.logicalType else {
                throw Self.schemaMismatchError(value, schema)
            }
        }
        switch value {
        case .null: try writeNull(layout, to: &writer)
        case .boolean(let flag):
            try requireSchemaKind(.boolean)
            writer.utf8(flag ? "true" : "false")
        case .int8(let number):
            try requireSchemaKind(.int8)
            writer.writeJSONInteger(Int64(number))
        case .int16(let number):
            try requireSchemaKind(.int16)
            writer.writeJSONInteger(Int64(number))
        case .int32(let number):
            try requireSchemaKind(.int32)
            writer.writeJSONInteger(Int64(number))
        case .int64(let number):
            try requireSchemaKind(.int64)
            writer.writeJSONInteger(number)
        case .float32(let number):
            try requireSchemaKind(.float32)
            writer.writeJSONFloat(number.javaText, isFinite: number.isFinite)
        case .float64(let number):
            try requireSchemaKind(.float64)
            writer.writeJSONFloat(number.javaText, isFinite: number.isFinite)
        case .string(let text):
            try requireSchemaKind(.string)
            writer.writeJSONString(text)
        case .bytes(let bytes):
            try requireSchemaKind(.bytes)
            writer.writeJSONBase64(bytes)
        case .array(let elements):
            try requireSchemaKind(.array)
            try writeArray(elements, layout?.element, to: &writer)
        case .map(let entries):
            try requireSchemaKind(.map)
            try writeMap(entries, layout, to: &writer)
        case .struct(let contents): try writeStruct(contents, layout, to: &writer)
        case .decimal, .date, .time, .timestamp:
            try writeLogical(value, layout?.schema, to: &writer)
        }
    }

    private func writeNull(_ layout: JSONLayout?, to writer: inout ByteWriter) throws(ConnectError)
    {
        if let schema = layout?.schema {
            let replacement = nulls.valueForWrittenNull(of: schema)
            if !replacement.isNull { return try write(replacement, layout, to: &writer) }
            guard schema.isOptional else {
                throw ConnectError(.data, "A value is null, but its schema \(schema) is required.")
            }
        }
        writer.utf8("null")
    }

    private func writeLogical(_ value: Value, _ schema: Schema?, to writer: inout ByteWriter)
        throws(ConnectError)
    {
        switch (value, schema?.logicalType) {
        case (.date(let number), .date), (.time(let number), .time):
            writer.writeJSONInteger(Int64(number))
        case (.timestamp(let number), .timestamp): writer.writeJSONInteger(number)
        case (.decimal(let number), .decimal) where writesDecimalsAsNumbers,
            (.decimal(let number), nil) where schema == nil:
            writer.utf8(number.description)
        case (.decimal(let number), .decimal(let scale)):
            guard number.scale == scale else {
                throw ConnectError(
                    .data,
                    "A decimal has the scale \(number.scale), but its schema requires the scale \(scale)."
                )
            }
            writer.writeJSONBase64(number.unscaledBytes)
        default: throw Self.schemaMismatchError(value, schema)
        }
    }

    private func writeArray(
        _ elements: [Value], _ layout: JSONLayout?, to writer: inout ByteWriter
    ) throws(ConnectError) {
        writer.writeASCII("[")
        for index in elements.indices {
            if index > 0 { writer.writeASCII(",") }
            try write(elements[index], layout, to: &writer)
        }
        writer.writeASCII("]")
    }

    /// Writes a map with string keys as an object, and any other map as an array of pairs.
    private func writeMap(_ entries: [MapEntry], _ layout: JSONLayout?, to writer: inout ByteWriter)
        throws(ConnectError)
    {
        let isObject =
            layout.map { $0.key?.schema.kind == .string }
            ?? entries.allSatisfy { $0.key.kind == .string }
        writer.writeASCII(isObject ? "{" : "[")
        for (index, entry) in entries.enumerated() {
            if index > 0 { writer.writeASCII(",") }
            if !isObject { writer.writeASCII("[") }
            try write(
                isObject && entry.key.isNull ? .string("null") : entry.key, layout?.key, to: &writer
            )
            writer.writeASCII(isObject ? ":" : ",")
            try write(entry.value, layout?.element, to: &writer)
            if !isObject { writer.writeASCII("]") }
        }
        writer.writeASCII(isObject ? "}" : "]")
    }

    private func writeStruct(_ contents: Struct, _ layout: JSONLayout?, to writer: inout ByteWriter)
        throws(ConnectError)
    {
        // Compare only the fields, because a struct that is a default value has a schema without that default.
        guard let layout, contents.values.count == layout.fields.count,
            layout.hasFields(of: contents.schema)
        else { throw Self.schemaMismatchError(.struct(contents), layout?.schema) }
        writer.writeASCII("{")
        for index in layout.fields.indices {
            writer.bytes(layout.fields[index].prefix)
            do {
                if contents.values[index].isNull {
                    let value = nulls.valueForNull(
                        in: layout.schema.fields[index], of: layout.schema)
                    try write(value, layout.fields[index].layout, to: &writer)
                } else {
                    try write(contents.values[index], layout.fields[index].layout, to: &writer)
                }
            } catch {
                throw error.inField(layout.schema.fields[index].name)
            }
        }
        writer.writeASCII("}")
    }

    private static func schemaMismatchError(_ value: Value, _ schema: Schema?) -> ConnectError {
        let expected =
            schema.map { "does not match its schema \($0)" } ?? "cannot be written without a schema"
        return ConnectError(.data, "A value of the type \(value.typeName) \(expected).")
    }
}

extension JSONValueEncoder {
    func envelope(for schema: Schema) throws(ConnectError) -> [UInt8] {
        var writer = ByteWriter()
        try write(schema, after: #"{"schema":"#, to: &writer)
        writer.utf8(#","payload":"#)
        return writer.finish().array
    }

    private func write(
        _ schema: Schema, after prefix: String, field: String? = nil, to writer: inout ByteWriter
    ) throws(ConnectError) {
        writer.utf8("\(prefix){\"type\":\"\(schema.kind.jsonName)\"")
        if let keys = schema.keySchema { try write(keys, after: #","keys":"#, to: &writer) }
        if let values = schema.valueSchema {
            try write(
                values, after: schema.kind == .map ? #","values":"# : #","items":"#, to: &writer)
        }
        if schema.kind == .struct {
            writer.utf8(#","fields":["#)
            for field in schema.fields {
                try write(
                    field.schema, after: field.index > 0 ? "," : "", field: field.name, to: &writer)
            }
            writer.writeASCII("]")
        }
        let parameters = schema.parameters.map { MapEntry($0.name, .string($0.value)) }
        let members: KeyValuePairs<String, Value?> = [
            "optional": .boolean(schema.isOptional), "name": schema.name.map(Value.string),
            "version": schema.version.map(Value.int32), "doc": schema.doc.map(Value.string),
            "parameters": parameters.isEmpty ? nil : .map(parameters),
            "default": schema.defaultValue.isNull ? nil : schema.defaultValue,
            "field": field.map(Value.string),
        ]
        for case (let name, let value?) in members {
            writer.utf8(",\"\(name)\":")
            try write(value, name == "default" ? JSONLayout(schema) : nil, to: &writer)
        }
        writer.writeASCII("}")
    }
}

extension ConnectError {
    package func inField(_ name: String) -> ConnectError {
        ConnectError(kind, "Field '\(name)': \(message)", remedy: remedy)
    }
}
