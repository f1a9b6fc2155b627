internal import ConnectAPI

/// The schema of a value in a record, and the meaning that the schema's name gives to the value.
struct SourceType {
    enum TimeUnit { case milliseconds, microseconds, nanoseconds }

    enum Meaning: Equatable {
        case plain, uuid, variableScaleDecimal, date
        /// A time of day. The unit applies if the value is a number.
        case time(TimeUnit)
        case timestamp(TimeUnit)
        /// A timestamp with a time zone.
        case instant(TimeUnit)
    }

    private static let meanings: [String: Meaning] = [
        "uuid": .uuid,
        LogicalType.date.schemaName: .date,
        LogicalType.time.schemaName: .time(.milliseconds),
        LogicalType.timestamp.schemaName: .instant(.milliseconds),
        "io.debezium.data.VariableScaleDecimal": .variableScaleDecimal,
        "io.debezium.time.Date": .date,
        "io.debezium.time.IsoDate": .date,
        "io.debezium.time.Time": .time(.milliseconds),
        "io.debezium.time.MicroTime": .time(.microseconds),
        "io.debezium.time.NanoTime": .time(.nanoseconds),
        "io.debezium.time.IsoTime": .time(.microseconds),
        "io.debezium.time.ZonedTime": .time(.microseconds),
        "io.debezium.time.Timestamp": .timestamp(.milliseconds),
        "io.debezium.time.MicroTimestamp": .timestamp(.microseconds),
        "io.debezium.time.NanoTimestamp": .timestamp(.nanoseconds),
        "io.debezium.time.IsoTimestamp": .timestamp(.microseconds),
        "io.debezium.time.ZonedTimestamp": .instant(.microseconds),
        // The Avro and Protobuf converters use these names with `exact.values=true`.
        "time-micros": .time(.microseconds),
        "timestamp-micros": .instant(.microseconds),
        "timestamp-nanos": .instant(.nanoseconds),
        "local-timestamp-millis": .timestamp(.milliseconds),
        "local-timestamp-micros": .timestamp(.microseconds),
        "local-timestamp-nanos": .timestamp(.nanoseconds),
    ]

    let schema: Schema?
    let meaning: Meaning

    init(_ schema: Schema?) {
        self.schema = schema
        let named = schema?.name.flatMap { Self.meanings[$0] } ?? .plain
        meaning = named == .uuid && schema?.kind != .string ? .plain : named
    }
}
