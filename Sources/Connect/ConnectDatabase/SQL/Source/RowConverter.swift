internal import ConnectAPI
internal import SQLClient

/// A converter from the rows of one query result to Connect structs. The converter produces the same schemas and values
/// as Confluent's JDBC source connector, except in the cases in which Confluent's connector fails or alters a value
/// (docs/design/connect.md).
struct RowConverter {
    private typealias Keys = SourceSettings

    /// The scale that Confluent's connector uses for a PostgreSQL `numeric` column that declares no precision.
    private static let unconstrainedScale = 127

    private(set) var schema: Schema
    /// The names of the columns that have no field, because their types have no counterpart in Connect.
    let omittedColumns: [String]
    /// For each field, the index of its column in the row and the column's type.
    private let columns: [(index: Int, kind: SQLColumn.Kind)]
    private let calendar: DatabaseCalendar
    private let granularity: Keys.TimestampGranularity
    /// The number of fractional digits in PostgreSQL's `money`, which depends on the server's locale.
    private let moneyScale: Int

    init(_ result: [TableColumn], name: String?, settings: SourceSettings, moneyScale: Int)
        throws(ConnectError)
    {
        guard Set(result.map(\.name)).count == result.count else {
            throw ConnectError(
                .config, "Two columns of the query have the same name.",
                remedy: "Give each column a distinct name with AS.")
        }
        calendar = settings.database.calendar
        granularity = settings[Keys.granularity]
        self.moneyScale = moneyScale
        var builder = SchemaBuilder(.struct, name: name)
        var columns: [(Int, SQLColumn.Kind)] = []
        var omitted: [String] = []
        for (index, column) in result.enumerated() {
            guard let schema = Self.connectSchema(of: column.kind, settings: settings) else {
                omitted.append(column.name)
                continue
            }
            builder.addField(column.name, column.isRequired ? schema : schema.optional())
            columns.append((index, column.kind))
        }
        (schema, self.columns, omittedColumns) = (builder.build(), columns, omitted)
    }

    /// Converts a row, which must have a value for each column. Extra values at the end of the row are ignored.
    ///
    /// An outer join or MariaDB's zero date can yield null in a NOT NULL column. The field then becomes optional.
    mutating func convert(_ row: [SQLValue]) throws(ConnectError) -> Struct {
        let values = try schema.fields.map { field throws(ConnectError) -> Value in
            let (index, kind) = columns[field.index]
            if row[index] == .null { return .null }
            if let converted = convert(row[index], kind: kind, schema: field.schema) {
                return converted
            }
            if row[index].text?.hasPrefix("0000-00-00") == true { return .null }
            throw ConnectError(
                .failed,
                "A value of the column '\(field.name)' does not fit its schema \(field.schema).",
                remedy:
                    "Correct the value, or cast the column to another type in a query or a view.")
        }
        if schema.fields.contains(where: { values[$0.index].isNull && !$0.schema.isOptional }) {
            var builder = SchemaBuilder(.struct, name: schema.name)
            for field in schema.fields {
                builder.addField(
                    field.name, values[field.index].isNull ? field.schema.optional() : field.schema)
            }
            schema = builder.build()
        }
        return Struct(schema, values: values)
    }

    /// Returns the UTC instant of a value in a timestamp column, or nil if the value cannot be parsed.
    func convertToInstant(_ value: SQLValue, kind: SQLColumn.Kind) -> SQLDateTime? {
        // SQLite's JDBC driver stores dates and times as milliseconds.
        if case .integer(let milliseconds) = value {
            return SQLDateTime(milliseconds: milliseconds)
        }
        let text = value.text ?? ""
        if let time = SQLDateTime(timestamp: Array(text.utf8)[...]) {
            return calendar.convertToInstant(time, from: kind)
        }
        let (positive, negative) = DatabaseCalendar.infinity
        return ["infinity": positive, "-infinity": negative][text].map(
            SQLDateTime.init(milliseconds:))
    }

    private static func connectSchema(of kind: SQLColumn.Kind, settings: SourceSettings) -> Schema?
    {
        let address = settings.database.address
        return switch kind {
        case .boolean: .boolean
        case .int8: .int8
        case .int16: .int16
        case .int32: .int32
        case .int64: .int64
        case .float: .float32
        case .double, .money: .float64
        case .bytes: .bytes
        case .text: .string
        case .other: settings[Keys.includesUnknownTypes] ? .string : nil
        case .date: .date
        case .year: address.readsYearAsDate ? .date : .int32
        case .time, .zonedTime: .time
        case .bits(let count) where address.product == .postgres:
            count == 1 ? .boolean : (2...8).contains(count) ? .int8 : .bytes
        case .bits(let count): count <= (address.usesMySQLDriverTypes ? 8 : 1) ? .int8 : .bytes
        case .decimal(let precision, let scale):
            decimalSchema(
                precision: precision, scale: scale, settings: settings)
        case .timestamp, .zonedTimestamp:
            switch settings[Keys.granularity] {
            case .logical: .timestamp
            case .microseconds, .nanoseconds: .int64
            case .microsecondsText, .microsecondsISO, .nanosecondsText, .nanosecondsISO: .string
            }
        }
    }

