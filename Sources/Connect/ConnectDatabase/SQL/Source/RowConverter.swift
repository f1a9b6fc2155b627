internal import ConnectAPI
internal import SQLClient

/// A converter from the rows of one query result to Connect structs.
struct RowConverter {
    let schema: Schema
    private let columns: [TableColumn]
    private let database: DatabaseSettings
    private let granularity: SourceSettings.TimestampGranularity

    init(_ columns: [TableColumn], name: String?, settings: SourceSettings) throws(ConnectError) {
        guard Set(columns.map(\.name)).count == columns.count else {
            throw ConnectError(
                .config, "Two columns of the query have the same name.",
                remedy: "Give each column a distinct name with AS.")
        }
        self.columns = columns
        database = settings.database
        granularity = settings[SourceSettings.granularity]
        var builder = SchemaBuilder(.struct, name: name)
        for column in columns {
            let schema = Self.connectSchema(of: column.kind, settings: settings)
            builder.addField(column.name, column.isRequired ? schema : schema.optional())
        }
        schema = builder.build()
    }

    /// Converts a row, which must have a value for each column. Extra values at the end of the row are ignored.
    func convert(_ row: [SQLValue]) throws(ConnectError) -> Struct {
        let values = try schema.fields.map { field throws(ConnectError) -> Value in
            let (value, kind) = (row[field.index], columns[field.index].kind)
            if value == .null { return .null }
            if let converted = convert(value, kind: kind, schema: field.schema) { return converted }
            // MariaDB uses the date 0000-00-00 for a missing date.
            if field.schema.isOptional, value.text?.hasPrefix("0000-00-00") == true { return .null }
            throw ConnectError(
                .failed,
                "A value of the column '\(field.name)' does not fit its schema \(field.schema).",
                remedy: "Correct the value, change numeric.mapping, or cast the column in a query.")
        }
        return Struct(schema, values: values)
    }

    private static func connectSchema(of kind: SQLColumn.Kind, settings: SourceSettings) -> Schema {
        switch kind {
        case .boolean: .boolean
        case .int8: .int8
        case .int16: .int16
        case .int32: .int32
        case .int64: .int64
        case .float: .float32
        case .double: .float64
        case .bytes: .bytes
        case .text: .string
        case .date: .date
        case .time: .time
        case .decimal(let precision, let scale):
            decimalSchema(
                precision: precision, scale: scale, mapping: settings.effectiveNumericMapping)
        case .timestamp, .zonedTimestamp:
            switch settings[SourceSettings.granularity] {
            case .logical: .timestamp
            case .microseconds, .nanoseconds: .int64
            case .microsecondsText, .microsecondsISO, .nanosecondsText, .nanosecondsISO: .string
            }
        }
    }

    private static func decimalSchema(
        precision: Int, scale: Int, mapping: SourceSettings.NumericMapping
    )
        -> Schema
    {
        let fits = (1...18).contains(precision)
        if mapping != .decimal, fits, scale == 0 {
            return precision > 9 ? .int64 : precision > 4 ? .int32 : precision > 2 ? .int16 : .int8
        }
        if (mapping == .bestFit && fits && scale > 0)
            || (mapping == .eagerDouble && (scale > 0 || precision == 0))
        {
            return .float64
        }
        return Schema.decimal(scale: Int32(clamping: min(scale, 1_000))).modified {
            $0.setParameter("connect.decimal.precision", String(precision))
        }
    }

    private func convert(_ value: SQLValue, kind: SQLColumn.Kind, schema: Schema) -> Value? {
        if kind == .timestamp || kind == .zonedTimestamp {
            return instant(value, kind: kind).flatMap(timestampValue)
        }
        let text = value.text ?? ""
        switch schema.logicalType {
        case .decimal(let scale): return BigDecimal(text)?.rescaled(to: scale).map { .decimal($0) }
        case .date:
            return parseDateTime(value, SQLDateTime.init(timestamp:)).flatMap {
                Int32(exactly: $0.days)
            }
            .map { .date($0) }
        case .time:
            return parseDateTime(value, SQLDateTime.init(time:)).flatMap {
                Int32(exactly: $0.epochMilliseconds)
            }.map { .time($0) }
        case .timestamp, nil: break
        }
        switch schema.kind {
        case .boolean: return .boolean(value.isTrue || text.lowercased() == "true")
        case .int8: return Int8(text).map { .int8($0) }
        case .int16: return Int16(text).map { .int16($0) }
        case .int32: return Int32(text).map { .int32($0) }
        case .int64: return value.integer.map { .int64($0) }
        case .float32: return Float(text).map { .float32($0) }
        case .float64: return Double(text).map { .float64($0) }
        case .bytes:
            if case .bytes(let bytes) = value { return .bytes(bytes) }
            return database.product == .postgres
                ? Array(text.utf8)[...].byteaContents.map { .bytes($0) } : .bytes(Array(text.utf8))
        case .string, .array, .map, .struct: return .string(text)
        }
    }

    /// Returns the UTC instant of a value in a timestamp column, or nil if the value cannot be parsed.
    func instant(_ value: SQLValue, kind: SQLColumn.Kind) -> SQLDateTime? {
        if case .integer(let milliseconds) = value {
            return SQLDateTime(milliseconds: milliseconds)
        }
        return parseDateTime(value, SQLDateTime.init(timestamp:)).map {
            database.instant($0, from: kind)
        }
    }

    /// Parses a date or a time. An integer is read as milliseconds, which is how SQLite's JDBC driver stores times.
    private func parseDateTime(_ value: SQLValue, _ parser: (ArraySlice<UInt8>) -> SQLDateTime?)
        -> SQLDateTime?
    {
        if case .integer(let milliseconds) = value {
            return SQLDateTime(milliseconds: milliseconds)
        }
        return value.text.flatMap { parser(Array($0.utf8)[...]) }
    }

    private func timestampValue(_ instant: SQLDateTime) -> Value? {
        let nanoseconds = instant.epochMicroseconds.flatMap { Int64(exactly: Int128($0) * 1_000) }
        switch granularity {
        case .logical: return .timestamp(instant.epochMilliseconds)
        case .microseconds: return instant.epochMicroseconds.map { .int64($0) }
        case .nanoseconds: return nanoseconds.map { .int64($0) }
        case .microsecondsText: return instant.epochMicroseconds.map { .string(String($0)) }
        case .nanosecondsText: return nanoseconds.map { .string(String($0)) }
        case .microsecondsISO, .nanosecondsISO:
            let local = database.localDateTime(instant, for: .timestamp)
            var text: [UInt8] = []
            local.appendDate(to: &text)
            text.append(UInt8(ascii: "T"))
            local.appendTime(to: &text, digits: 6)
            return .string(text[...].string + (granularity == .nanosecondsISO ? "000" : ""))
        }
    }
}
