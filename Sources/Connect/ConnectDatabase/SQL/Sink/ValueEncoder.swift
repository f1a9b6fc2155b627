internal import ConnectAPI
internal import SQLClient

/// An encoder that maps Connect schemas to SQL column types, and Connect values to statement parameters.
struct ValueEncoder {
    /// For each of Debezium's temporal types, the fraction that converts a value to microseconds.
    private static let debeziumUnits: [String: (multiplier: Int128, divisor: Int128)] = [
        "io.debezium.time.Date": (86_400_000_000, 1), "io.debezium.time.Time": (1_000, 1),
        "io.debezium.time.Timestamp": (1_000, 1), "io.debezium.time.MicroTime": (1, 1),
        "io.debezium.time.MicroTimestamp": (1, 1), "io.debezium.time.NanoTime": (1, 1_000),
        "io.debezium.time.NanoTimestamp": (1, 1_000),
    ]
    private static let variableScaleDecimal = "io.debezium.data.VariableScaleDecimal"
    /// The numbers with which Debezium represents the timestamps `infinity` and `-infinity`.
    private static let infinities: [Int64: String] = [
        9_223_372_036_825_200_000: "infinity", -9_223_372_036_832_400_000: "-infinity",
    ]
    static let json = "io.debezium.data.Json"

    let database: DatabaseSettings
    /// True if new columns have the SQL types that Debezium's logical types stand for.
    let createsDebeziumTypes: Bool

    private var product: SQLProduct { database.product }