    private static func decimalSchema(
        precision: Int, scale declared: Int, settings: SourceSettings
    )
        -> Schema
    {
        // Add 2,048 to a negative scale, as PostgreSQL's JDBC driver does by reading the scale as 11 unsigned bits.
        let scale = precision == 0 ? unconstrainedScale : declared < 0 ? declared + 2_048 : declared
        let (mapping, fits) = (settings.effectiveNumericMapping, (1...18).contains(precision))
        if mapping != .decimal, fits, scale == 0 {
            return precision > 9 ? .int64 : precision > 4 ? .int32 : precision > 2 ? .int16 : .int8
        }
        if scale > 0, mapping == .eagerDouble || (mapping == .bestFit && fits) { return .float64 }
        return Schema.decimal(scale: Int32(clamping: scale)).modified {
            $0.setParameter("connect.decimal.precision", String(precision))
        }
    }

    private func convert(_ value: SQLValue, kind: SQLColumn.Kind, schema: Schema) -> Value? {
        if kind == .timestamp || kind == .zonedTimestamp {
            return convertToInstant(value, kind: kind).flatMap(timestampValue)
        }
        if case .bytes(let bytes) = value {
            if schema.kind == .bytes, schema.logicalType == nil { return .bytes(bytes) }
            if case .bits = kind { return bytes.last.map { .int8(Int8(truncatingIfNeeded: $0)) } }
        }
        let text = value.text ?? ""
        switch schema.logicalType {
        case .decimal(let scale): return BigDecimal(text)?.rescaled(to: scale).map { .decimal($0) }
        case .date: return convertDate(kind == .year ? .text(text + "-01-01") : value)
        case .time: return convertTime(value, kind: kind)
        case .timestamp, nil: break
        }
        switch schema.kind {
        case .boolean: return .boolean(value.isTrue || text.lowercased() == "true")
        case .int8: return Int8(text).map { .int8($0) }
        case .int16: return Int16(text).map { .int16($0) }
        case .int32: return Int32(text).map { .int32($0) }
        case .int64: return value.integer.map { .int64($0) }
        case .float32: return Float(text).map { .float32($0) }
        case .float64:
            return (kind == .money ? parseMoney(text) : Double(text)).map { .float64($0) }
        case .bytes:
            return calendar.product == .postgres && kind == .bytes
                ? Array(text.utf8)[...].byteaContents.map { .bytes($0) } : .bytes(Array(text.utf8))
        case .string, .array, .map, .struct: return .string(text)
        }
    }

    /// Parses a `money` value in any locale, such as `-$1,234.50` or `(1.234,50 €)`.
    private func parseMoney(_ text: String) -> Double? {
        let digits = text.filter { $0.isASCII && $0.isNumber }
        return Double("\(text.contains { "-(".contains($0) } ? "-" : "")\(digits)e-\(moneyScale)")
    }

    private func convertDate(_ value: SQLValue) -> Value? {
        let days =
            if case .integer(let milliseconds) = value {
                SQLDateTime(milliseconds: milliseconds).days as Int64?
            } else {
                SQLDateTime(timestamp: Array((value.text ?? "").utf8)[...]).map {
                    calendar.epochDay(ofDate: $0.days)
                }
            }
        return days.flatMap { Int32(exactly: $0) }.map { .date($0) }
    }

    /// Converts a time of day. Returns nil for a MariaDB `TIME` that is negative or longer than a day.
    private func convertTime(_ value: SQLValue, kind: SQLColumn.Kind) -> Value? {
        if case .integer(let milliseconds) = value {
            return Int32(exactly: milliseconds).map { .time($0) }
        }
        guard let time = SQLDateTime(time: Array((value.text ?? "").utf8)[...]) else { return nil }
        guard kind != .zonedTime else { return .time(Int32(time.microseconds / 1_000)) }
        guard (0...86_400_000).contains(time.epochMilliseconds) else { return nil }
        return .time(Int32(calendar.convertTimeOfDay(time, toUTC: true).epochMilliseconds))
    }

    /// Converts a timestamp. An integer result is clamped to 64 bits, so that the year 9999 does not fail the task.
    private func timestampValue(_ instant: SQLDateTime) -> Value {
        let microseconds =
            Int128(instant.days) * Int128(SQLDateTime.microsecondsPerDay)
            + Int128(instant.microseconds)
        switch granularity {
        case .logical: return .timestamp(instant.epochMilliseconds)
        case .microseconds: return .int64(Int64(clamping: microseconds))
        case .nanoseconds: return .int64(Int64(clamping: microseconds * 1_000))
        case .microsecondsText: return .string(String(Int64(clamping: microseconds)))
        case .nanosecondsText: return .string(String(microseconds * 1_000))
        case .microsecondsISO, .nanosecondsISO:
            let local = calendar.localDateTime(instant, for: .timestamp)
            var text: [UInt8] = []
            local.appendDate(to: &text)
            text.append(UInt8(ascii: "T"))
            local.appendTime(to: &text, digits: 6)
            return .string(text[...].string + (granularity == .nanosecondsISO ? "000" : ""))
        }
    }
}
