internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase

/// The substitute values that change events use if the real value of a column is not available.
extension ValueDecoder {
    /// For each type, the default value that Debezium reports if the column's default is a function call.
    private static let generatedDefaults = [
        "bool": "f", "bit": "0", "varbit": "0", "bpchar": "", "varchar": "", "text": "", "xml": "",
        "numeric": "0",
        "float4": "0", "float8": "0", "int2": "0", "int4": "0", "int8": "0", "json": "{}",
        "jsonb": "{}",
        "uuid": "00000000-0000-0000-0000-000000000000", "date": "1970-01-01", "time": "00:00:00",
        "timestamp": "1970-01-01", "timestamptz": "1970-01-01", "interval": "00:00:00",
    ]

    /// Returns the schema's default for an expression from `pg_get_expr`, such as `'a'::text` or `now()`.
    ///
    /// The result is `.null` for an expression that is neither a constant nor a function call.
    func defaultValue(expression: String, type: PostgresType, schema: Schema) -> Value {
        let generated = Self.generatedDefaults[type.name]
        guard generated != nil || type.labels != nil, schema.kind != .struct else { return .null }
        let name = expression.drop { $0 == "(" }.prefix {
            $0.isLetter || $0.isNumber || $0 == "_" || $0 == "."
        }
        let isCall = !name.isEmpty && expression[name.endIndex...].first == "("
        let text: String?
        if isCall || name.hasPrefix("CURRENT_") || name.hasPrefix("LOCALTIME") {
            text = generated
        } else if expression.hasPrefix("'") {
            text = Self.leadingStringLiteral(at: expression)
        } else {
            text =
                ["true", "false"].contains(expression) || BigDecimal(expression) != nil
                ? expression : nil
        }
        return text.flatMap { decode(Array($0.utf8)[...], schema: schema) } ?? .null
    }

    /// Returns the contents of the string literal at the start of `expression`.
    private static func leadingStringLiteral(at expression: String) -> String {
        var scanner = TextScanner(Array(expression.utf8).dropFirst())
        var contents: [UInt8] = []
        while let byte = scanner.next(), byte != UInt8(ascii: "'") || scanner.skip("'") {
            contents.append(byte)
        }
        return contents[...].string
    }

    /// Returns the value to use for a required column that an old row omits because it is not in the replica identity.
    func missingColumnValue(schema: Schema) -> Value {
        guard schema.defaultValue.isNull else { return schema.defaultValue }
        if case .ordinary(let decoder) = self { return decoder.missingColumnValue(schema: schema) }
        let text =
            switch self {
            case .string, .unknown, .bits, .hstore, .ordinary: ""
            case .bytea: #"\x"#
            case .date, .timestamp, .zonedTimestamp: "1970-01-01"
            case .time, .zonedTime, .interval: "00:00:00"
            case .timeWithOffset: "00:00:00+00"
            case .point: "(0,0)"
            case .array: "{}"
            case .extended(let type): type.emptyText
            case .boolean, .int16, .int32, .int64, .float32, .float64, .decimal,
                .variableScaleDecimal, .decimalText,
                .money:
                "0"
            }
        if case .zonedTimestamp = self { return .string("1970-01-01T00:00:00Z") }
        return decode(Array(text.utf8)[...], schema: schema) ?? .null
    }

    /// Returns the marker for an unchanged TOAST value, or nil if the schema cannot hold a marker.
    static func toastPlaceholder(_ marker: [UInt8], schema: Schema) -> Value? {
        let text = Value.string(marker[...].string)
        switch (schema.kind, schema.valueSchema?.kind) {
        case (.string, _): return text
        case (.bytes, _) where schema.logicalType == nil: return .bytes(marker)
        case (.map, _): return .map([MapEntry(key: text, value: text)])
        case (.array, .int32) where schema.valueSchema?.name == nil:
            return .array(marker.map { .int32(Int32($0)) })
        case (.array, .int64) where schema.valueSchema?.name == nil:
            return .array(marker.map { .int64(Int64($0)) })
        case (.array, _):
            return schema.valueSchema.flatMap { toastPlaceholder(marker, schema: $0) }.map {
                .array([$0])
            }
        default: return nil
        }
    }
}
