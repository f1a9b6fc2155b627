internal import ConnectAPI

/// The transform that converts fields, or the whole key or value, to another primitive type.
struct Cast: KeyOrValueTransformation {
    private enum CastTarget {
        case whole(Schema.Kind)
        case fields([(name: String, kind: Schema.Kind)])
    }

    private static let spec = ConfigKey.list(
        "spec",
        "The casts, as field:type pairs or as one type for the whole value. The types are int8, int16, int32, int64, "
            + "float32, float64, boolean and string."
    ).nonEmpty().importance(.high).map { items throws(InvalidValue) in
        try parseCastTarget(of: items)
    }
    static let descriptor = PluginDescriptor(
        transform: "Cast", "Converts values to another primitive type.",
        [spec, ConfigKey.replacesNull])

    private let target: CastTarget
    private let replacesNull: Bool
    private var plans = SchemaCache<(schema: Schema, casts: [(field: Field, kind: Schema.Kind)])>()

    init(_ config: Config) {
        target = config[Self.spec]
        replacesNull = config[.replacesNull]
    }

    private static func parseCastTarget(of items: [String]) throws(InvalidValue) -> CastTarget {
        var fields: [(name: String, kind: Schema.Kind)] = []
        for parts in items.map({
            $0.split(separator: ":", omittingEmptySubsequences: false).map(\.trimmedAsInJava)
        }) {
            guard parts.count <= 2,
                let kind = Schema.Kind(rawValue: parts[parts.count - 1].lowercased()),
                kind.isPrimitive, kind != .bytes
            else { throw InvalidValue("Each cast must name a numeric type, boolean or string.") }
            if parts.count == 1 {
                guard items.count == 1 else {
                    throw InvalidValue(
                        "A cast of the whole value cannot be combined with other casts.")
                }
                return .whole(kind)
            }
            fields = fields.filter { $0.name != parts[0] } + [(parts[0], kind)]
        }
        return .fields(fields)
    }

    mutating func apply(to data: SchemaAndValue, in record: inout ConnectRecord)
        throws(ConnectError) -> SchemaAndValue
    {
        if data.value.isNull { return data }
        switch (target, data.schema) {
        case (.whole(let kind), nil):
            return SchemaAndValue(nil, try Self.cast(data.value, to: kind))
        case (.whole(let kind), let schema?):
            let plan = try plans.entry(for: schema) { schema throws(ConnectError) in
                // The new schema omits the name of a logical type, because the cast value no longer has that type.
                let builder =
                    schema.logicalType == nil
                    ? SchemaBuilder(kind, metadataOf: schema) : SchemaBuilder(kind)
                return (try Self.buildSchema(builder, replacing: schema), [])
            }
            return SchemaAndValue(plan.schema, try Self.cast(data.value, to: kind))
        case (.fields(let casts), nil):
            var entries = try data.value.requireMap(for: "Cast")
            for (name, kind) in casts {
                entries[name] = try Self.cast(entries[name] ?? .null, to: kind, field: name)
            }
            return SchemaAndValue(nil, .map(entries))
        case (.fields(let casts), _?):
            let contents = try data.value.requireStruct(for: "Cast")
            let plan = try plans.entry(for: contents.schema) { schema throws(ConnectError) in
                var builder = SchemaBuilder(.struct, metadataOf: schema)
                builder.isOptional = schema.isOptional
                for field in schema.fields {
                    let kind = casts.first { $0.name == field.name }?.kind
                    let cast = try kind.map { kind throws(ConnectError) in
                        try Self.buildSchema(SchemaBuilder(kind), replacing: field.schema)
                    }
                    builder.addField(field.name, cast ?? field.schema)
                }
                return (
                    builder.build(),
                    casts.compactMap { cast in schema.field(cast.name).map { ($0, cast.kind) } }
                )
            }
            var values = contents.values(replacingNull: replacesNull)
            for (field, kind) in plan.casts {
                values[field.index] = try Self.cast(
                    values[field.index], to: kind, field: field.name)
            }
            return SchemaAndValue(Struct(plan.schema, values: values))
        }
    }

    private static func buildSchema(_ builder: SchemaBuilder, replacing original: Schema)
        throws(ConnectError) -> Schema
    {
        var builder = builder
        builder.isOptional = original.isOptional
        builder.defaultValue = try cast(original.defaultValue, to: builder.kind)
        return builder.build()
    }

    private static func cast(_ value: Value, to kind: Schema.Kind, field: String? = nil)
        throws(ConnectError) -> Value
    {
        if let result = convertedValue(value, to: kind) { return result }
        let error = ConnectError(
            .data, "Cast cannot convert this \(value.typeName) to \(kind.rawValue).")
        throw field.map(error.inField) ?? error
    }

    private static func convertedValue(_ value: Value, to kind: Schema.Kind) -> Value? {
        if value.isNull { return value }
        if kind == .string {
            return value.kind?.isPrimitive == true ? .string(value.literalText) : nil
        }
        let number: Value
        switch value {
        case .string(let text): return parsePrimitive(text, as: kind)
        case .boolean(let flag): number = .int8(flag ? 1 : 0)
        case .date(let count), .time(let count): number = .int32(count)
        case .timestamp(let millis): number = .int64(millis)
        case .int8, .int16, .int32, .int64, .float32, .float64, .decimal: number = value
        case .null, .bytes, .array, .map, .struct: return nil
        }
        return kind == .boolean
            ? .boolean(number.convertedNumber(to: .int64) != .int64(0))
            : number.convertedNumber(to: kind)
    }

    /// Parses text as Java's `parseInt`, `parseDouble` and `parseBoolean` do.
    private static func parsePrimitive(_ text: String, as kind: Schema.Kind) -> Value? {
        switch kind {
        case .boolean: return .boolean(text.lowercased() == "true")
        case .int8: return Int8(text).map(Value.int8)
        case .int16: return Int16(text).map(Value.int16)
        case .int32: return Int32(text).map(Value.int32)
        case .int64: return Int64(text).map(Value.int64)
        case .float32, .float64:
            var digits = text.trimmedAsInJava
            if !["NaN", "Infinity", "+Infinity", "-Infinity"].contains(digits) {
                if let suffix = digits.last, "dDfF".contains(suffix) { digits.removeLast() }
                guard digits.utf8.allSatisfy("0123456789+-.eE".utf8.contains) else { return nil }
            }
            return kind == .float32
                ? Float(digits).map(Value.float32) : Double(digits).map(Value.float64)
        case .string, .bytes, .array, .map, .struct: return nil
        }
    }
}