    /// Returns the SQL type and the kind of a new column, or nil if the database has no type for the schema.
    func columnType(_ schema: Schema, isKey: Bool) -> (sql: String, kind: SQLColumn.Kind)? {
        func typeNameForDialect(_ postgres: String, _ mariaDB: String, _ sqlite: String) -> String {
            product == .postgres ? postgres : product == .mariaDB ? mariaDB : sqlite
        }
        if createsDebeziumTypes, let type = debeziumColumnType(schema) { return type }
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
        case .array, .map, .struct: return nil
        }
    }

    /// Converts a value to a statement parameter. Returns nil if a column of the given kind cannot store the value.
    ///
    /// - Parameter typeName: the name of the column's type, which matters only for PostgreSQL.
    func parameter(_ value: Value, schema: Schema, kind: SQLColumn.Kind, typeName: String)
        -> SQLValue?
    {
        if product == .postgres, let name = schema.name,
            let text = Self.postgresText(value, name: name, schema: schema, typeName: typeName)
        {
            return .text(text)
        }
        if [.date, .time, .timestamp, .zonedTimestamp].contains(kind),
            let time = debeziumTime(value, schema: schema)
        {
            return text(time, kind: kind)
        }
        switch value {
        case .null: return .null
        case .boolean(let flag): return kind == .text ? .text(String(flag)) : .integer(flag ? 1 : 0)
        case .int8, .int16, .int32, .int64: return value.integer.map { .integer($0) }
        case .float32(let number): return .double(Double(String(number)) ?? Double(number))
        case .float64(let number): return .double(number)
        case .string(let text): return .text(text)
        // PostgreSQL would read the bytes as the binary format of the column's type.
        case .bytes(let bytes):
            return product != .postgres || kind == .bytes || kind == .text ? .bytes(bytes) : nil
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
            return schema.valueSchema.flatMap { encodeArray(elements, schema: $0) }
        case .struct(let contents):
            guard schema.name == Self.variableScaleDecimal,
                case .bytes(let bytes) = contents["value"],
                case .int32(let scale) = contents["scale"]
            else { return nil }
            return BigDecimal(unscaledBytes: bytes, scale: scale).map { .text($0.plainText) }
        case .map: return nil
        }
    }

    /// Returns a value as SQL text, for the default of a column.
    func literal(_ value: SQLValue) -> String {
        guard case .bytes(let bytes) = value else {
            return value.text.map(product.literal) ?? "NULL"
        }
        return product == .postgres ? "'\\x\(bytes.hexadecimal)'" : "x'\(bytes.hexadecimal)'"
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
        case "data.Xml" where isPostgres: return ("XML", .text)
        case "data.Bits" where isPostgres: return ("BIT VARYING", .text)
        default: return nil
        }
    }

    /// Converts Debezium's intervals, bit strings and infinite timestamps to PostgreSQL's text format.
    private static func postgresText(_ value: Value, name: String, schema: Schema, typeName: String)
        -> String?
    {
        if name == "io.debezium.time.MicroDuration", typeName == "interval",
            let number = value.integer
        {
            let fraction = String(1_000_000 + number.magnitude % 1_000_000).dropFirst()
            let (hours, seconds) = (number.magnitude / 1_000_000).quotientAndRemainder(
                dividingBy: 3_600)
            return "\(number < 0 ? "-" : "")\(hours):\(seconds / 60):\(seconds % 60).\(fraction)"
        }
        if name == "io.debezium.data.Bits", typeName.hasPrefix("bit"),
            case .bytes(let bytes) = value
        {
            // The bytes are little-endian. Only a column of the type bit(n) has a known number of leading zeros.
            let digits = bytes.reversed().map { String(256 + Int($0), radix: 2).dropFirst() }
                .joined().drop { $0 == "0" }
            let length = schema.parameter("length").flatMap { UInt16($0) }.map(Int.init) ?? 1
            return String(repeating: "0", count: max(length - digits.count, 0)) + digits
        }
        guard typeName.hasPrefix("timestamp"), debeziumUnits[name] != nil else { return nil }
        return value.integer.flatMap { infinities[$0] }
    }

    /// Encodes a date, time or timestamp. A numeric column receives milliseconds, as SQLite's JDBC driver writes.
    private func encodeDateOrTime(
        _ time: SQLDateTime, valueKind: SQLColumn.Kind, kind: SQLColumn.Kind
    )
        -> SQLValue
    {
        switch kind {
        case .int64, .decimal: return .integer(time.epochMilliseconds)
        default:
            let local = valueKind == .timestamp ? database.localDateTime(time, for: kind) : time
            return text(local, kind: valueKind)
        }
    }

    private func text(_ time: SQLDateTime, kind: SQLColumn.Kind) -> SQLValue {
        guard kind != .time || time != SQLDateTime(days: 1) else { return .text("24:00:00") }
        return .text(time.sqlText(hasDate: kind != .time, hasTime: kind != .date))
    }

    /// Decodes Debezium's numeric dates and times, which are local times. For MariaDB, this method also parses zoned
    /// timestamps, because that server does not accept their ISO 8601 format.
    private func debeziumTime(_ value: Value, schema: Schema) -> SQLDateTime? {
        if product == .mariaDB, schema.name == "io.debezium.time.ZonedTimestamp" {
            return value.string.flatMap { SQLDateTime(timestamp: Array($0.utf8)[...]) }
        }
        guard let unit = schema.name.flatMap({ Self.debeziumUnits[$0] }), let number = value.integer
        else { return nil }
        let (days, rest) = (Int128(number) * unit.multiplier / unit.divisor).quotientAndRemainder(
            dividingBy: 86_400_000_000)
        return Int32(exactly: days).map { SQLDateTime(days: Int64($0), microseconds: Int64(rest)) }
    }

    private func encodeArray(_ elements: [Value], schema: Schema) -> SQLValue? {
        guard product == .postgres, schema.kind != .array,
            let kind = columnType(schema, isKey: false)?.kind
        else { return nil }
        var items: [String] = []
        for element in elements {
            guard var value = parameter(element, schema: schema, kind: kind, typeName: "") else {
                return nil
            }
            if case .bytes(let bytes) = value { value = .text("\\x" + bytes.hexadecimal) }
            let escaped = value.text?.utf8.flatMap {
                #""\"#.utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0]
            }
            items.append(escaped.map { "\"\($0[...].string)\"" } ?? "NULL")
        }
        return .text("{\(items.joined(separator: ","))}")
    }
}
