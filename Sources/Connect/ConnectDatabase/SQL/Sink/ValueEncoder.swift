internal import ConnectAPI
internal import SQLClient
internal import TextFormats

/// An encoder that maps Connect schemas to SQL column types, and Connect values to statement parameters.
struct ValueEncoder {
    /// The multiplier and the divisor that convert each of Debezium's time types to microseconds.
    private static let debeziumUnits: [String: (multiplier: Int128, divisor: Int128)] = [
        "io.debezium.time.Date": (86_400_000_000, 1), "io.debezium.time.Time": (1_000, 1),
        "io.debezium.time.Timestamp": (1_000, 1), "io.debezium.time.MicroTime": (1, 1),
        "io.debezium.time.MicroTimestamp": (1, 1), "io.debezium.time.NanoTime": (1, 1_000),
        "io.debezium.time.NanoTimestamp": (1, 1_000),
    ]
    private static let isoDateSchemas: [String?] = [
        zonedTimestamp, "io.debezium.time.IsoDate", "io.debezium.time.IsoTimestamp",
    ]
    private static let variableScaleDecimal = "io.debezium.data.VariableScaleDecimal"
    /// The kind of each PostgreSQL date or time type, by type name. Array elements of these types are encoded by kind.
    private static let elementKinds: [String: SQLColumn.Kind] = [
        "date": .date, "time without time zone": .time, "timestamp without time zone": .timestamp,
        "timestamp with time zone": .zonedTimestamp,
    ]
    static let json = "io.debezium.data.Json"
    static let zonedTimestamp = "io.debezium.time.ZonedTimestamp"

    let calendar: DatabaseCalendar
    /// True for Debezium's sink, which has its own column types and does not apply the time zone to times of day.
    let isDebeziumSink: Bool
    /// True if the sink shifts dates from UTC to `db.timezone`, as `date.timezone=DB_TIMEZONE` specifies.
    let shiftsDates: Bool

    private var product: SQLProduct { calendar.product }

    /// Returns true if `date.timezone` makes the sink store the day before the given date.
    func movesToPreviousDay(_ days: Int32) -> Bool {
        shiftsDates && localDate(days).days < calendar.date(ofEpochDay: Int64(days))
    }

    /// Returns the SQL type and the kind of a new column, or nil if the database has no type for the schema.
    func columnType(_ schema: Schema, isKey: Bool) -> (sql: String, kind: SQLColumn.Kind)? {
        func typeNameForDialect(_ postgres: String, _ mariaDB: String, _ sqlite: String) -> String {
            product == .postgres ? postgres : product == .mariaDB ? mariaDB : sqlite
        }
        if isDebeziumSink, let type = debeziumColumnType(schema) { return type }
        let number = SQLColumn.Kind.decimal(precision: 0, scale: 0)
        switch schema.logicalType {
        case .decimal(let scale):
            return (
                typeNameForDialect("DECIMAL", "DECIMAL(65,\(min(max(scale, 0), 30)))", "NUMERIC"),
                number
            )
        case .date:
            return (
                typeNameForDialect("DATE", "DATE", "NUMERIC"), product == .sqlite ? number : .date
            )
        case .time:
            return (
                typeNameForDialect("TIME", "TIME(3)", "NUMERIC"),
                product == .sqlite ? number : .time
            )
        case .timestamp:
            return product == .sqlite
                ? ("NUMERIC", number)
                : (typeNameForDialect("TIMESTAMP", "DATETIME(3)", ""), .timestamp)
        case nil: break
        }
        switch schema.kind {
        case .boolean: return (typeNameForDialect("BOOLEAN", "TINYINT", "INTEGER"), .boolean)
        case .int8: return (typeNameForDialect("SMALLINT", "TINYINT", "INTEGER"), .int8)
        case .int16: return (typeNameForDialect("SMALLINT", "SMALLINT", "INTEGER"), .int16)
        case .int32: return (typeNameForDialect("INT", "INT", "INTEGER"), .int32)
        case .int64: return (typeNameForDialect("BIGINT", "BIGINT", "INTEGER"), .int64)
        case .float32: return (typeNameForDialect("REAL", "FLOAT", "REAL"), .float)
        case .float64: return (typeNameForDialect("DOUBLE PRECISION", "DOUBLE", "REAL"), .double)
        case .string:
            // MariaDB's default collation would merge keys that differ only in case.
            return (
                typeNameForDialect(
                    "TEXT", isKey ? "VARCHAR(256) COLLATE utf8mb4_bin" : "LONGTEXT", "TEXT"), .text
            )
        case .bytes:
            return (
                typeNameForDialect("BYTEA", isKey ? "VARBINARY(1024)" : "LONGBLOB", "BLOB"), .bytes
            )
        case .struct where schema.name == Self.variableScaleDecimal:
            return (typeNameForDialect("DECIMAL", "DECIMAL(65,30)", "NUMERIC"), number)
        case .array where product == .postgres && schema.valueSchema?.kind != .array:
            return schema.valueSchema.flatMap { columnType($0, isKey: false) }.map {
                ($0.sql + "[]", .text)
            }
        case .map where isDebeziumSink && schema.valueSchema?.kind == .string:
            return (typeNameForDialect("HSTORE", "JSON", "TEXT"), .text)
        case .array, .map, .struct: return nil
        }
    }

