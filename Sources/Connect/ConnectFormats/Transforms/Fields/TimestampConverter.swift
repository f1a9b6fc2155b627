internal import ConnectAPI
internal import TimeFormats

/// The transform that converts between Unix times, formatted text and the logical types for dates and times, in UTC.
struct TimestampConverter: KeyOrValueTransformation {
    private enum TargetType: String, CaseIterable {
        case string, unix
        case date = "Date"
        case time = "Time"
        case timestamp = "Timestamp"

        func schema(replacing original: Schema) -> Schema {
            let required: Schema =
                switch self {
                case .string: .string
                case .unix: .int64
                case .date: .date
                case .time: .time
                case .timestamp: .timestamp
                }
            return original.isOptional ? required.optional() : required
        }
    }

    private enum UnixTimePrecision: String, CaseIterable {
        case seconds, milliseconds, microseconds, nanoseconds

        var unitsPerSecond: Int128 {
            switch self {
            case .seconds: 1
            case .milliseconds: 1_000
            case .microseconds: 1_000_000
            case .nanoseconds: 1_000_000_000
            }
        }

        /// Converts a time to another unit. Like Java's `TimeUnit`, this method rounds towards zero and saturates.
        func convert(_ time: Int64, to other: UnixTimePrecision) -> Int64 {
            Int64(clamping: Int128(time) * other.unitsPerSecond / unitsPerSecond)
        }
    }

    private static let field = ConfigKey.string(
        "field", default: "", "The field to convert. If empty, the whole key or value is converted."
    )
    private static let target = ConfigKey<TargetType>.choice(
        "target.type", "The type to which the transform converts the timestamp."
    )
    .importance(.high)
    private static let format = ConfigKey.string(
        "format", default: "", "The SimpleDateFormat pattern of text that is read or written."
    ).map { pattern throws(InvalidValue) in pattern.isEmpty ? nil : try DateFormat(setting: pattern)
    }
    private static let precision = ConfigKey<UnixTimePrecision>.choice(
        "unix.precision", default: .milliseconds,
        "The unit of Unix times that are read or written (KIP-808).")
    static let descriptor = PluginDescriptor(
        transform: "TimestampConverter", "Converts between representations of time.",
        [field, target, format, precision, ConfigKey.replacesNull])

    private let field: String
    private let target: TargetType
    private let format: DateFormat?
    private let precision: UnixTimePrecision
    private let replacesNull: Bool
    private var schemas = SchemaCache<Schema>()

    init(_ config: Config) throws(ConnectError) {
        (field, target, format) = (config[Self.field], config[Self.target], config[Self.format])
        (precision, replacesNull) = (config[Self.precision], config[.replacesNull])
        guard target != .string || format != nil else {
            throw ConnectError(
                .config, "TimestampConverter needs the setting 'format' if target.type is string.")
        }
    }

    mutating func apply(to data: SchemaAndValue, in record: inout ConnectRecord)
        throws(ConnectError) -> SchemaAndValue
    {
        guard let original = data.value.struct?.schema ?? data.schema else {
            if field.isEmpty || data.value.isNull {
                return SchemaAndValue(nil, try convertTimestamp(data.value))
            }
            var entries = try data.value.requireMap(for: "TimestampConverter")
            entries[field] = try convertTimestamp(entries[field] ?? .null)
            return SchemaAndValue(nil, .map(entries))
        }
        if field.isEmpty { try Self.requireTemporalSchema(original) }
        let schema = try schemas.entry(for: original) { [field, target] original in
            if field.isEmpty { return target.schema(replacing: original) }
            var builder = SchemaBuilder(.struct, metadataOf: original)
            builder.isOptional = original.isOptional
            for each in original.fields {
                builder.addField(
                    each.name,
                    each.name == field ? target.schema(replacing: each.schema) : each.schema)
            }
            return builder.build()
        }
        if field.isEmpty || data.value.isNull {
            return SchemaAndValue(schema, try convertTimestamp(data.value))
        }
        var values = try data.value.requireStruct(for: "TimestampConverter").values(
            replacingNull: replacesNull)
        if let source = original.field(field) {
            try Self.requireTemporalSchema(source.schema)
            values[source.index] = try convertTimestamp(values[source.index])
        }
        return SchemaAndValue(Struct(schema, values: values))
    }

    /// Rejects a schema that cannot hold a time, even if the value is null.
    private static func requireTemporalSchema(_ schema: Schema) throws(ConnectError) {
        if schema.kind == .string || schema.kind == .int64 || schema.logicalType?.kind == .int32 {
            return
        }
        throw ConnectError(
            .data,
            "TimestampConverter needs an int64, a string, a date or a time, but the schema is \(schema).",
            remedy: "Check the setting 'field', or convert the value with Cast first.")
    }

    private func convertTimestamp(_ value: Value) throws(ConnectError) -> Value {
        if value.isNull { return value }
        let millis = try epochMilliseconds(of: value)
        switch target {
        case .string: return format.map { .string($0.format(millis)) } ?? .null
        case .unix: return .int64(UnixTimePrecision.milliseconds.convert(millis, to: precision))
        case .time: return .time(Int32(millis.floorModulo(.millisPerDay)))
        case .timestamp: return .timestamp(millis)
        case .date:
            guard let days = Int32(exactly: millis.floorDivided(by: .millisPerDay)) else {
                throw ConnectError(
                    .data, "The timestamp is outside the range that a Connect date can represent.",
                    remedy: "Check unix.precision.")
            }
            return .date(days)
        }
    }

    private func epochMilliseconds(of value: Value) throws(ConnectError) -> Int64 {
        if let millis = value.epochMillis { return millis }
        if case .int64(let time) = value { return precision.convert(time, to: .milliseconds) }
        guard let text = value.string else {
            throw value.unsupportedTypeError(
                by: "TimestampConverter", expected: "an int64, a string, a date or a time")
        }
        guard let millis = format?.parse(text) else {
            throw ConnectError(
                .data,
                "TimestampConverter cannot parse the text with the pattern '\(format?.pattern ?? "")'.",
                remedy: "Change the setting 'format' so that it matches the text.")
        }
        return millis
    }
}