    /// Converts a value to a statement parameter. Returns nil if a column of the given kind cannot store the value.
    ///
    /// - Parameter typeName: the name of the column's type, which matters only for PostgreSQL.
    func statementParameter(_ value: Value, schema: Schema, kind: SQLColumn.Kind, typeName: String)
        -> SQLValue?
    {
        if product == .postgres,
            let text = Self.postgresText(value, schema: schema, typeName: typeName)
        {
            return .text(text)
        }
        if [.date, .time, .timestamp, .zonedTimestamp].contains(kind) {
            if let infinity = Self.postgresInfinityText(value, schema: schema) {
                return product == .postgres ? .text(infinity) : nil
            }
            if let time = debeziumTime(value, schema: schema, kind: kind) {
                return formatDateTime(time, kind: kind)
            }
        }
        let holdsText = kind == .text || kind == .other
        switch value {
        case .null: return .null
        case .boolean(let flag): return holdsText ? .text(String(flag)) : .integer(flag ? 1 : 0)
        case .int8, .int16, .int32, .int64: return value.integer.map { .integer($0) }
        case .float32(let number): return .double(Double(String(number)) ?? Double(number))
        case .float64(let number): return .double(number)
        case .string(let text): return .text(text)
        // Reject bytes for other PostgreSQL column types, because the server would parse them as that type's binary
        // format.
        case .bytes(let bytes):
            return product != .postgres || kind == .bytes || holdsText ? .bytes(bytes) : nil
        case .decimal(let number): return .text(number.plainText)
        case .date(let days):
            return encodeDateOrTime(SQLDateTime(days: Int64(days)), valueKind: .date, kind: kind)
        case .time(let time):
            return encodeDateOrTime(
                SQLDateTime(milliseconds: Int64(time)), valueKind: .time, kind: kind)
        case .timestamp(let time):
            return encodeDateOrTime(
                SQLDateTime(milliseconds: time), valueKind: .timestamp, kind: kind)
        case .array(let elements):
            return schema.valueSchema.flatMap {
                encodeArray(elements, schema: $0, typeName: typeName)
            }
        case .struct(let contents):
            guard schema.name == Self.variableScaleDecimal,
                case .bytes(let bytes) = contents["value"],
                case .int32(let scale) = contents["scale"]
            else { return nil }
            return BigDecimal(unscaledBytes: bytes, scale: scale).map { .text($0.plainText) }
        case .map: return holdsText ? value.stringMapJSON.map { .text($0.text()) } : nil
        }
    }

    /// Returns a value as SQL text, for the default of a column.
    func sqlLiteral(_ value: SQLValue) -> String {
        if case .bytes(let bytes) = value {
            return product == .postgres
                ? product.literal("\\x" + bytes.hexadecimal) : "x'\(bytes.hexadecimal)'"
        }
        guard let text = value.text else { return "NULL" }
        // A MariaDB text with a backslash is written in hexadecimal. The literal needs CONVERT, because MariaDB
        // corrupts a column default that is a hexadecimal literal with a character set prefix.
        guard product == .mariaDB, text.utf8.contains(UInt8(ascii: "\\")) else {
            return product.literal(text)
        }
        return "(CONVERT(x'\(Array(text.utf8).hexadecimal)' USING utf8mb4))"
    }

    private func debeziumColumnType(_ schema: Schema) -> (sql: String, kind: SQLColumn.Kind)? {
        let prefix = "io.debezium."
        guard product != .sqlite, let name = schema.name, name.hasPrefix(prefix) else { return nil }
        let isPostgres = product == .postgres
        switch name.dropFirst(prefix.count) {
        case "time.Date": return ("DATE", .date)
        case "time.Time", "time.MicroTime", "time.NanoTime": return ("TIME(6)", .time)
        case "time.Timestamp", "time.MicroTimestamp", "time.NanoTimestamp":
            return (isPostgres ? "TIMESTAMP" : "DATETIME(6)", .timestamp)
        case "time.ZonedTimestamp":
            return isPostgres ? ("TIMESTAMPTZ", .zonedTimestamp) : ("DATETIME(6)", .timestamp)
        case "data.Json": return ("JSON", .text)
        case "time.ZonedTime" where isPostgres: return ("TIMETZ", .text)
        case "time.MicroDuration" where isPostgres: return ("INTERVAL", .text)
        case "data.Uuid" where isPostgres: return ("UUID", .text)
        case "data.Ltree" where isPostgres: return ("LTREE", .text)
        case "data.Tsvector" where isPostgres: return ("TSVECTOR", .text)
        case "data.Xml" where isPostgres: return ("XML", .text)
        case "data.Bits" where isPostgres: return ("BIT VARYING", .text)
        default: return nil
        }
    }

    /// Converts Debezium's intervals, ISO 8601 dates, bit strings and hstores to PostgreSQL's text format.
    private static func postgresText(_ value: Value, schema: Schema, typeName: String) -> String? {
        if typeName == "interval", schema.name == "io.debezium.time.MicroDuration" {
            return value.integer.map(PostgresText.interval)
        }
        if case .string(let text) = value, isoDateSchemas.contains(schema.name),
            typeName == "date" || typeName.hasPrefix("timestamp")
        {
            return PostgresText.date(iso8601: text)
        }
        if case .bytes(let bytes) = value, schema.name == "io.debezium.data.Bits",
            typeName.hasPrefix("bit")
        {
            let length = schema.parameter("length").flatMap { UInt16($0) } ?? 1
            return PostgresText.bits(littleEndian: bytes, length: Int(length))
        }
        return typeName.utf8.reversed().starts(with: "hstore".utf8.reversed())
            ? PostgresText.hstore(value) : nil
    }

    /// Returns the text `infinity` or `-infinity` if a date or timestamp encodes that PostgreSQL value, or else nil.
    private static func postgresInfinityText(_ value: Value, schema: Schema) -> String? {
        let number: Int64
        let isMilliseconds: Bool
        switch value {
        case .date(let days): return days == .max ? "infinity" : days == .min ? "-infinity" : nil
        case .int32(let days) where schema.name == "io.debezium.time.Date":
            return postgresInfinityText(.date(days), schema: schema)
        case .timestamp(let time): (number, isMilliseconds) = (time, true)
        case .int64(let time):
            guard let unit = schema.name.flatMap({ debeziumUnits[$0] }) else { return nil }
            (number, isMilliseconds) = (time, unit.multiplier == 1_000)
        default: return nil
        }
        // In its millisecond types, Debezium represents infinity as the JDBC driver's constant divided by 1,000.
        let (positive, negative) = DatabaseCalendar.infinity
        if number >= positive || (isMilliseconds && number == positive / 1_000) {
            return "infinity"
        }
        return number <= negative || (isMilliseconds && number == negative / 1_000)
            ? "-infinity" : nil
    }

    /// Encodes a date, time or timestamp. A numeric column receives the number of milliseconds since 1970.
    private func encodeDateOrTime(
        _ time: SQLDateTime, valueKind: SQLColumn.Kind, kind: SQLColumn.Kind
    )
        -> SQLValue
    {
        if case .decimal = kind { return .integer(time.epochMilliseconds) }
        guard kind != .int64 else { return .integer(time.epochMilliseconds) }
        if valueKind == .date {
            let date = formatDateTime(localDate(Int32(clamping: time.days)), kind: .date)
            return kind == .year ? .text(String((date.text ?? "").prefix(4))) : date
        }
        guard valueKind == .time else {
            return formatDateTime(calendar.localDateTime(time, for: kind), kind: .timestamp)
        }
        let keepsUTC = isDebeziumSink || !calendar.holdsLocalTime(kind)
        return formatDateTime(
            keepsUTC ? time : calendar.convertTimeOfDay(time, toUTC: false), kind: .time)
    }

    private func localDate(_ days: Int32) -> SQLDateTime {
        shiftsDates
            ? calendar.localDateTime(SQLDateTime(days: Int64(days)), for: .date)
            : SQLDateTime(days: calendar.date(ofEpochDay: Int64(days)))
    }

    private func formatDateTime(_ time: SQLDateTime, kind: SQLColumn.Kind) -> SQLValue {
        guard kind != .time || time != SQLDateTime(days: 1) else { return .text("24:00:00") }
        return .text(time.sqlText(hasDate: kind != .time, hasTime: kind != .date))
    }

    /// Decodes Debezium's numeric dates and times, which are local times. For MariaDB, this method also parses zoned
    /// timestamps, because that server does not accept their ISO 8601 format.
    private func debeziumTime(_ value: Value, schema: Schema, kind: SQLColumn.Kind) -> SQLDateTime?
    {
        if product == .mariaDB, schema.name == Self.zonedTimestamp {
            let instant = value.string.flatMap { SQLDateTime(timestamp: Array($0.utf8)[...]) }
            let zone = DatabaseCalendar(zone: calendar.zone, isLegacy: false, product: product)
            return kind == .zonedTimestamp
                ? instant : instant.map { zone.localDateTime($0, for: kind) }
        }
        guard let unit = schema.name.flatMap({ Self.debeziumUnits[$0] }), let number = value.integer
        else { return nil }
        let (days, rest) = (Int128(number) * unit.multiplier / unit.divisor).quotientAndRemainder(
            dividingBy: 86_400_000_000)
        return Int32(exactly: days).map { SQLDateTime(days: Int64($0), microseconds: Int64(rest)) }
    }

    private func encodeArray(_ elements: [Value], schema: Schema, typeName: String) -> SQLValue? {
        let elementType = typeName.hasSuffix("[]") ? String(typeName.dropLast(2)) : ""
        guard product == .postgres, schema.kind != .array,
            let kind = Self.elementKinds[elementType] ?? columnType(schema, isKey: false)?.kind
        else { return nil }
        var items: [String?] = []
        for element in elements {
            switch statementParameter(element, schema: schema, kind: kind, typeName: elementType) {
            case nil: return nil
            case .bytes(let bytes): items.append("\\x" + bytes.hexadecimal)
            case let value?: items.append(value.text)
            }
        }
        return .text(PostgresText.array(items))
    }
}
